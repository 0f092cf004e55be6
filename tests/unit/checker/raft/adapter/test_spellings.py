"""Messages are read by the paper's names in each usual format, and an adapter with `grant` keeps its meaning."""

import json
import pickle
from collections import UserList
from enum import Enum
from types import SimpleNamespace

import msgpack
import pytest

from checker import RaftAdapter, message_fields
from checker.objects.world.network.fields import Fields
from checker.objects.world.network.packets import CallFrame, RpcMessage
from examples.small_raft import Server, cluster, server
from tests.unit.checker.raft.adapter import ordinary_rafts

PAPER = {"term": 3, "prevLogIndex": 4, "prevLogTerm": 2, "entries": [{"term": 3, "command": "x"}], "leaderCommit": 1}
TYPED = {"type": "append_entries", **PAPER}
READ = {"type": "AppendEntries", "term": 3, "index": 4, "log_term": 2, "entries": [3], "commit": 1}
JSON = json.dumps(TYPED).encode()
Kind = Enum("Kind", ["APPEND_ENTRIES_REQUEST"])


class AppendEntriesArgs:
    __slots__ = tuple(PAPER)

    def __init__(self):
        for name, value in PAPER.items():
            setattr(self, name, value)


FORMS = {
    "dict": TYPED,
    "no type": PAPER,
    "a number as the type": {"type": 3, **PAPER},
    "enum": SimpleNamespace(msg_type=Kind.APPEND_ENTRIES_REQUEST, **PAPER),
    "class with slots": AppendEntriesArgs(),
    "envelope": {"src": 1, "body": TYPED},
    "JSON-RPC": {"jsonrpc": "2.0", "method": "appendEntries", "params": PAPER, "id": 7},
    "oneof": Fields({"request_vote": None, "append_entries": Fields(PAPER)}),
    "pair": ("AppendEntries", PAPER),
    "JSON": JSON,
    "JSON as a string": JSON.decode(),
    "lines": b'{"type": "hello"}\n' + JSON + b"\n",
    "length in front": len(JSON).to_bytes(4, "big") + JSON,
    "text header": b"%10d" % len(JSON) + JSON,
    "msgpack": msgpack.packb(TYPED),
    "pickle": pickle.dumps(AppendEntriesArgs()),
    "literal": repr(TYPED).encode(),
    "HTTP": b"POST /raft/heartbeat HTTP/1.1\r\nHost: s2\r\n\r\n" + json.dumps(PAPER).encode(),
    "chunks": b"PUT / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n9\r\n%s\r\n%x\r\n%s\r\n0\r\n\r\n"
    % (JSON[:9], len(JSON) - 9, JSON[9:]),
    "gRPC": RpcMessage(CallFrame("/Raft/AppendEntries", 0, True, 0, fields=Fields(PAPER))),
}


@pytest.mark.parametrize("form", FORMS)
def test_each_format_gives_the_same_fields(form):
    assert message_fields(FORMS[form]) == READ


@pytest.mark.parametrize(
    ("message", "fields"),
    [
        (b'HTTP/1.1 200 OK\r\n\r\n{"term": 2, "voteGranted": false}', {"type": "RequestVoteResponse", "grant": False}),
        (b'HTTP/1.1 200 OK\r\n\r\n{"term": 2, "success": true}', {"type": "AppendEntriesResponse", "grant": True}),
        (b"GET /vote?term=2&last_log_index=5 HTTP/1.1\r\n\r\n", {"type": "RequestVote", "term": 2, "index": 5}),
        ({"type": "RequestVote", "term": 2, "success": 1}, {"type": "RequestVoteResponse", "grant": True}),
        ({"type": "vote", "term": 2, "pre_vote": True, "lastLogTerm": 1}, {"type": "PreVote", "log_term": 1}),
        ({"type": "vote", "term_number": 2, "last_log_term_number": 1}, {"term": 2, "log_term": 1}),
        ({"type": "append", "term_number": 2, "prev_log_term_number": 1}, {"term": 2, "log_term": 1}),
        ({"type": "append_ack", "term": 2, "ok": True, "next_index": 5}, {"grant": True, "index": None}),
        ({"type": "append", "term": 2, "entries": [(7, 2), (8, 2)]}, {"entries": 2}),
        ({"type": "append", "term": 2, "entries": UserList([{"term": 2}])}, {"entries": [2]}),
        ({"type": "append", "term": 2, "entry": {"term": 1, "data": {"term": 9}}}, {"term": 2, "entries": [1]}),
        ({"type": "InstallSnapshot", "term": 2, "last_included_index": 9}, {"type": "InstallSnapshot", "index": 9}),
        ({"type": "join_reply", "term": 2, "success": True}, {"type": "JoinReply"}),
        (b'{"term": 1, "success": true, "match_index": 2}{"term": 1, "success": false}', {"grant": True, "index": 2}),
    ],
)
def test_a_field_is_read_only_where_its_meaning_is_clear(message, fields):
    assert fields.items() <= message_fields(message).items()


@pytest.mark.parametrize(
    "message", [b"", b"\x80\x04junk", b'{"a', b"[" * 5000, "ping", 7, None, {"type": "client_append", "value": 1}]
)
def test_anything_else_is_no_message_of_raft(message):
    assert message_fields(message) is None


def test_decode_gets_each_message_without_its_length():
    def decode(data):
        return {"term": int(data[1:]), "success": data[:1] == b"+"}

    assert message_fields(b"\0\0\0\2+7\0\0\0\3-10", decode)["term"] == message_fields(b"+7", decode)["term"] == 7


def test_a_grpc_response_acknowledges_the_entries_of_its_request():
    frame = CallFrame(
        "/R/AppendEntries", 0, False, 0, fields=Fields({"term": 3, "success": True}), request=Fields(PAPER)
    )

    assert message_fields(RpcMessage(frame))["index"] == 5


class NamesItsNextIndex(Server):
    """Its responses have `grant`, and a `match_index` that means something else."""

    def tell(self, peer, kind, **fields):
        if kind == "append_reply":
            fields["match_index"] = fields.pop("index") + 1
        super().tell(peer, kind, **fields)

    def on_append_reply(self, sender, match_index, grant):
        super().on_append_reply(sender, match_index - 1, grant)


def test_an_adapter_whose_votes_have_grant_reads_no_further_spelling():
    raft = RaftAdapter(lambda names: cluster(names, NamesItsNextIndex), server=server)

    raft.validate()

    assert (
        raft.stepper.reader.message({"type": "append_reply", "term": 1, "grant": True, "match_index": 4}).index is None
    )


@pytest.mark.parametrize("program", [ordinary_rafts.SendsDataclasses, ordinary_rafts.SendsJson])
def test_the_rules_see_spelled_fields(result_of, program):
    class VotesForOlderLogs(program):
        def is_up_to_date(self, index, log_term):
            return True

    file = "elections/missing_entry_loses"
    correct, wrong = (result_of(ordinary_rafts.adapt(one), file) for one in (program, VotesForOlderLogs))

    assert correct.verdict == "pass"
    assert wrong.cause.check == "election_restriction"
