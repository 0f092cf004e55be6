"""`raftframe draft` prints an adapter that runs as it is, or says what is missing."""

import asyncio
import sys
from collections import UserList
from pathlib import Path
from types import SimpleNamespace

import pytest

from checker import ObjectSystem, message_fields
from checker.model.system import Local
from checker.raft.adapter.inference.guesses import Observation, guess_role, guess_server
from checker.raft.adapter.inference.values import values_of
from checker.raft.adapter.inference.watching import UnknownServers

START = """from tests.unit.checker.raft.adapter import ordinary_rafts
from examples.small_raft import Server, cluster
print("imported")

class Positional(Server):
    def tell(self, peer, kind, **fields):
        self.send(peer, [*fields.values(), [*fields], self.term, kind])
    def receive(self, sender, message):
        super().receive(sender, unpacked(message))

def unpacked(message):
    *values, names, term, kind = message
    return dict(zip(names, values), term=term, type=kind)

def start(name, names, node):
    return PROGRAM(name, names, node.send)
"""


@pytest.fixture
def draft(call):
    def run(program, more="", name="start"):
        sys.modules.pop("drafted", None)
        Path("drafted.py").write_text(START.replace("PROGRAM", program) + more)
        return call("draft", f"drafted.py:{name}")

    yield run
    sys.modules.pop("drafted", None)


@pytest.mark.parametrize(
    ("program", "more", "name", "has_message"),
    [
        ("ordinary_rafts.SendsJson", "", "start", False),
        ("ordinary_rafts.HasDeadlines", "", "start", False),
        ("Positional", "decode = unpacked\n", "start", True),
        ("Server", "", "cluster", False),
        ("unused", "", "Server", False),
    ],
)
def test_the_draft_runs_when_it_is_appended(call, draft, program, more, name, has_message):
    code, output, errors = draft(program, more, name)
    Path(f"whole_{program[-4:]}.py").write_text(Path("drafted.py").read_text() + output)

    assert code == 0, errors
    assert '"commit": s.commit,  # guess: it was 0, 1, 2' in output and ("message=raft" in output) == has_message
    assert call("run", "portable/elections/first_election", "--system", f"whole_{program[-4:]}.py:raft")[0] == 0


def test_an_error_shows_how_a_class_was_called(draft):
    code, _, errors = draft("unused", "class Other:\n    def __init__(self, me, peers, net): net()\n", "Other")

    assert code == 2 and "start: Other(name, names, node); for other arguments" in errors


def test_a_response_without_a_grant_is_missing(draft):
    code, output, errors = draft("Positional", "def decode(m): return unpacked(m) | {'grant': None}\n")

    assert code == 1 and "fill in the `grant` of RequestVoteResponse" in errors and "rules are off" not in output
    assert "RequestVoteResponse: [True, " in errors


HIDDEN = """
def hidden(name, names, node): return [[start(name, names, node)]]
def on_message(s, sender, m): s[0][0].receive(sender, m)
def tick(s): s[0][0].tick()
"""


def test_a_raft_without_a_known_role_or_message_gets_a_draft(draft):
    code, _, errors = draft("Positional", HIDDEN, "hidden")

    assert code == 1 and "role" in errors and "decode(data)" in errors


def test_without_an_election_no_role_and_no_term_is_guessed(draft):
    counting = HIDDEN.replace("[[start(name, names, node)]]", "dict(all=[start(name, names, node)], epoch=0)")
    counting = counting.replace("s[0][0].receive(sender, m)", "s.update(epoch=1); s[0][0].receive(sender, m)")

    code, output, errors = draft("Positional", counting.replace("s[0][0]", "s['all'][0]"), "hidden")

    assert code == 1 and "warning: no election was seen" in errors
    assert 'MISSING: "role"' in output and 'MISSING: "term"' in output


def test_three_values_are_no_roles_if_they_name_other_ones():
    assert guess_role([{"s.state": value} for value in (None, "FOLLOWER", "CANDIDATE")]).code is None


WAITING = """
import asyncio
class Waits(Server):
    async def submit(self, command):
        if self.role != "leader":
            return {"status": "redirect"}
        self.propose(command)
        index, term, self.changed = len(self.log), self.term, getattr(self, "changed", None) or asyncio.Event()
        while WAITS:
            await self.changed.wait()
            self.changed.clear()
        return {"status": "ok", "index": index} if self.term == term else None
    def receive(self, sender, message):
        super().receive(sender, message)
        hasattr(self, "changed") and self.changed.set()
def command(s, number): return s.submit(number)
"""


def test_a_call_that_waits_for_the_commit_gets_a_reply(draft):
    code, output, errors = draft("Waits", WAITING.replace("WAITS", "self.commit < index and self.term == term"))

    assert code == 0 and '\n    reply=lambda number, result: result and result.get("status") == "ok",' in output, errors


def test_a_call_that_returns_before_the_commit_gets_a_reply_as_a_comment(draft):
    code, output, errors = draft("Waits", WAITING.replace("WAITS", "False"))

    assert code == 0 and "    # reply=lambda number, result: result and" in output, errors
    assert "before the commit" in output


WITH_PORT = """
import asyncio
async def with_port(name, names, node):
    server = start(name, names, node)
    server.port = await asyncio.start_server(lambda reader, writer: writer.close(), name, 8000)
    return server
"""


def test_a_server_that_listens_on_a_port_gets_the_network_tcp(draft):
    code, output, errors = draft("Server", WITH_PORT, "with_port")

    assert code == 0 and 'network="tcp"' in output, errors


def test_messages_that_are_not_understood_are_shown(draft):
    code, output, errors = draft("Positional")

    assert code == 1 and "fill in decode(data)" in errors
    assert "[0, 0, ['index', 'log_term'], 1, 'request_vote']" in output


@pytest.mark.parametrize(
    ("program", "more", "name", "text"),
    [
        ("Missing", "", "start", "start raised NameError"),
        ("Server", "def tick(s): pass\n", "start", "s1 was not elected by the event 'tick'; it sent nothing"),
        ("Server", "def command(s, number): 1 / 0\n", "start", "s1 raised ZeroDivisionError"),
        ("Server", "adapter_options = dict(first_index='0')\n", "start", "write 0 or 1"),
        ("Server", "message_aliases = {1: 2}\n", "start", "must map names to names"),
        ("Server", "def message(m): return dict(m, index='1')\n", "start", "must be a number"),
        ("Server", "def server(s): return s.missing\n", "start", "the function server(s) raised AttributeError"),
        ("Server", "def server(port): 1 / 0\ndef tick(s): pass\n", "start", "server is not used as a hint"),
        ("Server", "", "ordinary_rafts", "must be a function"),
        ("Server", "def listed(names): return [*names]\n", "listed", "return an ObjectSystem"),
    ],
)
def test_a_mistake_is_named_and_nothing_is_printed(draft, program, more, name, text):
    code, output, errors = draft(program, more, name)

    assert (code, output) == (2, "") and text in errors


def test_numbers_for_roles_and_servers_and_a_placeholder_are_translated():
    def server(me, state=0, epoch=0, voted=-1, commands=(), done=0):
        log = [{"t": 0, "i": 0}, *({"t": 1, "i": i, "op": op} for i, op in enumerate(commands, 1))]
        return {"me": me, "state": state, "store": {"epoch": epoch, "voted": voted, "log": log}, "committed": done}

    steps = [server(0), server(0, 1, 1, 0), server(0, 2, 1, 0), server(0, 2, 1, 0, "ab", 2)]
    history, voter = [*map(values_of, steps)], values_of(server(1, 0, 1, 0))
    seen = Observation([history[0], values_of(server(1))], [history[2], voter], [history[3], voter], history, [])

    guess = guess_server(seen)

    read = {name: eval(one.code, {"s": steps[-1]}) for name, one in guess.fields.items()}
    assert read == {"role": "leader", "term": 1, "vote": "s1", "log": [(1, "a"), (1, "b")], "commit": 2}
    assert eval(guess.fields["vote"].code, {"s": steps[0]}) is None and guess.first_index == 1


@pytest.mark.parametrize(("name", "code"), [("voted_for", 's["voted_for"]'), ("choice", "None")])
def test_a_counter_of_messages_is_no_vote_even_if_voters_forget_theirs(name, code):
    start = values_of({name: None, "sent": {"Hello": 1}})
    leader, voter = (values_of({name: vote, "sent": {"VoteReply": 1}}) for vote in ("s1", None))

    guess = guess_server(Observation([start, start], [leader, voter], [leader, voter], [start, leader], []))

    assert guess.fields["vote"].code == code


def test_a_log_may_be_a_user_list():
    assert values_of({"log": UserList([{"term": 1}])}) == values_of({"log": [{"term": 1}]})


class Listens:
    has_timed_out = False

    async def start(self, name):
        self.listener = await asyncio.start_server(self.serve, name, 7000)
        asyncio.get_running_loop().call_later(1, setattr, self, "has_timed_out", True)
        return self

    async def serve(self, reader, writer):
        writer.write(await reader.read(9))
        writer.close()

    async def ask(self):
        reader, writer = await asyncio.open_connection("s2", 7000)
        writer.write(b"ping")
        await reader.read()
        writer.close()


def test_the_end_of_an_answered_stream_fires_no_timer_of_a_follower():
    system = ObjectSystem(["s1", "s2"], lambda name, _: Listens().start(name), events={"ask": Listens.ask})
    servers = UnknownServers(system)

    servers.take("s1", Local("ask"))
    servers.settle("timer")

    assert (servers.contents, servers.values("s2").get("s.has_timed_out")) == ([b"ping", b"ping"], False)


def test_an_address_in_an_attribute_can_be_ignored(draft):
    more = "class Named(Server):\n    def tick(self):\n        super().tick()\n        self.label = str(id(self))\n"

    code, output, errors = draft("Named", f"{more}ignore = ['label']\n")

    assert (code, "ignore=ignore," in output) == (0, True), errors


def test_a_state_that_recurs_is_read_once(monkeypatch):
    system = ObjectSystem(["s1"], lambda *_: Listens(), events={"beat": lambda _server: None})
    servers = UnknownServers(system)
    monkeypatch.setattr(system, "read", lambda *_: pytest.fail("this would replay a server whose code waits"))

    servers.take("s1", Local("beat"))

    assert servers.history == [{"s.has_timed_out": False}] * 2


FROM_ZERO = """
class FromZero(Server):
    commit = property(lambda self: self.commit_index + 1, lambda self, n: setattr(self, "commit_index", n - 1))
    def tell(self, peer, kind, **fields):
        own = {name: fields[name] - 1 for name in ("index", "commit") if name in fields}
        own = {"index": LAST} if kind == "request_vote" else own
        super().tell(peer, kind, **fields | own, plain=fields)
    def receive(self, sender, message):
        super().receive(sender, dict(message["plain"], type=message["type"], term=message["term"]))
"""


@pytest.mark.parametrize(("name", "last"), [("length", "len(self.log)"), ("index", "max(len(self.log) - 1, 0)")])
def test_a_zero_based_candidate_may_send_the_length_of_its_log(call, draft, name, last):
    _, output, errors = draft("FromZero", FROM_ZERO.replace("LAST", last))
    Path(f"by_{name}.py").write_text(Path("drafted.py").read_text() + output)

    code, report, _ = call("run", "portable/elections/equal_logs_win", "--system", f"by_{name}.py:raft")

    assert (code, "the length of its log" in output) == (0, name == "length"), errors + report


@pytest.mark.parametrize(
    ("entry", "command"),
    [
        (lambda n, me: [n + 1, 1, "x", str(n)], ("x", "1")),
        (lambda n, me: {"term": 1, "client": "c", "command": n}, 1),
        (lambda n, me: [n + 7, 1, n], (8, 1)),
        (lambda n, me: [1, f"{me}{n}", str(n)], "1"),
        (lambda n, me: {"term": 1, "seq": n, "key": "x", "text": str(n), "owner": me}, ("x", "1")),
    ],
)
def test_a_command_has_all_replicated_parts_of_an_entry_but_its_index(entry, command):
    start, elected = (values_of({"term": term, "log": []}) for term in (0, 1))
    servers = [{"term": 1, "log": [entry(0, me), entry(1, me)]} for me in "ab"]
    end = [*map(values_of, servers)]

    guess = guess_server(Observation([start] * 2, [elected] * 2, end, [start, elected, end[0]], []))

    assert eval(guess.fields["log"].code, {"s": servers[0]})[1] == (1, command)


RAISES = """
class Raises(Server):
    def propose(self, command):
        if self.role != "leader": raise {}
        return super().propose(command)
"""


HINT = "def command(s, number): s.propose(number)\n"


@pytest.mark.parametrize(("error", "is_unguarded"), [("KeyError(2)", True), ("ValueError('not leader')", False)])
def test_a_command_that_crashes_a_follower_is_unguarded(draft, error, is_unguarded):
    code, output, errors = draft("Raises", RAISES.format(error) + HINT)

    assert code == 0 and ("unguarded_commands" in output) == ("tests less" in errors) == is_unguarded, errors


FORGETS = """
import os
class Forgets(Server):
    def __init__(self, *given):
        super().__init__(*given)
        self.term, self.vote, self.log = 0, None, []
    def save(self):
        with open("term", "w") as file:
            print(self.term, file=file, flush=True)
            os.fsync(file.fileno())
"""


def test_a_server_that_syncs_its_state_and_loses_it_is_not_called_volatile(draft):
    code, output, errors = draft("Forgets", FORGETS)

    assert code == 1 and "in a restart" in errors, errors
    assert "without" not in output and '"restart"' not in output


def test_a_hinted_commit_index_must_wait_for_a_follower(draft):
    code, _, errors = draft("Server", "def server(s): return dict(commit=len(s.log))\n")

    assert code == 1 and "before any follower" in errors


def test_a_hint_sets_the_cluster_size(draft):
    _, _, errors = draft("Server", "servers = 4\ndef start(name, names): raise ValueError(names)\n")

    assert "ValueError: ('s1', 's2', 's3', 's4')" in errors


def test_a_validation_that_a_crash_has_ended_is_no_pass(draft):
    code, _, errors = draft("Forgets", FORGETS.replace('"term", "w"', 'self.file, "w"'))

    assert code == 0 and "validation ended early" in errors and "passes validation" not in errors


def test_the_likeliest_client_call_is_tried_after_a_slow_start(draft, monkeypatch):
    monkeypatch.setattr("checker.raft.adapter.inference.drafter.CALLS_CPU_S", -1)

    code, output, errors = draft("Server")

    assert code == 0 and "the number reached the logs" in output, errors


def test_the_search_for_the_client_call_has_a_limit(draft, monkeypatch):
    monkeypatch.setattr("checker.raft.adapter.inference.drafter.CALLS_CPU_S", -1)

    code, output, errors = draft("Idle", "class Idle(Server):\n    def client_propose(self, command): pass\n")

    assert code == 1 and "fill in command" in errors and 's.propose(f"set x {number}"),  # not tried' in output


def test_an_alias_may_name_a_result_that_is_a_word():
    replies = [{"type": "append_reply", "term": 1, "RESULT": word} for word in ("OK", "FALSE")]

    assert [message_fields(reply, aliases={"RESULT": "grant"})["grant"] for reply in replies] == [True, False]


INTERNAL = """
class Internal(Server):
    propose = None
    def append(self, command):
        self.log.append([self.term, command])
        self.save()
"""
ANNOUNCE = """    def broadcast(self, text):
        if self.role == "leader": self.append(text)
"""


def test_a_call_that_a_follower_refuses_is_preferred_to_a_likelier_name(draft):
    code, output, errors = draft("Internal", INTERNAL + ANNOUNCE)

    assert code == 0 and '  "command": lambda s, number: s.broadcast(' in output and "    habits=" not in output, errors


def test_a_call_that_may_be_internal_stays_a_comment(draft):
    more = "    def submit(self, command): raise KeyError('session')\n"

    code, output, errors = draft("Internal", INTERNAL + more)

    assert code == 1 and "fill in command" in errors and '  "command":' not in output, errors
    assert "KeyError: 'session'" in output and "may be internal" in output


@pytest.mark.parametrize(
    ("method", "comment"),
    [
        ("submit(self, server: int, command: str): Server.propose(self, command)", "s.submit(<server>, <command>)"),
        ("submit(self, term: int): Server.propose(self, term)", "s.submit(<term>)"),
        ("submit(self, command): Server.propose(self, len(self.log))", "the number did not reach the logs"),
    ],
)
def test_a_call_is_used_only_if_its_command_reaches_the_logs(draft, method, comment):
    code, output, errors = draft("Other", f"class Other(Server):\n    propose = None\n    def {method}\n")

    assert code == 1 and "fill in command" in errors and comment in output, errors + output


@pytest.mark.parametrize("stage", ["Drafter._commit", "_problem_of"])
def test_the_draft_is_kept_after_an_interrupt(draft, monkeypatch, stage):
    def interrupt(*_):
        raise KeyboardInterrupt

    module = "drafting.draft" if stage == "_problem_of" else "adapter.inference.drafter"
    monkeypatch.setattr(f"checker.raft.{module}.{stage}", interrupt)

    code, output, _ = draft("Server")

    assert code == 130 and output.count("raft = RaftAdapter(") == 1 and "s.propose(" in output and "s.term" in output


def test_an_index_that_rises_in_the_election_is_no_term():
    start, elected = (values_of({"commitIndex": n, "last_applied": n, "log_length": n}) for n in (0, 1))

    guess = guess_server(Observation([start] * 2, [elected] * 2, [elected] * 2, [start, elected], []))

    assert guess.fields["term"].code is None


class Follower:
    term = 0


class SharesItsRole:
    role = Follower()


def test_an_object_may_be_a_default_of_its_class():
    assert {*values_of(SharesItsRole())} == {"type(s.role)", "s.role.term"}


LATE_ROLE = """
class Late(Positional):
    def __init__(self, *given):
        super().__init__(*given)
        del self.role
    def __getattr__(self, name):
        return "follower" if name == "role" else object.__getattribute__(self, name)
"""


def test_a_leader_is_not_called_unelected(draft):
    code, _, errors = draft("Late", LATE_ROLE)

    assert code == 1 and "fill in role" in errors, errors


def test_an_unread_vote_gets_a_warning(draft):
    assert "the guess vote=None tests less" in draft("unused", NO_VOTE, "no_vote")[2]


NO_VOTE = """
class NoVote(Server):
    def __setattr__(self, name, value): vars(self)["choice" if name == "vote" else name] = value
    def __getattr__(self, name): return object.__getattribute__(self, "choice" if name == "vote" else name)
def no_vote(name, names, node): return NoVote(name, names, node.send)
"""


UNHEARD = """
class Unheard(Server):
    def tell(self, peer, kind, **fields): self.send(peer, dict(type=kind, election_term=self.term))
    def receive(self, sender, message): raise ValueError
"""


def test_a_failed_election_shows_its_messages_with_guessed_names(draft):
    assert "message read as RequestVote" in draft("Unheard", UNHEARD)[2]


STALLS = """
class Stalls(Server):
    propose, is_stalled = None, False
    def submit(self, command):
        self.is_stalled = True
        self.log.append([self.term, command])
    def client_write(self, command):
        Server.propose(self, command)
    def advance_commit(self):
        if not self.is_stalled: super().advance_commit()
"""


def test_a_call_that_is_never_committed_leaves_time_for_the_next_one(draft, monkeypatch):
    steps, observe = [], UnknownServers._observe
    monkeypatch.setattr(UnknownServers, "_observe", lambda *given: steps.append(observe(*given)))
    monkeypatch.setattr(
        "checker.raft.adapter.inference.drafter.time", SimpleNamespace(process_time=lambda: 0.03 * len(steps))
    )

    code, output, errors = draft("Stalls", STALLS.replace("command):", "command: str):"))

    assert code == 0 and '  "command": lambda s, number: s.client_write(' in output, errors + output
    assert 0.03 * len(steps) < 10
