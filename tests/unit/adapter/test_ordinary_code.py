"""Validation and scenarios accept ordinary code, and a mismatch shows both values."""

import sys
import time

import pytest

from checker import RaftAdapter
from checker.objects.memory.messages import pack
from checker.raft.adapter.commands import equal_after_json
from checker.raft.adapter.views import AdapterError
from examples.small_raft import Server, cluster, server


def adapt(program, view=server):
    return RaftAdapter(lambda names: cluster(names, program), server=view)


class Greeting(Server):
    known = frozenset()

    def __init__(self, *arguments):
        super().__init__(*arguments)
        for peer in self.peers:
            self.send(peer, {"type": "hello"})

    def receive(self, sender, message):
        if message["type"] == "hello":
            self.known |= {sender}
        elif len(self.known) == len(self.peers):
            super().receive(sender, message)


class SilentAfterStart(Server):
    has_waited = False

    def tick(self):
        super().tick()
        self.has_waited |= self.role != "follower"

    def on_request_vote(self, sender, index, log_term):
        if self.has_waited:
            super().on_request_vote(sender, index, log_term)


class TupleCommands(Server):
    def propose(self, command):
        super().propose(("put", {"key": ("k", command)}))


class NumberedKeys(Server):
    def propose(self, command):
        super().propose({7: command})


class ReadsTheClock(Server):
    due = 0.0

    def tick(self):
        if time.monotonic() >= self.due:
            self.due = time.monotonic() + 0.05
            super().tick()


@pytest.mark.extended
@pytest.mark.parametrize(
    ("program", "file"),
    [
        (Greeting, "elections/first_election"),
        (SilentAfterStart, "elections/first_election"),
        (TupleCommands, "persistence/acknowledged_entry_survives"),
    ],
)
def test_a_correct_raft_passes(result_of, program, file):
    assert result_of(adapt(program), file).verdict == "pass"


def test_a_tuple_equals_only_the_list_of_the_same_items():
    commands = [equal_after_json(pack(command)) for command in [(1, (2,)), [1, [2]], [1, (3,)]]]

    assert commands[0] == commands[1] != commands[2] != commands[0]
    assert len(set(commands)) == 2
    assert repr(commands[0]) == "(1, (2,))"


@pytest.mark.extended
def test_an_entry_that_a_restart_changes_is_shown_with_both_values(result_of):
    result = result_of(adapt(NumberedKeys), "persistence/acknowledged_entry_survives")

    assert "{7: 0} of term 1 before, and {'7': 0} of term 1 afterwards" in result.trace.violation.reason


@pytest.mark.extended
@pytest.mark.parametrize(
    ("program", "fields", "text"),
    [
        (ReadsTheClock, lambda s: {}, "begin the event with time.sleep"),
        (Server, lambda s: {"data": s.name}, "'s1' at s1, 's2' at s2"),
        (Server, lambda s: {"log": [(term, s.name) for term, _ in s.log]}, "'s1' of term 1 at s1, and 's2' of term 1"),
    ],
)
def test_validation_names_the_cause(program, fields, text):
    with pytest.raises(AdapterError, match=text):
        adapt(program, lambda s: server(s) | fields(s)).validate()


@pytest.mark.extended
@pytest.mark.parametrize("is_terminal", [True, False])
def test_validation_shows_its_progress_only_on_a_terminal(capsys, monkeypatch, is_terminal):
    monkeypatch.setattr(sys.stderr, "isatty", lambda: is_terminal)

    adapt(Server).validate()

    printed = capsys.readouterr().err
    assert ("validating the adapter: election (2/7)" in printed) == printed.endswith("\r\x1b[K") == is_terminal
