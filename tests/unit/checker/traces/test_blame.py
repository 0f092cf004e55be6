"""The source lines that reports name, for each way in which the user's code runs."""

import asyncio
import pickle
import re
import sys
import threading
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest
from attrs import evolve

from checker import Bounds, ObjectSystem, Unbounded, check
from checker.model.caveats import join_caveats
from checker.model.describing.source_lines import LineTracer
from checker.objects.world.write_faults import FIRST_START_GAP, SECOND_FAILURE_GAP
from checker.pipes.program import failure_text
from checker.traces.fitting import cut_line, wrap_line
from checker.traces.hangs import waiting_lines
from checker.traces.quotes import blamed_step, source_quotes
from checker.views import render_text
from checker.views.listings import listings_of
from checker.views.pages import add_pages
from checker.workloads import GrowingSet, Service, UniqueIds


class Shop:
    def __init__(self, name, node):
        self.visits, self.stock = 0, {"tea": [1]}

    def sell(self):
        self.visits += 1
        if self.visits > 1:
            self.stock["tea"].pop()
        self.visits += 1


class AsyncShop(Shop):
    async def sell(self):
        await asyncio.sleep(1)
        super().sell()


class ThreadedShop:
    def __init__(self, name, node):
        self.stock, self.order = {"tea": [1]}, threading.Event()
        threading.Thread(target=self.work, daemon=True).start()

    def work(self):
        self.order.wait()
        self.stock["tea"].pop()
        threading.Event().wait()

    def sell(self):
        self.order.set()


def blamed_lines(trace):
    return [line for quote in source_quotes(trace) if quote.step == blamed_step(trace) for line in quote.lines]


def has_stock(nodes):
    return None if nodes["a"].stock["tea"] else "sold out"


def sold_out(shop, **options):
    system = ObjectSystem(["a"], shop, events={"sell": shop.sell}, **options)
    bounds = {kind.budget: 2 for kind in system.local_kinds if kind.budget in ("sell", "timeouts")}
    return check(system, bounds=Bounds(bounds), properties=[has_stock]).violations[0].trace


@pytest.mark.parametrize(
    ("shop", "options"), [(Shop, {}), (AsyncShop, {}), (ThreadedShop, {}), (ThreadedShop, {"interleave": "lines"})]
)
def test_the_line_that_changed_the_variable_is_blamed(shop, options):
    lines = blamed_lines(sold_out(shop, **options))

    visits = [("self.visits += 1", ("visits",))] if issubclass(shop, Shop) else []
    assert [(line.text, line.sets) for line in lines] == [('self.stock["tea"].pop()', ("stock",)), *visits]


def test_a_pickled_trace_keeps_the_lines_that_were_found():
    trace = sold_out(Shop)
    lines = blamed_lines(trace)

    assert blamed_lines(pickle.loads(pickle.dumps(trace))) == lines


class Forgetful:
    def __init__(self, name, node):
        self.__last_applied = 0
        self.has_run = Path("started").exists()

    def work(self):
        Path("started").touch()
        self.__last_applied = 1


def test_a_restart_is_blamed_on_the_constructor_and_leaves_no_trace_function():
    def remembers(nodes):
        return "nothing is applied" if nodes["a"].has_run else None

    system, before = ObjectSystem(["a"], Forgetful, events={"work": Forgetful.work}), sys.gettrace()
    report = check(system, bounds=Bounds({"work": 1, "restarts": 1}), properties=[remembers])

    assert [line.text for line in blamed_lines(report.violations[0].trace)] == [
        "self.__last_applied = 0",
        'self.has_run = Path("started").exists()',
    ]
    assert sys.gettrace() is before


def test_a_long_function_is_traced_within_the_budget():
    space, tracer = {"__name__": "wide"}, LineTracer()
    body = "".join(f"    own.field_{number} = [0] * 50\n" for number in range(300))
    exec(compile(f"def fill(own):\n{body}", "wide.py", "exec"), space)

    tracer.run(partial(space["fill"], Shop("a", None)))

    assert [(line.number, line.sets) for line in tracer.source().effects][-300:] == [
        (number + 2, (f"field_{number}",)) for number in range(300)
    ]


@pytest.mark.parametrize(
    ("message", "count"), [("assert 'fail' == 'pass'", 1), ("my own rule is violated: FAILED again", 1), ("{}", 0)]
)
def test_pytest_shows_a_counterexample_unless_the_error_has_it(message, count, tmp_path):
    trace, report = sold_out(Shop), SimpleNamespace(nodeid="test_a.py::test_b", sections=[])
    error = AssertionError(message.format(render_text(trace, width=120, brief=True)))
    error.trace = trace

    add_pages(report, error, tmp_path)

    assert sum('self.stock["tea"].pop()' in text for _, text in report.sections) == count


def test_a_waiting_thread_has_its_line():
    assert [line.text for line in waiting_lines(sold_out(ThreadedShop))] == ["threading.Event().wait()"]


class Ids:
    def __init__(self):
        self.lock, self.last = asyncio.Lock(), 0

    async def repeat(self, request):
        request.ok(7)

    def current(self):
        return self.last

    async def stall(self, request):
        request.ok(self.current())
        if not self.last:
            self.last = 1

    async def leak(self, request):
        await self.lock.acquire()
        request.ok(1)


async def make_ids(name, node):
    return Ids()


def ids_report(start):
    service = Service(ObjectSystem(["a"], make_ids), UniqueIds(), start=start, faults_at=[])
    return check(service, strategy=Unbounded(runs=10, workers=1))


def test_a_wrong_result_is_blamed_on_the_line_that_sent_it():
    trace = ids_report(Ids.repeat).violations[0].trace

    assert trace.steps[blamed_step(trace) - 1].actor == "a"
    assert [line.text for line in blamed_lines(trace)] == ["request.ok(7)"]


def test_a_line_that_closes_a_connection_is_not_the_sender_of_a_result():
    async def make(name, node):
        await asyncio.get_running_loop().create_server(asyncio.Protocol, port=7000)

    async def serve(_server, request):
        transport, _ = await asyncio.get_running_loop().create_connection(asyncio.Protocol, "b", 7000)
        request.ok(7)
        transport.close()

    service = Service(ObjectSystem(["a", "b"], make), UniqueIds(), start=serve, faults_at=[])
    trace = check(service, network="tcp", strategy=Unbounded(runs=10, workers=1)).violations[0].trace

    assert [line.text for line in blamed_lines(trace)] == ["request.ok(7)"]


def test_a_wrong_result_quotes_only_its_sender_and_claims_no_cause():
    text = str(ids_report(Ids.stall))

    assert "in current: return self.last" not in text and "in stall: request.ok(self.current())" in text
    assert "cause" not in text.lower()


def test_a_failure_has_a_short_repr_and_no_warning_about_unexplored_faults():
    report = ids_report(Ids.repeat)

    assert len(repr(report)) <= 85
    assert "warning" not in str(evolve(report, not_explored=join_caveats([SECOND_FAILURE_GAP, FIRST_START_GAP])))


def test_a_failure_shows_a_warning_whatever_words_it_has():
    caveats = join_caveats([FIRST_START_GAP, "a node looked for 'max-tries.conf'"])
    report = evolve(ids_report(Ids.repeat), not_explored=pickle.loads(pickle.dumps(caveats)))

    assert re.findall("warning: (.*)", str(report)) == ["a node looked for 'max-tries.conf'"]


class Deaf:
    def __init__(self, name, node):
        self.node = node

    def tick(self):
        self.node.send("b", "ping")

    def receive(self, sender, message):
        if message == "ping":
            return


def test_a_stuck_service_shows_its_loop_and_no_handler():
    nodes = ObjectSystem(["a", "b"], Deaf, on_message=Deaf.receive, events={"tick": Deaf.tick})
    service = Service(nodes, recovered=lambda nodes: False, timers=["tick"], faults_at=[], recovery_rounds=4)

    text = str(check(service, strategy=Unbounded(runs=10, workers=1)))

    assert "in receive:" not in text and "repeat earlier ones and change nothing" in text


def test_a_hang_names_the_line_at_which_the_handler_waits():
    trace = ids_report(Ids.leak).violations[0].trace

    assert {line.text: nodes for line, nodes in waiting_lines(trace).items()} == {"await self.lock.acquire()": ["a"]}
    assert not blamed_lines(trace)


def test_wrapping_keeps_words_whole_and_cutting_marks_the_loss():
    assert wrap_line("  see a/long-path now", 10) == ["  see", "    a/long-path", "    now"]
    assert cut_line("abcdef", 4) == "abc…"


def quoted(trace):
    return [line.text for quote in source_quotes(trace) for line in quote.lines]


class MislabellingShop(Shop):
    def sell(self):
        self.stock["tea"].copy()
        label = "tee"
        self.stock = {label: [1]}


def test_an_exception_has_no_quote_beside_its_traceback():
    system = ObjectSystem(["a"], MislabellingShop, events={"sell": MislabellingShop.sell})

    trace = check(system, bounds=Bounds({"sell": 2})).violations[0].trace

    assert quoted(trace) == []


class Diary:
    def __init__(self, name, node):
        self.text = Path("diary").read_text() if Path("diary").exists() else "new"

    def write(self):
        Path("diary").write_text("")
        self.text = "written"


def test_a_loss_at_a_restart_quotes_the_write_of_the_restart():
    def has_text(nodes):
        return bool(nodes["a"].text)

    system = ObjectSystem(["a"], Diary, events={"write": Diary.write})
    report = check(system, bounds=Bounds({"write": 1, "restarts": 1}), properties=[has_text])

    (line,) = quoted(report.violations[0].trace)
    assert line.startswith('self.text = Path("diary").read_text()')


def test_the_values_of_an_assert_under_pytest_have_their_own_lines():
    def unvisited(nodes):
        assert nodes["a"].visits < 1

    system = ObjectSystem(["a"], Shop, events={"sell": Shop.sell})
    reason = check(system, bounds=Bounds({"sell": 1}), properties=[unvisited]).violations[0].trace.violation.reason

    assert reason.startswith("assert 2 < 1 (test_blame.py:")
    assert reason.details[0].startswith("where 2 = Shop(")


@pytest.mark.parametrize("library", ["mod/raft@v1.7.0/log.go", "go/src/log/log.go"])
def test_a_panic_in_a_library_names_the_users_call_first(library, tmp_path):
    (tmp_path / "go/src/runtime/proc.go").mkdir(parents=True)

    text = failure_text("panic", f"{tmp_path / library}:3 in Get\n{tmp_path}/src/main.go:7 in main")

    assert text == "panic (main.go:7 in main; raised at log.go:3 in Get)"


def lines_under(words, report):
    quotes = source_quotes(report.violations[0].trace)
    return [line.text for quote in quotes if words in quote.heading for line in quote.lines]


class Tickets:
    def __init__(self, name, node):
        self.disk = {"last": 0, "calls": 0}


def test_each_change_in_a_report_names_its_line():
    system = ObjectSystem(["a"], Shop, events={"sell": Shop.sell})
    report = check(system, bounds=Bounds({"sell": 2}), properties=[lambda nodes: bool(nodes["a"].stock["tea"])])
    first = Shop.sell.__code__.co_firstlineno

    assert f"visits: 0 -> 2 (test_blame.py:{first + 4})" in str(report)
    assert f"stock['tea']: [1] -> [] (test_blame.py:{first + 3})" in str(report)


def test_two_changed_items_of_one_variable_name_no_wrong_line():
    def count(tickets):
        key = "last"
        tickets.disk[key] = 1
        tickets.disk["calls"] = 1

    system = ObjectSystem(["a"], Tickets, events={"count": count})
    report = check(system, bounds=Bounds({"count": 1}), properties=[lambda nodes: not nodes["a"].disk["last"]])

    assert "disk['last']: 0 -> 1, disk['calls']: 0 -> 1  <- violation" in str(report)


def test_a_disk_fault_names_its_file_operation():
    def save(_shop):
        Path("first").write_text("1")
        Path("second").write_text("2")

    def start(*_):
        return SimpleNamespace(is_torn=Path("second").exists() and not Path("second").read_text())

    system = ObjectSystem(["a"], start, events={"save": save})
    report = check(system, bounds=Bounds({"save": 1, "tears": 1}), properties=[lambda nodes: not nodes["a"].is_torn])

    place = f"test_blame.py:{save.__code__.co_firstlineno + 2}"
    assert lines_under(f"crashed right after a file operation at {place}", report)[-1].startswith('Path("second")')
    assert "of second, and restarted]" in str(report)


def test_a_waiting_line_has_its_callers():
    async def serve(ids, request):
        await ids.leak(request)

    assert f"(called from test_blame.py:{serve.__code__.co_firstlineno + 1} in serve)" in " ".join(
        str(ids_report(serve)).split()
    )


def test_a_pass_says_that_no_other_hash_seed_was_tried():
    report = check(ObjectSystem(["a"], Shop, events={"sell": Shop.sell}), bounds=Bounds({"sell": 1}))

    assert "other hash seeds" in str(evolve(report, not_compared="there was no time left"))
    assert "other hash seeds" not in str(evolve(report, not_compared=None))


def test_a_hang_without_a_fault_quotes_only_the_waiting_line():
    def make(*_):
        (gate := asyncio.Event()).set()
        return SimpleNamespace(gate=gate)

    async def serve(door, request):
        await door.gate.wait()
        door.gate.clear()
        request.ok(request.id)

    service = Service(ObjectSystem(["a"], make), UniqueIds(), start=serve, faults_at=[])
    report = check(service, strategy=Unbounded(runs=10, workers=1))

    assert lines_under("", report) == [] and "in serve: await door.gate.wait()" in str(report)
    assert "and stops waiting for its previous call" in str(report)


def test_the_tracer_sees_a_write_to_a_variable_of_an_outer_function():
    free, tracer = 1, LineTracer()

    def sell():
        nonlocal free
        free -= 1

    tracer.run(sell)

    assert [(line.text, line.sets) for line in tracer.source().effects] == [("free -= 1", ("free",))]


class ForgetfulSet:
    def __init__(self, name, node):
        self.send = node.send

    def start(self, request):
        self.send("store", request)

    def receive(self, sender, request):
        request.ok([])


def test_a_call_that_another_node_has_answered_is_not_called_unanswered():
    nodes = ObjectSystem(["front", "store"], ForgetfulSet, ForgetfulSet.receive)
    service = Service(nodes, GrowingSet(), start=ForgetfulSet.start, nodes=["front"], faults_at=[])

    report = check(service, strategy=Unbounded(runs=20, workers=1))

    assert report.verdict == "fail" and "has not answered" not in " ".join(str(report).split())


class Gate:
    def __init__(self, name, node):
        self.stock, self.rounds, self.asked = {"tea": [1]}, 0, 0

    def is_due(self):
        return self.asked > 1

    def sell(self):
        self.asked += 1
        if not self.stock:
            return
        if self.is_due():
            self.stock["tea"].pop()
        self.rounds += 1


def test_only_writes_are_quoted_and_no_guard():
    assert quoted(sold_out(Gate)) == ["self.asked += 1", 'self.stock["tea"].pop()', "self.rounds += 1"]


class BusyGate(Gate):
    def sell(self):
        super().sell()
        self.last = self.rounds


def test_no_write_is_chosen_among_many():
    assert quoted(sold_out(BusyGate)) == []


def test_no_line_is_said_to_send_the_result_if_two_lines_send():
    def start(own, request):
        request.ok(7)
        own.node.send("b", "ping")

    service = Service(ObjectSystem(["a", "b"], Deaf, Deaf.receive), UniqueIds(), start=start, nodes=["a"], faults_at=[])

    assert quoted(check(service, strategy=Unbounded(runs=10, workers=1)).violations[0].trace) == []


class RacingShop(Shop):
    def sell(self):
        threading.Thread(target=self.work).start()

    def work(self):
        if not self.visits:
            self.visits += 1
        if self.visits > 1:
            self.stock["tea"].clear()


def test_a_preempted_line_is_listed_in_its_step_and_not_quoted():
    trace = sold_out(RacingShop, interleave="lines")

    (*_, work) = dict(listings_of(trace, [1]))[1]

    assert [(line.sign, line.text.strip()) for line in work.lines if line.notes] == [(" ", "self.visits += 1")]
    assert [quote.step for quote in source_quotes(trace)] == [len(trace.steps)]


def test_code_without_a_module_is_not_the_users():
    space, tracer = {}, LineTracer()
    exec(compile("def read():\n    return 1", "socket.py", "exec"), space)

    tracer.run(space["read"])

    assert tracer.source().executed == ()


def supported_libraries():
    page = (Path(__file__).parents[4] / "docs/reference/world.md").read_text()
    names = re.search(r"^\| works \| (aiohttp.*) \|$", page, re.M)[1].lower().replace("grpcio", "grpc")
    return [*names.split(", "), "starlette"]  # FastAPI is built on it


def test_no_line_of_a_supported_library_is_traced():
    middleware = "def serve(handle, response):\n    handle()\n    response.has_started = True"
    tracer, shop = LineTracer(), Shop("a", None)

    for name in supported_libraries():
        exec(compile(middleware, f"{name}.py", "exec"), library := {"__name__": f"{name}.errors"})
        tracer.run(partial(library["serve"], shop.sell, SimpleNamespace()))
        shop.stock["tea"].append(1)

    assert {line.path for line in tracer.source().executed} == {__file__}
