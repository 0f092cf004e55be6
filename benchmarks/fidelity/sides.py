"""Runs the tests of one module on one side, each in a forked process: `python -m benchmarks.fidelity.sides JOB`."""

import collections
import gc
import json
import os
import re
import select
import signal
import sys
import tempfile
import traceback
import unittest
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeAlias

from benchmarks.fidelity import guards, one_test, selection

STEP_S, WALL_S = 30, 900  # with raftframe's default of 5 s for a step, a busy machine changes the results
MOST_STEPS = 500_000  # each sleep is a step, and fifty threads of a test of `SimpleQueue` poll every 10 microseconds
Finish: TypeAlias = Callable[[list[str]], object]


def run_for_real(name: str, finish: Finish) -> None:
    """Run a test in a new folder within the current one, which it may not leave."""
    guards.confine(finish)
    os.chdir(tempfile.mkdtemp())
    finish(one_test.run(name))


def make(_name: object, node: Any) -> tuple[Any, Any]:
    def on_stdout(line: str) -> None:
        if line.startswith(one_test.PREFIX):
            node.reply(line)

    return node, node.run_program([Path(one_test.__file__)], on_stdout=on_stdout)


def write_name(parts: Any, name: str) -> None:
    parts[0].write_stdin(name + "\n")


class OneNode:
    """A system of one node without faults. Each message arrives at once, and time passes when all is idle."""

    def __init__(self, *, saves_states: bool) -> None:
        os.environ["RAFTFRAME_SECOND_PROCESS"] = "off"
        from checker import ObjectSystem
        from checker.objects.world.guard import GUARD

        GUARD.limit_s = STEP_S
        interleave = "none" if saves_states else "awaits"
        self.system = ObjectSystem(["node"], make, on_command=write_name, interleave=interleave)
        self.live = None if saves_states else self.system.live()
        self.first = self.system.initial("node") if self.live is None else self.live.begin(0)["node"]

    def run(self, name: str, finish: Finish) -> None:
        """Run a test, and hand its outcome and a detail to *finish*."""
        from checker import UsageError

        try:
            outcome, detail = self._drive(name)
        except UsageError as error:
            outcome, detail = "refused", str(error)
        except BaseException as error:  # a search would report it as a violation, or die of it
            frame, line = list(traceback.walk_tb(error.__traceback__))[-1]
            place = frame.f_globals.get("__name__", "")
            outcome = "internal" if place.startswith("checker.") else "violation"
            outcome = "hang" if "has not returned" in str(error) else outcome
            detail = f"{type(error).__name__}: {error} [{place}:{line}]"
        if outcome in ("fail", "skip"):
            warnings = self.system.take_warnings()
            is_private = re.search(r"has no attribute '_[a-z]", detail)
            outcome = "private" if is_private else "warned" if warnings else "different"
            detail = " || ".join([detail, *warnings])
        finish(["same" if outcome == "pass" else outcome, detail])

    def _drive(self, name: str) -> Any:
        from checker import ClientCommand, Deliver, Local

        state, events = self.first, collections.deque[Any]([ClientCommand(text=name)])
        for _ in range(MOST_STEPS):
            step = self._take(state, events.popleft() if events else Local("loop_turn"))
            if step is None and not events:
                timers = self.system._pending_timers(state)  # it orders timers and the timeouts of sockets
                if not timers:
                    return ["hang", "all threads wait, and no timer or message is left"]
                step = self._take(state, Local(timers[0].kind), timers[0].choice)
            if step is not None:
                state = step.state
                events += [Deliver("node", send.message) for send in step.sends]
                for line in map(str, step.outputs):
                    if line.startswith(one_test.PREFIX):
                        return json.loads(line.removeprefix(one_test.PREFIX))
        return ["hang", f"no end after {MOST_STEPS} steps"]

    def _take(self, state: Any, event: Any, choice: str = "") -> Any:
        if self.live:
            return self.live.step(0, "node", state, event, choice)
        steps = self.system.step("node", state, event)
        return next((one for one in steps if one.choice == choice), steps[0]) if isinstance(steps, tuple) else steps


def in_child(run: Callable[[str, Finish], None], name: str) -> Any:
    """Return what run(name, finish) hands to `finish` in a forked process."""
    reader, writer = os.pipe()
    if not (child := os.fork()):
        try:
            run(name, lambda result: (os.write(writer, json.dumps(result).encode()), os._exit(0)))
        finally:
            os._exit(1)
    os.close(writer)
    data = os.read(reader, 1 << 16) if select.select([reader], [], [], WALL_S)[0] else b'["hang", "out of wall time"]'
    os.kill(child, signal.SIGKILL)
    os.close(reader)
    status = os.waitpid(child, 0)[1]
    return json.loads(data) if data else ["internal", f"the process ended with status {status}"]


def work(job: dict[str, Any]) -> dict[str, Any]:
    """Return the outcome of each test: of those that *job* names in a node, or else of all for real."""
    try:
        module = selection.load(job["module"])
    except (ImportError, unittest.SkipTest):
        return {}
    if "tests" in job:
        node = OneNode(saves_states=job["saves_states"])
        gc.freeze()  # tests that collect garbage need not visit raftframe
        return {name: in_child(node.run, f"{module.__name__}.{name}") for name in job["tests"]}
    tests = list(selection.tests_of(module, job["classes"]))
    return {name: [why, ""] if why else in_child(run_for_real, f"{module.__name__}.{name}") for name, why in tests}


if __name__ == "__main__":
    guards.require_isolation()
    file = Path(sys.argv[1])
    file.write_text(json.dumps(work(json.loads(file.read_text()))))
