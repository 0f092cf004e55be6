"""`max_delay_s` bounds messages and pauses in searches, in their counterexamples, and in scenarios."""

import asyncio
import runpy
import sys
import time
from contextlib import closing
from functools import cache, partial
from pathlib import Path

import pytest
from click.testing import CliRunner

from checker import Bounds, ObjectSystem, PipeSystem, Unbounded, UsageError, check
from checker.errors import CannotCheckError
from checker.runs.replaying import repeat_move
from checker.runs.run import Run
from checker.simulation.guide import guide_of
from checker.workloads import Service
from scenarios import check_scenario
from scenarios.cli import raftframe

from . import leases
from .leases import LONG_S, SAFE_S, one_counts, one_holder


def simulate(system, prop=one_holder, runs=100, **options):
    return check(system, properties=[prop], strategy=Unbounded(runs=runs, workers=1, shrink_time_s=1), **options)


@cache
def failure_of(name):
    return simulate(getattr(leases, name))


def test_a_failure_says_how_long_a_delay_it_needs() -> None:
    line = "needs a message or a pause of more than 6 s; if none takes so long: max_delay_s=6 or --max-delay 6"

    assert line in str(failure_of("unbounded"))  # b holds for 3 of the 10 seconds


def test_a_failure_that_needs_only_a_timer_names_no_delay() -> None:
    def never_ends(nodes):
        return "it has ended" if nodes["a"].has_woken else None

    report = simulate(stopwatches(), never_ends)

    assert report.verdict == "fail"
    assert "max_delay_s" not in str(report)


class Stopwatch:
    """Measures the delays of its messages and timers on its own clock."""

    def __init__(self, name, node):
        self.peer, self.send = "b" if name == "a" else "a", node.send
        self.delays_ms, self.has_woken = (), False

    async def ping(self):
        end = time.time() + 3
        self.send(self.peer, time.time())
        await asyncio.sleep(3)
        self.has_woken = True
        self.delays_ms += (("timer", round(1000 * (time.time() - end))),)

    def receive(self, _sender, sent):
        self.delays_ms += (("message", round(1000 * (time.time() - sent))),)


def stopwatches(**arguments):
    events = {"ping": Stopwatch.ping, "restart": lambda _: False, "power_failure": lambda _: False}
    return ObjectSystem(["a", "b"], Stopwatch, Stopwatch.receive, events=events, **arguments)


@pytest.mark.parametrize("network", ["unordered", "fifo", "tcp"])
def test_the_nodes_measure_delays_up_to_the_bound_and_a_replay_adds_no_move(network) -> None:
    system, delays = stopwatches(max_delay_s=0.5), []

    for seed in range(8):
        run, replay = Run.of(system, network=network), Run.of(system, live=False, network=network)
        run.random.seed(seed)
        run.rules.allowed["time_jumps"] = 0
        guide_of(system).strategy(run).take_phases(16)
        delays += [one for state in run.states for one in system.read(state, lambda node: node.delays_ms)]
        run.nodes.close()
        for move in run.moves[:25]:
            repeat_move(replay, move)
        assert [move[:3] for move in replay.moves] == [move[:3] for move in run.moves[:25]]

    for subject in "message", "timer":
        measured = [delay_ms for name, delay_ms in delays if name == subject]
        assert (min(measured), max(measured)) == (0, 500)


def saved(name, path, replacement):
    failure_of(name).violations[0].write(path)
    path.write_text(path.read_text().replace(name, replacement))
    return partial(run_file, path)


def run_file(path):
    if path.suffix == ".scenario":
        check_scenario(path.read_text(), beside=path)
        return
    (test,) = (one for name, one in runpy.run_path(path).items() if name.startswith("test_"))
    test()


@pytest.mark.parametrize("file", ["found.scenario", "test_found.py"])
def test_a_counterexample_within_the_bound_fails_again(tmp_path, file) -> None:
    with pytest.raises(AssertionError, match="both hold the lease") as failure:
        saved("too_long", tmp_path / file, "too_long")()

    assert "diverges" not in str(failure.value)
    assert "no longer fits" not in str(failure.value)


def test_ticks_are_the_time_of_a_program_in_a_scenario(tmp_path) -> None:
    path, program = tmp_path / "ticks.scenario", "ticking.py:service"
    (tmp_path / "ticking.py").write_text(f"from {leases.__name__} import piped\n\nservice = piped(3, max_delay_s=2)\n")
    lines = "ask b\ndeliver ask\nrepeat {}\n  tick a\n  tick b\n  tick c\ndeliver grant\n"

    check_scenario(f"scenario: in time\nsystem: {program}\n\n{lines.format(4)}", beside=path)
    with pytest.raises(AssertionError, match=r"this would delay `grant.* by 2\.5 s"):
        check_scenario(f"scenario: late\nsystem: {program}\n\n{lines.format(5)}", beside=path)


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("file", ["found.scenario", "test_found.py"])
def test_a_counterexample_beyond_a_new_bound_passes(tmp_path, file, monkeypatch) -> None:
    for budget in "GUIDED", "RANDOM", "WAITING", "COUNT", "SIMULATED", "UNCHANGED":
        monkeypatch.setattr(f"checker.simulation.nearby.{budget}_STEPS", 100)
    with pytest.raises(AssertionError, match="both hold the lease"):
        saved("unbounded", tmp_path / file, "unbounded")()

    saved("unbounded", tmp_path / file, "bounded")()


@pytest.mark.parametrize(
    ("lines", "error"),
    [
        ("timer a", "this would delay `grant.* by 10 s, and max_delay_s is 2"),
        ("deliver grant\npause b\nelapse for 6s", "this would delay `timer b` by 3 s"),
    ],
)
def test_a_line_that_exceeds_the_bound_is_an_error(lines, error) -> None:
    text = f"scenario: late\nsystem: {leases.__name__}:bounded\n\nask b\ndeliver ask\n{lines}\n"

    with pytest.raises(AssertionError, match=error):
        check_scenario(text, beside=__file__)


class Heartbeats:
    """The node b sends a heartbeat each second over a stream, and a waits five seconds for each."""

    def __init__(self, name, _node):
        self.has_timed_out = False
        self.task = asyncio.ensure_future(asyncio.start_server(self.watch, "a", 80) if name == "a" else self.beat())

    async def watch(self, reader, writer):
        try:
            while await asyncio.wait_for(reader.read(9), 5):
                pass
        except TimeoutError:
            self.has_timed_out = True
        finally:
            writer.close()

    async def beat(self):
        _, writer = await asyncio.open_connection("a", 80)
        with closing(writer):
            while True:
                writer.write(b".")
                await asyncio.sleep(1)


@pytest.mark.parametrize(("bound_s", "verdict"), [(0.5, "pass"), (5, "fail")])
def test_a_stream_keeps_the_bound_in_faults_and_in_recovery(bound_s, verdict) -> None:
    without = ["disconnects", "unreachable_hosts", "time_wait"]
    system = ObjectSystem(["a", "b"], Heartbeats, without=without)
    service = Service(system, faults_at=[], recovered=lambda _: True, recovery_rounds=4, max_delay_s=bound_s)

    report = simulate(service, lambda nodes: "it has timed out" if nodes["a"].has_timed_out else None, 12)

    assert report.verdict == verdict


class Sleeper:
    def nap(self):
        time.sleep(1)


def sleepers(**arguments):
    return ObjectSystem(["a"], lambda *_: Sleeper(), events={"nap": Sleeper.nap}, max_delay_s=2, **arguments)


def test_a_sleep_within_a_step_is_refused_with_a_way_out() -> None:
    with pytest.raises(CannotCheckError, match=r'a waits 1 s within one step.*interleave="lines"'):
        simulate(sleepers(), lambda _: None, 5)

    assert simulate(sleepers(interleave="lines"), lambda _: None, 5).verdict == "pass"


def test_an_exhaustive_search_is_refused() -> None:
    with pytest.raises(UsageError, match="cannot keep max_delay_s"):
        check(leases.bounded, properties=[one_holder], bounds=Bounds({"ask": 2}))


def test_a_raft_is_refused() -> None:
    with pytest.raises(UsageError, match="remove max_delay_s from its system"):
        leases.bounded._leaving_out(frozenset(), is_adapted=True)


def test_a_service_without_a_known_time_is_refused() -> None:
    program = PipeSystem([sys.executable, Path(__file__).with_name("piped_store.py")])

    with pytest.raises(UsageError, match="max_delay_s needs a clock"):
        simulate(Service(program, max_delay_s=1))
    with pytest.raises(UsageError, match="max_delay_s needs the length of a tick"):
        simulate(Service(leases.bounded))


@pytest.mark.parametrize("seconds", [0, -1, "5", True, float("inf")])
def test_a_bound_must_be_a_duration(seconds) -> None:
    with pytest.raises(UsageError, match="write the seconds that a message or a pause may take"):
        stopwatches(max_delay_s=seconds)


@pytest.mark.parametrize(
    ("make", "prop", "bound_s"),
    [
        (partial(leases.in_python, leases.Polled), one_holder, 6),
        pytest.param(partial(leases.in_python, leases.OnAsyncio), one_holder, 2, marks=pytest.mark.always),
        (partial(leases.in_python, leases.OnThreads), one_holder, 2),
        (leases.piped, one_counts, 2),
    ],
    ids=["polled", "asyncio", "threads", "pipe"],
)
def test_a_lease_needs_the_bound_and_its_twin_fails_within_it(make, prop, bound_s) -> None:
    (late,) = simulate(make(SAFE_S), prop, 300).violations
    (buggy,) = simulate(make(LONG_S, max_delay_s=bound_s), prop, 300).violations
    report = simulate(make(SAFE_S, max_delay_s=bound_s), prop, 15)

    assert late.too_short_ms >= 1000 * bound_s > buggy.too_short_ms
    assert report.verdict == "pass"
    assert f"no message or pause takes longer than {bound_s} s" in report.fault_model


@pytest.mark.parametrize("kind", [leases.Polled, leases.Stamped])
@pytest.mark.parametrize("seed", range(3))
def test_a_polled_lease_that_is_a_little_too_long_fails(kind, seed) -> None:
    system = leases.in_python(kind, 8.05, max_delay_s=2)  # Both hold it for at most 50 ms.
    strategy = Unbounded(seed=seed, runs=400, workers=1, shrink_time_s=0.1)

    report = check(system, properties=[one_holder], strategy=strategy)

    assert [one.property for one in report.violations] == ["one_holder"]


def check_with_flag(system, seconds, *flags):
    words = ["check", "--system", system, "--invariant", f"{leases.__name__}:one_holder", "--max-delay", seconds]
    return CliRunner().invoke(raftframe, [*words, "--shrink-time", "1", *flags], catch_exceptions=False)


@pytest.mark.parametrize("name", ["unbounded", "served"])
def test_the_flag_bounds_delays(name, tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)

    result = check_with_flag(f"{leases.__name__}:{name}", "2", "--runs", "15")

    assert result.exit_code == 0, result.output
    assert "no message or pause takes longer than 2 s" in " ".join(result.output.split())


def test_the_flag_replaces_the_argument_and_is_saved(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)

    result = check_with_flag(f"{leases.__name__}:bounded", "9", "--runs", "300", "--write", "found.scenario")

    assert result.exit_code == 1, result.output
    assert "settings: max_delay_s=9\n" in Path("found.scenario").read_text()
    with pytest.raises(AssertionError, match="both hold the lease"):
        run_file(tmp_path / "found.scenario")


@pytest.mark.parametrize(
    ("system", "seconds", "error"),
    [
        (f"{leases.__name__}:unbounded", "soon", "max_delay_s is 'soon'; write the seconds"),
        (f"{leases.__name__}:served", "0", "max_delay_s is 0.0; write the seconds"),
        (f"{leases.__name__}:program", "2", "wrap the system in a Service with tick_period_s"),
    ],
)
def test_a_wrong_flag_is_explained(system, seconds, error) -> None:
    with pytest.raises(UsageError, match=error):
        check_with_flag(system, seconds)


def test_a_tick_with_a_period_reads_no_earlier_state_of_a_live_node():
    def tick(ticks):
        ticks.append(asyncio.get_running_loop().call_later(5, list))

    system = ObjectSystem(["a"], lambda *_: [], events={"tick": tick})
    run = Run.of(Service(system, recovered=bool, tick_period_s=0.1, max_delay_s=1))

    with closing(run.nodes):
        assert [run.fire(0, "tick") for _ in range(2)] == [True, True]
        assert run.delays.now_ms == 200
