"""A fault can come between an event and the work that the adapter joins to it."""

import random
import uuid
from functools import partial

import pytest

from checker import Bounds, Limits, ObjectSystem, RaftAdapter, Unbounded, check
from checker.model.live import SteppedNodes
from checker.model.system import Local
from checker.raft.view import view_of
from checker.runs.rules import RunRules
from checker.runs.run import Found, Run
from examples import small_raft, threaded_raft
from scenarios.runner import run_file
from tests.differential.sampling import new_run, open_variant


class GroupCommit(small_raft.Server):
    """Each heartbeat appends one queued command. A client gets its answer when the entry is committed."""

    def __init__(self, name, names, node):
        super().__init__(name, names, node.send)
        self.node, self.queue, self.waiting = node, [], []

    def propose(self, command):
        self.queue.append(command)
        self.waiting.append(command)

    def tick(self):
        if self.role == "leader" and self.queue and self.ticks + 1 >= small_raft.HEARTBEAT_TICKS:
            self.log.append([self.term, self.queue.pop(0)])
        super().tick()

    def receive(self, sender, message):
        super().receive(sender, message)
        self.answer()
        if self.role != "leader" and self.queue:
            self.on_deposed()

    def answer(self):
        for _, command in self.log[: self.commit]:
            if command in self.waiting:
                self.waiting.remove(command)
                self.node.reply({"command": command})

    def on_deposed(self):
        self.queue = []


class KeepsItsQueue(GroupCommit):
    def on_deposed(self):
        """The commands get their entries when this server leads again, which is correct."""


class RaisesWhenDeposed(GroupCommit):
    def on_deposed(self):
        self.queue[0].reject()


class ConfirmsWhenDeposed(GroupCommit):
    def on_deposed(self):
        self.node.reply({"command": self.queue.pop()})


class CampaignsAfterItsWrite(GroupCommit):
    is_due = False

    def timeout(self):
        self.is_due = True

    def write(self):
        if not self.is_due:
            return False
        self.is_due, self.ticks = False, small_raft.ELECTION_TICKS
        return self.role != "leader" and self.tick()

    def heartbeat(self):
        self.ticks = small_raft.HEARTBEAT_TICKS
        self.tick()


class LosesItsCampaign(CampaignsAfterItsWrite):
    def on_append(self, *arguments, **fields):
        assert not self.is_due, "a leader is heard while the campaign waits for the disk"
        super().on_append(*arguments, **fields)


def cluster(program, names):
    events, free = {"tick": program.tick}, []
    if issubclass(program, CampaignsAfterItsWrite):
        events = {name: getattr(program, name) for name in ("timeout", "heartbeat", "write")}
        free = ["write"]
    events["command"] = program.propose
    if hasattr(program, "read"):
        events["read"] = program.read
    return ObjectSystem(
        names, lambda name, node: program(name, names, node), program.receive, events=events, unbounded=free
    )


def adapt(program, *features):
    return RaftAdapter(
        partial(cluster, program),
        server=small_raft.server,
        reply=dict,
        servers=3,
        features=features,
        without=["split_votes"],
    )


raising = adapt(RaisesWhenDeposed)


def search(raft, runs):
    return check(raft, properties=raft.properties, strategy=Unbounded(runs=runs))


def take(run, *events):
    for server, event in events:
        assert run.fire(server, event)
        run.settle(100)


@pytest.mark.parametrize(
    ("program", "violated"), [(RaisesWhenDeposed, "no_handler_error"), (ConfirmsWhenDeposed, "linearizable")]
)
def test_random_simulation_deposes_a_leader_with_a_queued_command(program, violated):
    assert search(adapt(program), 300).violations[0].property == violated


@pytest.mark.parametrize("raft", [adapt(GroupCommit), adapt(KeepsItsQueue), adapt(CampaignsAfterItsWrite)])
def test_correct_group_commit_passes(raft):
    assert search(raft, 100).verdict == "pass"


def test_a_message_can_come_between_a_timeout_and_its_write():
    raft = adapt(LosesItsCampaign)
    variant = open_variant(raft, raft.properties)
    run = new_run(variant, 0)
    take(run, (0, "timeout"), (1, variant.guide.partial_kinds["timeout"].name))

    with pytest.raises(Found, match="no_handler_error"):
        take(run, (0, "heartbeat"))


def test_a_command_is_not_blamed_for_the_lost_entry_of_a_queued_one():
    raft = adapt(KeepsItsQueue)
    run = new_run(open_variant(raft, raft.properties), 0)
    take(run, (0, "timeout"), (0, "partial command"))
    run.fire(0, "command")  # its heartbeat appends the first command, and is lost
    run.lose_flight()
    take(run, (1, "timeout"), (2, "timeout"))
    run.set_cut([(0, 1), (0, 2)])
    take(run, (1, "timeout"), (1, "command"))
    run.heal()
    take(run, (1, "heartbeat"), (0, "timeout"), (0, "heartbeat"))

    assert [entry.command for entry in view_of(run.states[0]).log] == [2, 1]
    assert [output.number for output in run.outputs] == [2, 1]


def test_a_scenario_can_leave_a_command_in_the_queue(tmp_path):
    file = tmp_path / "queued.scenario"
    lines = 'elect s1\nevent "partial command" s1\nelect s2\n'
    file.write_text(f"scenario: deposed with a queue\nsystem: {__name__}:raising\n\n{lines}")

    assert "no attribute 'reject'" in str(run_file(file))


@pytest.mark.parametrize(("raft", "is_listed"), [(raising, True), (small_raft.raft, False)])
def test_an_exhaustive_search_reports_that_it_queues_no_command(raft, is_listed):
    bounds = Bounds({"timeouts": 1, "commands": 1})
    report = check(raft, properties=raft.properties, bounds=bounds, limits=Limits(states=200))

    assert ("queued" in " ".join(report.notes())) == is_listed


class AppendsOneAtATime(KeepsItsQueue):
    """A command stays in the queue while an entry of the leader's term is uncommitted. Reads need no quorum."""

    def tick(self):
        is_busy = self.commit < len(self.log) and self.log[-1][0] == self.term
        (small_raft.Server if is_busy else GroupCommit).tick(self)

    def read(self, number):
        self.node.reply({"read": number, "value": self.log[self.commit - 1][1]})


class ConfirmsOnAnyCommit(AppendsOneAtATime):
    def on_deposed(self):
        if self.commit > 1:
            self.node.reply({"command": self.queue.pop()})


def deposed_with_command_2_queued(program, *, loses_entry):
    raft = adapt(program, "reads")
    run = new_run(open_variant(raft, raft.properties), 0)
    take(run, (0, "timeout"))
    assert [run.fire(0, "command"), run.fire(0, "command")] == [True, False]
    run.settle(100)
    run.fire(0, "command")  # its heartbeat appends command 1
    run.lose_flight() if loses_entry else run.settle(100)
    run.set_cut([(0, 1), (0, 2), (1, 0), (2, 0)])
    take(run, (1, "timeout"), (1, "command"))
    run.lose_flight()
    run.heal()
    return run


@pytest.mark.parametrize("loses_entry", [True, False])
def test_a_kept_command_may_be_confirmed_and_read_in_a_later_term(loses_entry):
    run = deposed_with_command_2_queued(AppendsOneAtATime, loses_entry=loses_entry)

    take(run, (1, "heartbeat"), (1, "heartbeat"), (0, "timeout"), (0, "heartbeat"), (0, "read"))

    assert [*map(str, run.outputs[-3:])] == ["command 3: ok", "command 2: ok", "read 0: 2"]


def test_the_entry_of_another_leader_does_not_excuse_a_confirmation():
    run = deposed_with_command_2_queued(ConfirmsOnAnyCommit, loses_entry=True)

    with pytest.raises(Found, match="linearizable"):
        take(run, (1, "heartbeat"), (1, "heartbeat"))


class RefusesWhileBusy(AppendsOneAtATime):
    def propose(self, command):
        if self.commit == len(self.log) or self.log[-1][0] < self.term:
            super().propose(command)


def test_a_stale_read_is_found_after_a_refused_command():
    run = deposed_with_command_2_queued(RefusesWhileBusy, loses_entry=False)

    with pytest.raises(Found, match="linearizable"):
        take(run, (0, "read"))


def test_a_command_that_a_follower_has_queued_may_take_the_entry_of_the_next():
    raft = adapt(KeepsItsQueue)
    run = new_run(open_variant(raft, raft.properties), 0)
    take(run, (0, "misdirected command"), (0, "timeout"))
    run.fire(0, "command")
    run.lose_flight()

    take(run, (1, "timeout"), (1, "command"), (0, "timeout"), (0, "heartbeat"))

    assert [output.number for output in run.outputs] == [1, 0]


class ConfirmsOnThreads(threaded_raft.Server):
    def advance_commit(self):
        known = self.commit
        super().advance_commit()
        for _, command in self.log[known : self.commit]:
            self.reply({"command": command})


def test_a_command_whose_thread_is_preempted_gets_a_later_entry():
    def make(name, node):
        server = ConfirmsOnThreads(name, ("s1", "s2", "s3"), node.send)
        server.reply = node.reply
        return server

    events = {"command": ConfirmsOnThreads.propose}
    system = ObjectSystem(("s1", "s2", "s3"), make, ConfirmsOnThreads.receive, events=events, interleave="lines")
    raft = RaftAdapter(system, server=small_raft.server, reply=dict)
    run = Run.on(SteppedNodes(raft), RunRules(raft), raft.properties)
    take(run, (0, "timeout"))
    held = next(step for step in raft.step("s1", run.states[0], Local("command", 0)) if not step.state.log.last_index)

    run.fire_outcome(0, "command", held.choice)
    take(run, (0, "loop_turn"))

    assert [output.number for output in run.outputs] == [0]


class ConfirmsDroppedCommands(GroupCommit):
    """A busy leader drops a command, and confirms it together with the next one."""

    dropped = ()

    def propose(self, command):
        if self.commit == len(self.log):
            super().propose(command)
        else:
            self.dropped += (command,)

    def answer(self):
        for command in self.dropped if self.commit > 1 else ():
            self.node.reply({"command": command})
        super().answer()


def test_the_entry_of_a_later_command_does_not_excuse_the_confirmation_of_a_dropped_one():
    raft = adapt(ConfirmsDroppedCommands)
    run = new_run(open_variant(raft, raft.properties), 0)
    take(run, (0, "timeout"))
    assert [run.fire(0, "command"), run.fire(0, "command")] == [True, False]
    run.settle(100)

    with pytest.raises(Found, match="linearizable"):
        take(run, (0, "command"))


class ConfirmsAsFollower(GroupCommit):
    def on_deposed(self):
        pass

    def on_append(self, *arguments, **fields):
        if self.role == "follower" and self.queue:
            self.node.reply({"command": self.queue.pop()})
        super().on_append(*arguments, **fields)


@pytest.mark.parametrize("events", [[(0, "timeout"), (0, "partial command")], [(0, "misdirected command")]])
def test_a_follower_must_not_confirm_a_command_that_it_has_only_queued(events):
    raft = adapt(ConfirmsAsFollower)
    run = new_run(open_variant(raft, raft.properties), 0)
    take(run, *events)

    with pytest.raises(Found, match="linearizable"):
        take(run, (1, "timeout"), (1, "heartbeat"))


def test_a_read_must_not_miss_a_confirmed_command_that_was_queued():
    raft = adapt(AppendsOneAtATime, "reads")
    run = new_run(open_variant(raft, raft.properties), 0)
    take(run, (0, "timeout"), (0, "partial command"), (0, "heartbeat"))
    run.set_cut([(0, 1), (0, 2), (1, 0), (2, 0)])
    take(run, (1, "timeout"), (1, "command"))

    with pytest.raises(Found, match="linearizable"):
        take(run, (0, "read"))


def random_id(number):
    return uuid.UUID(bytes=random.Random(number).randbytes(16))


ENCODINGS = {
    "random id": lambda _server, number: [str(random_id(number)), "put", number],
    "offset": lambda _server, number: 100 + number,
    "counter": lambda server, number: f"{server.name}:{len(server.log) + len(server.queue)} x={number}",
    "digits in binary data": lambda _server, number: f"\x08\x01\x12{len(str(number)):c}{number}",
    "opaque": lambda _server, number: random_id(number).hex,
    "opaque with a counter": lambda server, number: [len(server.log) + len(server.queue), random_id(number).hex],
}


def with_encoding(program, encode):
    """Return an adapter of *program* whose log has encoded commands. Only its replies show their numbers."""

    class Encoding(program):
        def propose(self, command):
            return super().propose([encode(self, command), command])

    def server(one):
        return small_raft.server(one) | {"log": [(term, command[0]) for term, command in one.log]}

    def reply(output):
        return {"command": output["command"][1]}

    return RaftAdapter(partial(cluster, Encoding), server=server, reply=reply, servers=3, without=["split_votes"])


@pytest.mark.parametrize("name", ENCODINGS)
@pytest.mark.parametrize(("program", "verdict"), [(ConfirmsAsFollower, "fail"), (KeepsItsQueue, "pass")])
def test_a_queued_command_is_judged_in_any_encoding_or_else_nothing_passes(program, verdict, name, tmp_path):
    globals()["encoded"], file = with_encoding(program, ENCODINGS[name]), tmp_path / "queued.scenario"
    lines = 'elect s1\nevent "partial command" s1\nelect s2\nheartbeat s2\nsettle\nelect s1\nheartbeat s1\nsettle\n'
    file.write_text(f"scenario: deposed with a queue\nsystem: {__name__}:encoded\n\n{lines}")

    (result,) = run_file(file).instances

    assert result.verdict == ("unknown" if "opaque" in name else verdict)


@pytest.mark.parametrize(("name", "verdict"), [("random id", "pass"), ("counter", "pass"), ("opaque", "unknown")])
def test_random_simulation_passes_only_if_it_can_read_the_commands(name, verdict):
    report = search(with_encoding(KeepsItsQueue, ENCODINGS[name]), 100)

    assert (report.verdict, "decimal digits" in (report.not_explored or "")) == (verdict, verdict == "unknown")


def test_opaque_commands_pass_if_none_is_queued_or_refused():
    raft = with_encoding(GroupCommit, ENCODINGS["opaque"])

    assert check(raft, properties=raft.properties, bounds=Bounds({"timeouts": 1, "commands": 1})).verdict == "pass"
