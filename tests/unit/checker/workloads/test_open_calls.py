"""After the faults, a call that waits must end, unless the model or a lost message excuses it."""

import asyncio
import threading
from contextlib import closing

import pytest

from checker import Unbounded, check
from checker.model.describing.tracebacks import details_of
from checker.model.faults.without import not_tried
from checker.model.lanes import shared_nodes
from checker.model.live import SteppedNodes
from checker.runs.rules import RunRules
from checker.runs.run import Run
from checker.simulation.recovery import FaultEnding
from checker.workloads.recovery import ServiceRecovery
from examples.primary_backup import fixed
from tests.unit.checker.workloads.stuck_services import Forgetful, service

LOST_WAKE_UP = ("c1 take 1", "c2 give")


class InTask(Forgetful):
    async def start(self, request):
        if not self.serves(request):
            await asyncio.Event().wait()


class InThread(Forgetful):
    def start(self, request):
        threading.Thread(target=lambda: self.serves(request) or threading.Event().wait()).start()


class Shedding(Forgetful):
    def start(self, request):
        self.serves(request)


class Fair(Forgetful):
    def start(self, request):
        self.waiting.insert(0 if request.name == "give" else len(self.waiting), request)
        self.wake()

    def wake(self):
        while self.waiting and self.serves(self.waiting[0]):
            del self.waiting[0]


class Logging(Fair):
    log = ()

    def start(self, request):
        self.log += (request,)
        super().start(request)


class Slow(Fair):
    async def start(self, request):
        Forgetful.start(self, request)
        await asyncio.sleep(600)
        self.wake()


class Asking(Forgetful):
    """Asks its peer once before it wakes a call."""

    def start(self, request):
        super().start(request)
        self.send("b", "may I?")

    def on_message(self, sender, _message):
        if sender == "a":
            self.send("a", "yes")
        self.waiting = [request for request in self.waiting if not self.serves(request)]


class Deaf(Asking):
    def on_message(self, sender, _message):
        pass


forgetful, asking = service(Forgetful), service(Asking, "ab")


def stuck_after(system, calls=LOST_WAKE_UP, *, loses_messages=False):
    with closing(shared_nodes(system)) as nodes:
        run = Run.on(nodes, RunRules(system), system.properties)
        for client, operation in (line.split(" ", 1) for line in calls):
            index = run.rules.indexes[client]
            assert run.fire(index, f"{operation} to a")
            assert run.deliver(run.pop_sent(-1))
            for reply in [packet for packet in run.flight if packet.target == index]:
                run.deliver(reply)
        return ServiceRecovery(system, run, FaultEnding(loses_messages, None, 0)).problem()


@pytest.mark.parametrize(("kind", "library"), [(InTask, "locks.py"), (InThread, "threading.py")])
def test_the_report_shows_the_stack_of_the_call_with_the_frames_of_libraries(kind, library):
    stuck = stuck_after(service(kind))

    assert "c1 gets no answer to `take 1`" in stuck.reason
    files = [line.partition(":")[0].strip() for line in details_of(stuck.reason)]
    assert files.index("test_open_calls.py") < len(files) - 1 - files[::-1].index(library)


@pytest.mark.parametrize(
    ("system", "calls"),
    [
        (service(Forgetful), ("c1 take 1", "c3 take 1", "c2 give")),
        (service(Forgetful, start=None), LOST_WAKE_UP),
        (service(Deaf, "ab"), LOST_WAKE_UP),
    ],
    ids=["two waiters", "requests as messages", "two nodes"],
)
def test_a_call_that_is_never_woken_is_stuck(system, calls):
    assert stuck_after(system, calls).demand == "an answer to take"


@pytest.mark.parametrize(
    ("kind", "calls"),
    [
        (Fair, ["c1 take 1"]),
        (Fair, ["c3 take 2", *LOST_WAKE_UP]),
        (Slow, LOST_WAKE_UP),
        (Shedding, LOST_WAKE_UP),
    ],
    ids=["the model refuses it", "it is behind a refused one", "a timer wakes it", "the node has dropped it"],
)
def test_a_call_may_stay_open_if(kind, calls):
    assert stuck_after(service(kind), calls) is None


def test_a_lost_message_between_nodes_excuses_the_call():
    assert stuck_after(asking, loses_messages=True) is None


def test_a_lost_reply_excuses_the_call():
    assert stuck_after(service(Logging), loses_messages=True) is None


def test_without_answered_calls_the_call_may_wait():
    assert stuck_after(service(Forgetful, without=["answered_calls"])) is None


def test_an_operation_outside_of_the_probes_may_wait_for_ever():
    assert stuck_after(service(Forgetful, probes=["give"])) is None


def test_several_nodes_need_start_for_the_check():
    assert "start=" in not_tried(service(Forgetful, "ab", start=None))["answered_calls"]


def test_a_deposed_primary_owes_no_answer_if_its_successor_serves_a_retry():
    run = Run.on(SteppedNodes(fixed), RunRules(fixed), fixed.properties)
    for actor, event in [*[("b", "tick")] * 4, ("c3", "put y to a"), ("c2", "put y to a"), ("c2", "retry to b")]:
        assert run.fire(run.rules.indexes[actor], event)

    assert ServiceRecovery(fixed, run, FaultEnding(False, None, 0)).problem() is None


def test_a_search_blames_no_fair_server():
    assert check(service(Fair), strategy=Unbounded(runs=15, workers=1)).verdict == "pass"


@pytest.mark.parametrize(("name", "loss", "code"), [("forgetful", "", 1), ("asking", "drop a->b\n", 0)])
def test_a_scenario_demands_the_answer_unless_it_has_lost_a_message(call, tmp_path, name, loss, code):
    file = tmp_path / "wake.scenario"
    file.write_text(
        f"scenario: wake\nsystem: {__name__}:{name}\n\n"
        f"client c1 take 1 to a\nclient c2 give to a\ndeliver a->c2\n{loss}recovers\n"
    )

    status, output, errors = call("run", str(file))

    assert (status, "gets no answer" in output) == (code, bool(code)), output + errors
