"""A search that keeps going reports each signature once, and no limit loses a finding."""

import json

import pytest
from attrs import evolve

from checker import (
    Bounds,
    Counterexample,
    Full,
    Invariant,
    Limits,
    ObjectSystem,
    RandomWalks,
    Reduced,
    Step,
    Unbounded,
    check,
)
from checker.errors import NondeterminismError, UsageError
from checker.model.properties import ExactProperties
from checker.objects.steps.live import LiveObjects
from checker.runs.nodes import CheckedNodes
from checker.search.counterexample import distinct
from checker.search.known import entry_of
from checker.simulation.shrink import Shrinker
from tests.clocks import ticking_clock
from tests.unit.checker.simulation.fake_ray import fake_ray_cluster
from tests.unit.checker.traces.broken_traces import trace_that_breaks
from tests.unit.checker.two_bugs import (
    BOASTFUL_ELECTIONS,
    ELECTIONS,
    EXCEPTIONS,
    Counter,
    LiveCounter,
    boastful,
    live,
    plain,
    raft,
)


def signatures(report):
    return [str(found.signature()) for found in report.violations]


def simulate(system=plain, *, clock=None, **strategy):
    return check(system, strategy=Unbounded(**strategy), stop_at_first=False, clock=clock)


@pytest.mark.parametrize("system", [plain, live])
def test_each_exception_is_shrunk_without_turning_into_the_other(system):
    report = simulate(system, runs=80)

    assert signatures(report) == EXCEPTIONS
    assert [len(found.schedule) for found in report.violations] == [1, 4]
    assert all(1 < found.count < 80 for found in report.violations)


@pytest.mark.parametrize("strategy", [Reduced(), Full(), RandomWalks(count=200)])
def test_a_bounded_search_tells_exceptions_apart(strategy):
    report = check(plain, bounds=Bounds({"add": 3, "withdraw": 1, "share": 1}), strategy=strategy, stop_at_first=False)

    assert signatures(report) == EXCEPTIONS


def test_each_failing_run_counts_once():
    def never(states):
        return False

    report = check(plain, properties=[never], strategy=Unbounded(runs=9), stop_at_first=False)

    assert (report.violations[0].property, report.violations[0].count) == ("never", 9)


@pytest.mark.parametrize("ray", [False, True])
def test_the_counts_of_workers_add_up(ray, monkeypatch):
    monkeypatch.setattr("checker.engine.distributed.ray_pool.RayCluster", fake_ray_cluster)
    alone, announced = [simulate(runs=30, seed=seed).violations for seed in (0, 1)], []

    report = simulate(runs=30, workers=2, ray=ray, on_finding=lambda signature, _: announced.append(str(signature)))

    assert signatures(report) == sorted(announced) == EXCEPTIONS
    assert [found.count for found in report.violations] == [a.count + b.count for a, b in zip(*alone, strict=True)]


@pytest.mark.parametrize("stop_at_first", [True, False])
def test_a_finding_is_announced_before_it_is_shrunk(monkeypatch, stop_at_first):
    events, shrink = [], Shrinker.finding
    monkeypatch.setattr(Shrinker, "finding", lambda *given: events.append("shrunk") or shrink(*given))

    check(plain, strategy=Unbounded(runs=20, on_finding=lambda *_: events.append("found")), stop_at_first=stop_at_first)

    assert events == (["found", "shrunk"] if stop_at_first else ["found", "found", "shrunk", "shrunk"])


def test_on_finding_must_be_a_function():
    with pytest.raises(UsageError, match="on_finding is True; write a function"):
        Unbounded(on_finding=True)


def test_an_interrupt_loses_no_finding():
    announced = []
    strategy = Unbounded(runs=10**9, on_finding=lambda *found: announced.append(found))

    report = check(plain, strategy=strategy, stop_at_first=False, stop=lambda: len(announced) == 2)

    assert sorted(signatures(report)) == EXCEPTIONS
    assert "shrinking ran out of time" in str(report)


def test_without_a_time_limit_the_speed_of_the_machine_changes_no_finding():
    fast, slow = (simulate(runs=20, clock=ticking_clock(tick_s)) for tick_s in (0.0, 1_000.0))

    assert fast.violations == slow.violations


@pytest.mark.parametrize("stop_at_first", [True, False])
def test_the_limit_and_the_shrink_time_cover_shrinking_and_confirming(stop_at_first):
    steps = []

    class Deep(Counter):
        local_kinds = Counter.local_kinds[:1]

        def step(self, actor, count, event):
            steps.append(event)
            return Step(count + 1)

    report = check(
        Deep(),
        properties=[lambda states: states["a"] < 30],
        strategy=Unbounded(runs=10**9, shrink_time_s=0.2),
        stop_at_first=stop_at_first,
        limits=Limits(time_s=0.6),
        clock=lambda: len(steps) / 1_000,
    )

    assert report.violations[0].is_cut_short
    assert len(steps) <= 600 + 200


def test_the_limit_and_the_shrink_time_cover_many_findings_that_are_slow_to_confirm(monkeypatch):
    costs_s = []
    for nodes, cost_s in ((LiveObjects, 0.01), (CheckedNodes, 0.08)):
        monkeypatch.setattr(nodes, "step", lambda *given, step=nodes.step, s=cost_s: costs_s.append(s) or step(*given))
    system = ObjectSystem(["a"], LiveCounter, events={"add": lambda it: setattr(it, "count", it.count + 1)})
    limits = [
        Invariant(f"below_{n}", lambda states, _, n=n: None if states["a"].count < n else "no") for n in range(8, 20)
    ]

    report = check(
        system,
        properties=limits,
        strategy=Unbounded(runs=10**9),
        stop_at_first=False,
        limits=Limits(time_s=30),
        clock=lambda: sum(costs_s),
    )

    assert len(report.violations) == len(limits)
    assert report.seconds <= 30 + 10


@pytest.mark.parametrize(
    "search", [{"strategy": Unbounded(runs=300, recovery=False)}, {"bounds": Bounds({"timeouts": 2})}]
)
def test_two_bugs_of_a_raft_behind_one_property_are_two_findings(search):
    chosen = [checked for checked in raft.properties if checked.name == "election_safety"]
    properties = ExactProperties(chosen, ignored=["truncation"])  # an unelected leader also makes followers break it

    report = check(raft, properties=properties, stop_at_first=False, **search)

    assert {*signatures(report)} == ELECTIONS


def test_a_rule_that_every_run_breaks_first_absorbs_no_bug():
    properties = ExactProperties(checked for checked in boastful.properties if checked.name == "election_safety")
    strategy = Unbounded(runs=600, recovery=False)

    report = check(boastful, properties=properties, stop_at_first=False, strategy=strategy)

    assert {*signatures(report)} == BOASTFUL_ELECTIONS


def breaking(rules, **fields):
    """Return a counterexample of the property `p` that breaks *rules*, each of which is a letter."""
    return Counterexample("p", "", (), trace_that_breaks(*rules), None, None, count=1, **fields)


def test_a_run_that_only_combines_two_findings_is_no_third():
    found = distinct(map(breaking, ["ba", "a", "b", "ac", "ab"]))

    assert {str(one.signature()): one.count for one in found} == {
        "p [after a]": 3,
        "p [after b]": 1,
        "p [after a and c]": 1,
    }


@pytest.mark.parametrize(
    ("found", "entry"),
    [
        (breaking("a"), "p [after a]"),
        (breaking("ab"), "p [after b]"),
        (breaking("ac"), None),
        (breaking("ac", is_cut_short=True), "p [after a]"),
        (evolve(breaking("ac"), is_over_budget=True), None),
        (breaking("c", is_cut_short=True), None),
        (evolve(breaking("ab"), property="q"), None),
    ],
)
def test_a_further_rule_is_a_new_finding_unless_it_is_known_or_shrinking_was_cut_short(found, entry):
    assert entry_of(found, ["p", "p [after a]", "p [after b]"]) == entry


def baseline(folder, findings):
    path = folder / "known.json"
    path.write_text(json.dumps({"format": 2, "failures": {}, "findings": dict.fromkeys(findings, "ticket 7")}))
    return path


@pytest.mark.parametrize(
    "search", [{"strategy": Unbounded(runs=20)}, {"bounds": Bounds({"add": 3, "withdraw": 1, "share": 1})}]
)
@pytest.mark.parametrize(("count", "verdict"), [(1, "fail"), (2, "pass")])
def test_a_known_finding_neither_ends_nor_fails_a_check(search, count, verdict, tmp_path):
    report = check(plain, known_failures=baseline(tmp_path, EXCEPTIONS[:count]), **search)

    assert (report.verdict, signatures(report)) == (verdict, EXCEPTIONS[count:])
    assert [known.signature for known in report.known] == EXCEPTIONS[:count]
    assert f"known: {EXCEPTIONS[0]}  (ticket 7)" in str(report)


def test_a_check_with_only_known_findings_has_no_verdict_if_it_is_cut_short(tmp_path):
    bounds, path = Bounds({"add": 3, "withdraw": 1, "share": 1}), baseline(tmp_path, EXCEPTIONS)

    report = check(plain, bounds=bounds, limits=Limits(depth=2), known_failures=path)

    assert (report.verdict, len(report.known)) == ("unknown", 1)


@pytest.mark.parametrize(("given", "message"), [(EXCEPTIONS, "write the path of a baseline"), ("no.json", "no file")])
def test_a_wrong_baseline_is_refused(given, message):
    with pytest.raises(UsageError, match=message):
        check(plain, known_failures=given)


def test_a_search_that_keeps_going_uses_its_whole_time_limit():
    steps = []

    class Timed(Counter):
        def step(self, actor, count, event):
            steps.append(event)
            return super().step(actor, count, event)

    strategy, limits = Unbounded(runs=10**9), Limits(time_s=10)
    report = check(Timed(), strategy=strategy, stop_at_first=False, limits=limits, clock=lambda: len(steps) / 500)

    assert signatures(report) == EXCEPTIONS
    assert report.seconds == pytest.approx(10, abs=0.3)


def test_a_failure_at_the_time_limit_still_gets_its_shrink_time():
    steps = []

    class Late(Counter):
        def step(self, actor, count, event):
            steps.append(event)
            return Step(count + (event.kind == "add"))

    def is_low(states):
        if states["a"] >= 5 and not jumps:
            jumps.append(10 - len(steps) / 500)
        return states["a"] < 5

    jumps, arguments = [], {"strategy": Unbounded(runs=10**9), "limits": Limits(time_s=10)}
    report = check(Late(), properties=[is_low], clock=lambda: len(steps) / 500 + sum(jumps), **arguments)

    assert [(len(found.schedule), found.is_cut_short) for found in report.violations] == [(5, False)]


@pytest.mark.parametrize("stop_at_first", [True, False])
def test_a_failure_whose_replay_differs_comes_before_the_nondeterminism(stop_at_first):
    has_failed = []

    class Forgetful(Counter):
        def step(self, actor, count, event):
            return Step(count + (not has_failed))

    def is_low(states):
        has_failed.extend([True] * (states["a"] >= 3))
        return states["a"] < 3 or "the count is 3"

    report = check(Forgetful(), properties=[is_low], strategy=Unbounded(runs=1), stop_at_first=stop_at_first)

    first, second = report.violations
    assert (first.property, first.reason, first.is_confirmed) == ("is_low", "the count is 3", False)
    assert (second.property, second.is_confirmed) == ("deterministic_step", True)
    assert entry_of(first, ["is_low"]) is None


def test_the_nondeterminism_in_a_replay_keeps_its_reason(monkeypatch):
    def step(*_):
        raise NondeterminismError("the resolver is shared")

    monkeypatch.setattr(CheckedNodes, "_step", step)
    system = ObjectSystem(["a"], LiveCounter, events={"add": LiveCounter.add})

    report = check(
        system,
        properties=[Invariant("low", lambda nodes, _: "high" if nodes["a"].count else None)],
        strategy=Unbounded(runs=9, recovery=False),
    )

    assert [(found.property, found.reason) for found in report.violations] == [
        ("low", "high"),
        ("deterministic_step", "the resolver is shared"),
    ]


def test_the_index_links_a_page_for_each_finding_and_escapes_reasons(tmp_path):
    def marked_up(states):
        return "<script>"

    index = check(plain, properties=[marked_up], strategy=Unbounded(runs=9), stop_at_first=False).write_pages(tmp_path)

    pages = {*tmp_path.iterdir()} - {index}
    assert len(pages) == 3
    assert all(f'href="{page.name}"' in index.read_text() for page in pages)
    assert "&lt;script&gt;" in index.read_text()
    assert "9 of 9" in index.read_text()
