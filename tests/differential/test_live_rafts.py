"""The fast paths of sampled runs on an adapted Raft agree with their slow twins."""

import json
import random
import time
from collections import namedtuple
from dataclasses import dataclass
from enum import Enum
from itertools import islice, product, starmap
from pathlib import Path

import pytest

from checker import RaftAdapter, Unbounded, check, find_mutant
from checker.model.environment import seed_kind
from checker.model.live import SteppedNodes
from checker.objects.steps.live import LiveNode, LiveObjects
from checker.raft.adapter.builtin import adapt
from checker.raft.adapter.errors import AdapterError
from checker.raft.adapter.reading.changes import ChangeReader
from checker.raft.adapter.reading.reader import Reader
from checker.runs.moves import DROP
from checker.runs.replaying import repeat_move
from checker.runs.run import Found
from checker.simulation.variants import Mode
from examples import small_raft
from raftframe import Options
from tests.differential.sampling import new_run, open_variant
from tests.unit.checker.ledgers import Ledger, no_more_than_paid

STICKY = RaftAdapter(small_raft.cluster, server=small_raft.server, features=["check_quorum"])


def sampled(variant, seed, mode, phases=12):
    """Return a run, and the name of the property that has ended it, if one has."""
    run = new_run(variant, seed, mode)
    try:
        variant.guide.strategy(run).take_phases(phases)
    except Found as found:
        return run, found.name
    return run, None


@pytest.mark.parametrize("raft", [small_raft.raft, STICKY], ids=["going forward", "looking ahead"])
def test_live_servers_take_the_steps_of_the_adapter(raft):
    variant, kinds = open_variant(raft, raft.properties), set()
    for seed in range(6):
        live, _ = sampled(variant, seed, Mode.FAST, phases=6)
        stepped = new_run(variant, seed, Mode.STEPPED)

        assert all(repeat_move(stepped, move) for move in live.moves if move.verb != DROP)
        assert [(one.view, one.is_up, one.support, one.ticks) for one in stepped.states] == [
            (one.view, one.is_up, one.support, one.ticks) for one in live.states
        ]
        assert len(stepped.flight) == len(live.flight)
        kinds |= set(live.counts.events)
    assert variant.is_live
    assert {"timeout", "command"} <= kinds
    assert "expire" in kinds or raft is not STICKY


class Diarist(small_raft.Server):
    """Each tick changes its fields, its disk, its clock and its random numbers."""

    notes = ()

    def tick(self):
        with Path("diary").open("a") as diary:
            diary.write(".")
        time.sleep(0.001)
        self.notes = *self.notes[-2:], (Path("diary").stat().st_size, random.random(), round(time.time(), 3))
        super().tick()


class HasGenerator(Diarist):
    numbers = None

    def tick(self):
        self.numbers = self.numbers or (number for number in range(10**6))
        self.notes += (next(self.numbers),)
        super().tick()


@pytest.mark.parametrize(("program", "can_be_saved"), [(Diarist, True), (HasGenerator, False)])
def test_a_restored_follower_equals_a_replayed_one(program, can_be_saved, monkeypatch):
    raft = RaftAdapter(
        lambda names: small_raft.cluster(names, program),
        server=small_raft.server,
        features=["check_quorum"],
    )
    variant, replay, lengths = open_variant(raft), LiveObjects.replay, []
    monkeypatch.setattr(LiveObjects, "replay", lambda *given: lengths.append(len(given[-1])) or replay(*given))

    def notes_and_longest_replay():
        run, notes = new_run(variant, 0, Mode.LIVE), []
        run.set_environment(seed_kind(1))
        run.fire(0, "timeout")
        for _ in range(20):
            run.fire(0, "heartbeat")
            run.settle(100)
            assert run.fire(1, "expire")
            notes.append(repr(run.states[1].state.notes))
        return notes, max(lengths)

    restored, longest = notes_and_longest_replay()
    monkeypatch.setattr(LiveNode, "save", lambda _: None)
    replayed, whole = notes_and_longest_replay()

    assert restored == replayed
    assert (2 * longest < whole) == can_be_saved


BUGS = {
    "votes_for_everybody": "one_vote_per_term",
    "counts_refusals": "election_safety",
    "ignores_candidate_log": "leader_completeness",
    "keeps_conflicting_entries": "state_machine_safety",
    "skips_consistency_check": "log_matching",
    "commits_alone": "commit_on_majority",
    "acknowledges_before_sync": "commit_on_majority",
    "overwrites_its_own_log": "leader_append_only",
    "applies_only_the_last": "applied_states_match",
    "reads_at_any_follower": "linearizable",
    "knows_no_answers": "applied_once",
}


@pytest.mark.parametrize(("bug", "name"), BUGS.items())
def test_the_watch_objects_at_the_step_at_which_its_property_does(bug, name):
    mutant = find_mutant(bug)
    raft = adapt(mutant.options, mixin=mutant.rules)
    variant = open_variant(raft, [one for one in raft.properties if one.name == name])

    for seed in range(200):
        (fast, suspected), (slow, violated) = (sampled(variant, seed, mode) for mode in (Mode.FAST, Mode.LIVE))
        assert (suspected, len(fast.moves)) == (violated, len(slow.moves))
        if violated:
            break
    assert violated == name


def test_the_watch_suspects_nothing_of_a_correct_raft():
    raft = adapt(Options(snapshots=True, membership=True, linearizable_reads=True, prevote=True))
    variant = open_variant(raft, raft.properties)

    assert [sampled(variant, seed, Mode.FAST, phases=24)[1] for seed in range(8)] == [None] * 8


def states_of_a_program():
    """Yield the states of the first server of some runs as a pipe gives them: unchanged fields are the same objects."""
    variant, state = open_variant(small_raft.raft), {}
    for seed in range(6):
        run, seen = new_run(variant, seed), []
        run.on_step = lambda actor, *_, run=run, seen=seen: seen.append(run.states[0].view)
        variant.guide.strategy(run).take_phases(16)
        for view in seen:
            log = [[entry.term, entry.command] for entry in view.log]
            fields = {"role": view.role.title(), "term": view.term, "vote": view.vote, "commit": view.commit}
            fields |= {
                "log": log[view.commit // 2 :],
                "snapshot": [view.commit // 2, view.log.term_at(view.commit // 2)],
                "executed": [command for _, command in log[: view.commit]],
                "open_requests": ["read"] * (len(log) - view.commit),
                "applied": view.commit,
                "data": log[: view.commit],
                "members": ["s2", "s1"][: 1 + seed % 2],
            }
            changes = {
                name: value for name, value in json.loads(json.dumps(fields)).items() if state.get(name, ()) != value
            }
            yield (state := {**state, **changes})


@pytest.mark.parametrize(("translate", "first_index"), [(None, 1), (dict, 0)])
def test_the_changes_of_a_server_are_read_like_the_whole_server(translate, first_index):
    reader = Reader(RaftAdapter(small_raft.cluster).system, translate, None, None, first_index)
    reader.ask = lambda state, question: question(state)
    fast, states = ChangeReader(reader, is_printed=True), [*states_of_a_program()]

    for state in states:
        assert fast.read(state) == reader.read_server(state)
    assert max(len(state["log"]) for state in states) > 2
    rare = {"snapshot": [1]}, {"executed": ["1"]}, {"log": [["1", 2]]}, {"open_requests": "read"}
    for wrong in ({"commit": -2}, {"term": "1"}, {"role": "boss"}, {"vote": "s9"}, {"log": [7]}, *rare):
        with pytest.raises(AdapterError):
            fast.read({**states[-1], **wrong})


@dataclass
class MutableEntry:
    term: int
    command: object


@pytest.mark.parametrize("entry", [MutableEntry, namedtuple("Pair", "term command")])
def test_enums_and_entry_objects_are_read_like_the_whole_server(entry):
    roles = Enum("Role", "Follower Candidate Leader")
    reader = Reader(RaftAdapter(small_raft.cluster).system, dict, None, None, 1)
    reader.ask = lambda state, question: question(state)
    fast, log = ChangeReader(reader, is_printed=False), []

    for state in islice(states_of_a_program(), 2_000):
        log[:] = starmap(entry, state["log"])
        server = {**state, "role": roles[state["role"]], "log": log}
        assert fast.read(server) == reader.read_server(server)
        if log and entry is MutableEntry:
            log[0].command = "edited"
            assert fast.read(server).log.entries[0].command == "edited"
    assert fast._translate is not None, "it has fallen back to its slow twin"


class WideNodes(SteppedNodes):
    width = 5

    def take(self, requests):
        self._system.widths.append(len(requests))
        return super().take(requests)


class Wide:
    """Hides that its live nodes are stepped ones."""

    def __init__(self, nodes):
        self.width, self.begin, self.take, self.close = nodes.width, nodes.begin, nodes.take, nodes.close


class WideLedger(Ledger):
    widths = []  # noqa: RUF012

    def __getattr__(self, name):
        """Offer `live` as a wrapper does. A method of that name would count as the user's own."""
        if name != "live":
            raise AttributeError(name)
        return lambda: Wide(WideNodes(self))


def test_runs_that_share_their_calls_take_the_same_events_as_alone(monkeypatch):
    # The strategies of later runs depend on the order in which the earlier ones end.
    monkeypatch.setattr("checker.simulation.portfolio.FIRST_RANDOM_RUNS", 20)

    alone, together = (check(one, strategy=Unbounded(runs=20)).sampling for one in (Ledger(), WideLedger()))

    assert (together.runs, together.events, together.longest) == (alone.runs, alone.events, alone.longest)
    assert max(WideLedger.widths) == 5


def test_a_violation_in_one_of_several_runs_is_minimised():
    report = check(WideLedger(), properties=[no_more_than_paid], strategy=Unbounded(runs=50))

    assert len(report.violations[0].schedule) == 4


def test_a_reader_remembers_a_limited_number_of_messages(monkeypatch):
    for module in ("fields", "messages"):
        monkeypatch.setattr(f"checker.raft.adapter.reading.{module}.MOST_CONTENTS", 5)
    reader = Reader(RaftAdapter(small_raft.cluster).system, None, None, None, 1)

    terms = [reader.live_message({"type": "append", "term": term}).term for term in range(40)]

    assert terms == [*range(40)]
    assert max(len(reader._message_views), len(reader._plain_messages)) <= 7


def test_live_messages_are_read_like_saved_ones():
    reader = Reader(RaftAdapter(small_raft.cluster).system, None, None, None, 1)
    shapes = None, 1, [], [1], [[1, "a"]], [[2, "a"]], [{"term": 3, "command": 1}], [{"term": 4, "command": 1}]
    changes = {}, {"term": 5}, {"index": 5}, {"log_term": 5}, {"commit": 5}, {"grant": False}, {"type": "append"}

    for message in ({"type": "append_reply", "grant": True, "entries": e} | c for e in shapes for c in changes):
        assert reader.live_message(message) == reader.read_message(message)


def test_a_message_is_read_the_same_after_other_messages():
    def translate(message):
        kind, body = message
        return {"type": kind, "term": body["term"], "entries": body["log"], "grant": body["ok"] is True}

    def new_reader():
        return Reader(system, None, translate, None, 1)

    system = RaftAdapter(small_raft.cluster).system
    reader = new_reader()
    body = {}  # one object that changes, as in a program that reuses its buffer
    kinds, logs = ("append", "append_reply"), ([], [[1, "a"]], [[2, "a"]], [[1, Path("no plain data")]])

    for kind, term, log, ok in 2 * [*product(kinds, (1, 2), logs, (True, 1, False))]:
        body.update(term=term, log=log, ok=ok)
        assert reader.read_message((kind, body)) == new_reader().read_message((kind, body))
