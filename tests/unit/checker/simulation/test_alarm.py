"""The alarm of a search is no part of the step that it interrupts."""

import math
import signal
import sys
import time

from checker import Local, ObjectSystem
from checker.engine.search_clock import SearchClock
from checker.simulation.alarm import Alarm


def test_the_signal_does_not_read_the_clock_of_a_node():
    alarm = Alarm(SearchClock.of(time.process_time), math.inf)
    events = {"go": lambda _: alarm._ring(signal.SIGURG, sys._getframe())}
    system = ObjectSystem(["a"], lambda *_: [], events=events, ignore=["alarm"])

    system.step("a", system.initial("a"), Local("go"))

    assert system.not_explored() is None
