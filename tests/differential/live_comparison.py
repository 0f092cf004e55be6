"""Compares live nodes with the steps from saved states."""

from __future__ import annotations

import random
import re
from contextlib import closing
from functools import partial

from attrs import evolve

from checker import Deliver, Disconnected, Local
from checker.model.faults.table import MEDIA_FAULTS, Draw, budgets_drawn
from checker.model.live import SteppedNodes
from checker.model.preemption import PREEMPTION
from checker.objects.ground.libraries import LIBRARIES
from checker.objects.memory.paths import contents
from checker.objects.world.network.packets import Segment

RARE = ("restart", "power_failure", "time_jump")
DAMAGE_BUDGETS = {*MEDIA_FAULTS, *budgets_drawn(Draw.AT_START)}
OTHER_FAULTS = {"tears", "failed_writes", "repairs", "short_reads", "preemptions", *DAMAGE_BUDGETS}
"""The budgets that these short runs do not spend. Their dozens of events would crowd out those of the program."""


class Run:
    """The messages of one random run. Each channel keeps its order."""

    def __init__(self, system, seed):
        self.system, self.numbers = system, random.Random(seed)
        self.channels, self.count = {}, 0

    def next_event(self):
        numbers, actors = self.numbers, self.system.actors
        waiting = [channel for channel, messages in self.channels.items() if messages]
        if waiting and numbers.random() < 0.6:
            source, target = numbers.choice(waiting)
            return target, Deliver(source, self.channels[source, target].pop(0))
        if numbers.random() < 0.02:
            return numbers.choice(actors), Disconnected(numbers.choice(actors))
        kinds = [kind for kind in self.system.local_kinds if kind.budget not in OTHER_FAULTS]
        (kind,) = numbers.choices(kinds, [1 if kind.name in RARE else 10 for kind in kinds])
        self.count += kind.numbered
        return numbers.choice(actors), Local(kind.name, self.count * kind.numbered)

    def send(self, actor, step):
        for send in step.sends:
            self.channels.setdefault((actor, send.target), []).append(send.message)


def data_of(system, state):
    """The number of a task depends on the step that has made it, and tells no states apart."""
    ignore = (*system.ignored, "NumberedFuture._number")
    closed = LIBRARIES | {"asyncio"}
    question = partial(contents, ignore=ignore, opens=lambda kind: kind.__module__.partition(".")[0] not in closed)
    return system.read(state, question)


def without_date(message):
    """`System.step` takes two states for one if only their clocks differ, so a server of HTTP may name another date."""
    return evolve(message, data=re.sub(rb"(?i)date: .*", b"", message.data)) if type(message) is Segment else message


def outcome(system, answer):
    if answer is None or isinstance(answer, Exception):
        return type(answer)
    sends = [(send.target, without_date(send.message)) for send in answer.sends]
    return sends, answer.marks, answer.outputs, answer.choice, answer.disconnects, data_of(system, answer.state)


def compare(system, *, length=20, rounds=1):
    """Take two runs in turns: drawn, repeated on live nodes by their choices, and stepped. Return the choices."""
    choices = set()
    with closing(system.live()) as drawn, closing(system.live()) as repeated:
        stepped = SteppedNodes(system)
        for first in range(0, 2 * rounds, 2):
            runs = {number: Run(system, first + number) for number in (0, 1)}
            for number in runs:
                begun = [nodes.begin(number).values() for nodes in (drawn, repeated, stepped)]
                data = [[data_of(system, state) for state in states] for states in begun]
                assert data[0] == data[1] == data[2]
            for number in (0, 1) * length:
                if number not in runs:
                    continue
                actor, event = runs[number].next_event()
                (answer,) = drawn.take([(number, actor, event, runs[number].numbers)])
                choice = getattr(answer, "choice", "")
                # With the usual random numbers, `start` can be impossible although it has extra outcomes with others.
                with PREEMPTION.only_if(answer is not None or event != Local("start")):
                    others = [nodes.take([(number, actor, event, choice)])[0] for nodes in (repeated, stepped)]
                if event == Local("power_failure") and isinstance(others[1], Exception):
                    del runs[number]  # `System.step` raises if any outcome does
                    continue

                assert outcome(system, answer) == outcome(system, others[0]) == outcome(system, others[1]), event
                choices.add(choice)
                if isinstance(answer, Exception):
                    del runs[number]
                elif answer is not None:
                    runs[number].send(actor, answer)
    return choices
