"""`raftframe draft` starts from a command line, and finds the server and its client call."""

import pickle
import re
import sys
from multiprocessing import resource_tracker
from pathlib import Path
from types import ModuleType, SimpleNamespace

import pytest

from checker import ObjectSystem, message_fields, running_objects
from checker.errors import UsageError
from checker.model.preemption import LATER_CALLS
from checker.model.system import Local, as_steps
from checker.objects.runtimes.programs import inspecting
from checker.raft.adapter.inference import drafter, watching
from checker.raft.adapter.inference.commands import command_calls
from checker.raft.adapter.inference.guesses import ServerGuess
from checker.raft.adapter.inference.messages import MessageDraft
from checker.raft.adapter.inference.values import values_of
from checker.raft.adapter.programs import RaftProgram, fill

from .raft_program import NODE


def test_the_draft_of_a_command_line_runs_the_suite(call):
    Path("node.py").write_text(NODE)

    code, output, errors = call("draft", "python node.py 800{number} {all:800{number} }")
    Path("of_program.py").write_text(output)

    assert code == 0 and '"term": s.server.term' in output and '"vote": s.server.vote,' in output, errors + output
    assert "1 passed" in call("run", "portable/elections/bare_majority_of_five", "--system", "of_program.py:raft")[1]


@pytest.mark.parametrize(("length", "has_draft"), [(0, False), (2, True)], ids=["in the election", "in a command"])
def test_an_exception_of_the_raft_is_reported_in_place_of_missing_guesses(call, length, has_draft):
    crash = f"            assert len(server.log) < {length} or b'append' not in data.lower()\n        except"
    Path("node.py").write_text(NODE.replace("        except TimeoutError", f"{crash} TimeoutError"))
    Path("hints.py").write_text("def command(s, number): s.server.propose(number)\n")

    code, output, errors = call("draft", "python node.py 800{number} {all:800{number} }", "--hints", "hints.py")

    assert code == 1 and "raised AssertionError" in errors and "this exception needs no fault" in errors, errors
    assert "MISSING" not in errors
    assert ('"term": s.server.term' in output) == has_draft


def test_a_configuration_file_fixes_the_size_and_a_hint_replaces_one_field(call):
    Path("node.py").write_text(NODE.replace("self.commit", "self.stable"))
    Path("ports.txt").write_text("8001 8002 8003 8004")
    Path("8001.json").write_text("the state of an earlier run")
    Path("hinted.py").write_text("def server(s): return dict(commit=s.server.stable)\n")

    code, output, errors = call("draft", "node.py 800{number}", "--hints", "hinted.py")

    assert code == 0 and "servers=4," in output, errors + output
    assert "**server(s)" in output and '"commit":' not in output


def test_a_program_may_sleep_at_its_start_and_poll(call):
    late = NODE.replace("    udp = ", "    import time; time.sleep(2)\n    udp = ")
    Path("node.py").write_text(late.replace("TICKS = 3", "TICKS = 12"))

    code, output, errors = call("draft", *(f"node.py {port} 81 85 82" for port in (81, 85, 82)))
    exec(output, names := {})

    inferred = "\n".join(names["raft"].variant.conventions.reasons)
    assert code == 0 and "start_wait_s=2.001" in inferred and "has_timer_work=" in inferred, errors + inferred
    assert '{"81": "s1", "85": "s2", "82": "s3"}[' in inferred


@pytest.mark.parametrize(("wait", "words"), [("100", "ValueError: ready"), ("'long'", "a number of seconds")])
def test_a_hint_sets_the_wait_at_the_start(wait, words, call, monkeypatch):
    monkeypatch.setattr(drafter, "BLIND_CPU_S", -1)
    Path("node.py").write_text("import time\nfor count in range(99):\n    time.sleep(1)\nraise ValueError('ready')")
    Path(hints := f"wait_{len(wait)}.py").write_text(f"start_wait_s = {wait}")

    code, _, errors = call("draft", "node.py {count}", "--hints", hints)

    assert code == 2 and words in errors, errors


def test_an_error_lists_the_guesses(call):
    Path("node.py").write_text(NODE.replace("grant=True)\n\n    def is_up", "grant=1 / 0)\n\n    def is_up"))

    code, output, errors = call("draft", "node.py 800{number} {all:800{number} }")

    assert (code, output) == (2, "") and "ZeroDivisionError" in errors
    assert "role: MISSING: s.server.role was follower, candidate" in errors
    assert "no election was seen" in errors and "term: MISSING" in errors


UNSTARTED = """    server.role = None
    import time; time.sleep(3)
    server.role = "follower"
    while True:"""


def test_the_start_includes_a_sleep_before_the_first_role(call):
    Path("node.py").write_text(NODE.replace("    while True:", UNSTARTED))

    code, output, errors = call("draft", "node.py 800{number} {all:800{number} }")

    assert code == 0 and '"role": s.server.role,  # guess: it was follower, candidate, leader' in output, errors


def greeting(reaction):
    program = NODE.replace("    while True:", '    for peer in server.peers: send(peer, "hello")\n    while True:')
    receive = "            server.receive(str(sender)"
    return program.replace(receive, f"            if b'hello' in data: {reaction}; continue\n{receive}")


def test_a_server_that_ignores_a_greeting_is_not_made_to_campaign(call):
    Path("node.py").write_text(greeting("pass"))

    _, output, errors = call("draft", "node.py 800{number} {all:800{number} }")

    assert "it went from 0 to 1 on s1 and its voters" in output, errors


def test_endless_messages_are_named_as_the_reason_for_no_election(call, monkeypatch):
    for name in ("MOST_MESSAGES", "_MOST_MESSAGES"):
        monkeypatch.setattr(watching, name, 20)
    Path("node.py").write_text(greeting("send(sender, 'hello')"))

    code, _, errors = call("draft", "node.py 800{number} {all:800{number} }")

    assert code == 2 and "never stop sending" in errors and "no election was seen" in errors, errors


def test_draft_gives_up_on_a_program_without_a_role_or_a_message(call, monkeypatch):
    monkeypatch.setattr(drafter, "BLIND_CPU_S", -1)
    Path("node.py").write_text("import time\nfor count in range(20):\n    time.sleep(1)\nraise ValueError('went on')")

    code, _, errors = call("draft", "node.py {count}")

    assert code == 2 and "it sent nothing" in errors and "role: MISSING" in errors


@pytest.mark.parametrize(
    ("commands", "second"),
    [
        (["ID={name} n.py {index} {number:02} {count}"], "ID=s2 n.py 1 02 3"),
        (["n.py {peers:{name}=h:80{number}} {all:-p {index} }"], "n.py s1=h:801,s3=h:803 -p 0 -p 1 -p 2"),
        (["""n.py '{"id": {number}}' {peers:{name};}"""], """n.py '{"id": 2}' s1;s3"""),
    ],
)
def test_placeholders_are_filled_for_each_server(commands, second):
    assert fill(commands[0], ("s1", "s2", "s3"), 1) == second


@pytest.mark.parametrize(
    ("commands", "text"),
    [
        (["n.py 1"], "the same for every server"),
        (["n.py", "--id", "{name}"], "in quotes"),
        (["n.py 1", "n.py 2"], "3 servers or more"),
        (["n.py {nmber}"], "did you mean"),
        (["n.py {peers}"], "needs the text"),
        (["n.py {name:localhost}"], "no valid format"),
    ],
)
def test_a_wrong_command_line_is_explained(commands, text):
    with pytest.raises(UsageError, match=text):
        RaftProgram(commands, {})


STORE = """
import asyncio, json, threading, time
class Store:
    def __init__(self): self.log = []
    def run(self): time.sleep(9)
    async def serve(self): await asyncio.sleep(9)
"""
PUT = "    def put(self, key, value): self.log.append(value)\n"
IN_LOOP = """async def main():
    loop = asyncio.get_running_loop()
    {}
    await asyncio.Event().wait()
asyncio.run(main())"""
PROGRAMS = {
    "singleton": (f"{PUT}Store.only = Store()\ntime.sleep(9)", "s.Store.only.log"),
    "globals": ("log = []\ndef submit(request: dict): log.append(request['value'])\ntime.sleep(9)", "s.log"),
    "list": (f"{PUT}nodes = [Store()]\ntime.sleep(9)", "s.nodes[0].log"),
    "broadcast": ("log = []\ndef broadcast(text): log.append(text)\ntime.sleep(9)", "s.log"),
    "thread": (f"{PUT}threading.Thread(target=Store().run).start()", 'running_objects(s)["Store"].log'),
    "task": (
        f"{PUT}async def main(): await asyncio.gather(Store().serve())\nasyncio.run(main())",
        'running_objects(s)["Store"].log',
    ),
    "datagram protocol": (
        f"""{PUT}    def connection_made(self, transport): pass
{IN_LOOP.format('await loop.create_datagram_endpoint(Store, ("127.0.0.1", 80))')}""",
        'running_objects(s)["Store"].log',
    ),
    "stream handler": (
        PUT + IN_LOOP.format('await asyncio.start_server(Store().serve, "127.0.0.1", 80)'),
        'running_objects(s)["Store"].log',
    ),
    "timer": (PUT + IN_LOOP.format("loop.call_later(9, Store().run)"), 'running_objects(s)["Store"].log'),
}
CALLS = {  # that the manual has to show, since no draft completes them
    "http": (
        """from http.server import BaseHTTPRequestHandler, HTTPServer
log = []
class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        log.append(json.loads(self.rfile.read(int(self.headers["Content-Length"])))["value"])
        self.send_error(400)
HTTPServer(("", 80), Handler).serve_forever()""",
        "s.log",
    ),
    "Flask": (
        """from flask import Flask, request
log, app = [], Flask(__name__)
@app.post("/put")
def view():
    log.append(request.json["value"])
    return ""
time.sleep(9)""",
        "s.log",
    ),
    "FastAPI": (
        """from pydantic import BaseModel
log = []
class Write(BaseModel):
    value: int
async def put(write: Write): log.append(write.value)
asyncio.run(asyncio.sleep(9))""",
        "s.log",
    ),
    "aiohttp": (
        """log = []
async def put(request): log.append((await request.json())["value"])
asyncio.run(asyncio.sleep(9))""",
        "s.log",
    ),
    "gRPC": (
        """import grpc, store_pb2, store_pb2_grpc
from concurrent.futures import ThreadPoolExecutor
class Servicer(Store):
    def Put(self, request, context): self.log.append(request.value)
server = grpc.server(ThreadPoolExecutor())
store_pb2_grpc.add_DraftStoreServicer_to_server(Servicer(), server)
server.add_insecure_port("[::]:80")
server.start()
server.wait_for_termination()""",
        'running_objects(s)["Servicer"].log',
    ),
}
PROTO = """syntax = "proto3";
package draft_store;
message Write { int32 value = 1; }
service DraftStore { rpc Put(Write) returns (Write); }"""


def command_in_manual(name):
    manual = (Path(__file__).parents[5] / "docs/reference/adapter.md").read_text()
    if name == "http":
        return re.search(r"^def command\(s, number\):\n(    .*\n)+", manual, re.MULTILINE)[0]
    return "command = lambda s, number: " + re.search(rf"^\| {name} \| `(.*?)`", manual, re.MULTILINE)[1]


@pytest.mark.parametrize("name", [*PROGRAMS, *CALLS])
def test_the_log_is_found_and_the_first_call_appends_to_it(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("RAFTFRAME_SECOND_PROCESS", "off")
    text, log = (PROGRAMS | CALLS)[name]
    Path("store.py").write_text(STORE + text)
    if name == "gRPC":
        from grpc_tools import protoc

        Path("store.proto").write_text(PROTO)
        protoc.main(["protoc", "-I.", "--python_out=.", "--grpc_python_out=.", "store.proto"])

    def system_with(**events):
        return ObjectSystem(["s1"], lambda _, node: node.run_program("store.py"), events=events, interleave="none")

    plain, names = system_with(), {"running_objects": running_objects, "SimpleNamespace": SimpleNamespace}
    if name in CALLS:
        exec(f"import asyncio, io, json\n{command_in_manual(name)}", names)
    else:
        first = plain.read(plain.initial("s1"), command_calls)[0]
        exec(f"command = lambda s, number: {first.code}", names)
    system = system_with(command=names["command"])
    step = system.step("s1", system.initial("s1"), Local("command", 70))

    assert "7" in repr(system.read(step.state, values_of)[log].items)


SERVICERS = {
    "a servicer": CALLS["gRPC"][0].replace("Servicer(Store)", "Servicer(Store, store_pb2_grpc.DraftStoreServicer)"),
    "an annotation": """from store_pb2 import Write
class Servicer:
    def __init__(self): self.log = []
    def propose(self, write: Write): self.log.append(write.value)
servicer = Servicer()
time.sleep(9)""",
}


@pytest.mark.parametrize("name", SERVICERS)
def test_a_call_gets_the_protobuf_request_that_it_declares(name, tmp_path, monkeypatch):
    from grpc_tools import protoc

    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("RAFTFRAME_SECOND_PROCESS", "off")
    Path("store.py").write_text(STORE + SERVICERS[name])
    Path("store.proto").write_text(PROTO)
    protoc.main(["protoc", "-I.", "--python_out=.", "--grpc_python_out=.", "store.proto"])
    plain = ObjectSystem(["s1"], lambda _, node: node.run_program("store.py"), interleave="none")

    calls = [call for call in plain.read(plain.initial("s1"), command_calls) if "pb2" in call.code]

    assert [(call.is_complete, 'import_module("store_pb2").Write(value=number)' in call.code) for call in calls] == [
        (True, True)
    ]


CALLER = """import contextlib, socket, sys, threading, time
def call(peer):
    for _ in range(int(sys.argv[1])):
        with contextlib.suppress(OSError):
            socket.create_connection((peer, 80), timeout=1)
def call_both():
    for peer in "bc":
        threading.Thread(target=call, args=[peer]).start()
time.sleep(9)"""


@pytest.mark.parametrize(("attempts", "count"), [(1, 1), (2, 2)])
def test_only_the_first_call_fails_unless_the_program_calls_again(attempts, count, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("RAFTFRAME_SECOND_PROCESS", "off")
    Path("caller.py").write_text(CALLER)
    command, events = f"caller.py {attempts}", {"go": lambda s: s.call_both()}
    system = ObjectSystem([*"abc"], lambda _, node: node.run_program(command), events=events, interleave="none")
    state = system.step("a", system.initial("a"), Local("go")).state

    with LATER_CALLS.only_if(False):
        some = as_steps(system.step("a", state, Local("fail_call")))
    every = system.step("a", state, Local("fail_call"))

    assert len(every) == 2 and some == every[:count]


def test_running_objects_needs_a_program():
    with pytest.raises(UsageError, match=r"result of node\.run_program"):
        running_objects(object())


def test_aliases_translate_types_and_fields():
    aliases = {"pong": "AppendEntriesResponse", "is_fine": "grant", "epoch": "term"}

    fields = message_fields({"type": "PONG", "epoch": 2, "isFine": False}, aliases=aliases)

    assert fields == {"type": "AppendEntriesResponse", "term": 2, "index": None, "grant": False}


def test_a_response_without_a_type_answers_the_request_before_it():
    vote, append = {"type": "vote", "term": 1, "my_last_term": 4}, {"type": "append", "term": 1}
    contents, messages = [vote, {"term": 1, "choice": True}, append, {"success": True}], MessageDraft(None, None, {})

    messages.guess_aliases(contents)

    known = messages.known(contents)
    assert known["RequestVoteResponse"]["grant"] and known["AppendEntriesResponse"]["grant"]
    assert known["RequestVote"]["log_term"] == 4


def test_each_unused_hint_is_named(call):
    hints = "def comand(s, n): return KEY\nKEY = 1\nfirst_index = 0\nfiles = ['a']\ndef role(s): pass\nbanana = 1\n"
    Path("unused.py").write_text(hints + "def message(m): pass\nmessage_aliases = {}\n")

    _, _, errors = call("draft", "absent.py {count}", "--hints", "unused.py")

    named = {line.split()[1] for line in errors.splitlines() if "is not used as a hint" in line}
    assert named == {"comand", "first_index", "files", "role", "banana", "message_aliases"}
    assert "did you mean 'command'" in errors


CONNECTS = """import socket, sys, time
ports = [81, 82, 83, 84, 85]
listener = socket.create_server(("localhost", ports.pop(int(sys.argv[1]))))
socket.create_connection(("localhost", ports[-1]))
time.sleep(9)
raise ValueError"""


def test_the_cluster_grows_if_a_program_connects_to_further_servers_at_its_start(call):
    Path("node.py").write_text(CONNECTS)

    assert "servers: 5" in call("draft", "node.py {index}")[2]


def test_draft_gives_up_within_a_start_that_never_ends(call, monkeypatch):
    monkeypatch.setattr(drafter, "START_CPU_S", 0.2)
    Path("node.py").write_text("while True:\n    count = 1\n")

    code, _, errors = call("draft", "node.py {count}")

    assert code == 2 and "shown no role" in errors and "servers: 3" in errors, errors


def test_pickled_classes_of_a_program_are_read(monkeypatch):
    text = """import enum
class Kind(enum.Enum): APPEND = "append"
class Entry: __slots__ = ["term"]
class Packet: pass
packet, entry = Packet(), Entry()
packet.kind, packet.term, packet.entries, entry.term = Kind.APPEND, 3, [entry], 2"""
    with monkeypatch.context() as patch:
        patch.setitem(sys.modules, "__main__", program := ModuleType("__main__"))
        exec(text, vars(program))
        data = pickle.dumps(program.packet)

    fields = message_fields(data)

    assert (fields["type"], fields["term"], fields["entries"]) == ("AppendEntries", 3, [2])


def test_the_term_of_a_message_may_have_another_name():
    contents, messages = [{"type": "voteRequest", "electionTerm": 2, "lastLogTerm": 1}], MessageDraft(None, None, {})

    messages.guess_aliases(contents)

    assert messages.known(contents)["RequestVote"]["term"] == 2


@pytest.mark.parametrize(("first_index", "length", "index"), [(1, 0, 0), (1, 1, None), (0, 0, None)])
def test_a_length_is_an_index_only_in_a_one_based_log_without_a_placeholder(first_index, length, index):
    contents = [{"type": "vote", "term": 1, "log_length": length}, {"type": "append", "term": 1, "prefix_len": length}]
    messages = MessageDraft(None, None, {})

    messages.learn(contents, ServerGuess({}, first_index, 2, False, False, 0, "", "", ""), dict)

    assert [fields["index"] for fields in messages.known(contents).values()] == [index, index]


def test_an_option_of_uvicorn_that_starts_a_process_is_named(call):
    resource_tracker.ensure_running()  # `Process.start` then begins with a write to its real descriptor
    Path("node.py").write_text("import uvicorn\nuvicorn.run('node:app', workers=2, log_config=None)")

    code, _, errors = call("draft", "node.py {count}")

    assert code == 2 and "workers=1" in errors, errors


def test_without_a_client_call_the_summary_has_the_printed_log(call):
    Path("node.py").write_text(NODE.replace("def propose(self, command: object", "def propose(self, command: Path"))

    code, output, errors = call("draft", "node.py 800{number} {all:800{number} }")

    assert code == 1 and '"log": s.server.log,' in output and "command: MISSING" in errors, errors + output
    assert "log: s.server.log\n" in errors, errors


@pytest.mark.parametrize(
    ("edits", "line"),
    [
        ({'ticks = "follower", 0\n': 'ticks, self.vote = "follower", 0, None\n'}, '"vote": s.server.voted_for,'),
        ({"self.commit = index": "self.commit = self.commit_index = index"}, '"commit": s.server.commit,'),
        ({"self.log.append(": "self.entries = self.log; self.log.append(", "self.log": "self.wal"}, "s.server.wal,"),
        (
            {
                '"follower", 0, 0': '"follower", 0, 0; self.commit_index = None',
                "        text = json.dumps(": "        self.commit_index = self.commit or None; text = json.dumps(",
            },
            '"commit": s.server.commit_index,',
        ),
    ],
    ids=["followers_clear_their_vote", "a_commit_of_leaders", "a_log_of_leaders", "no_commit_at_first"],
)
def test_the_adapter_reads_each_field_of_its_draft(call, edits, line):
    text = NODE
    for old, new in edits.items():
        assert old in text
        text = text.replace(old, new)
    Path("node.py").write_text(re.sub(r"self\.vote\b", "self.voted_for", text))

    code, output, errors = call("draft", "python node.py 800{number} {all:800{number} }")

    assert code == 0 and line in output, errors + output


def test_the_adapter_reads_votes_for_irregular_names_in_a_cluster_of_a_hinted_size(call):
    names = 'IDS = {"8001": "oak", "8002": "elm", "8003": "fir"}\n'
    names += "Server.id, Server.voted_for = property(lambda s: IDS[s.name]), property(lambda s: IDS.get(s.vote))\n"
    Path("node.py").write_text(NODE.replace("def main", f"{names}def main"))
    Path("three.py").write_text("servers = 3\n")

    code, output, errors = call("draft", "python node.py 800{number} {all:800{number} }", "--hints", "three.py")

    assert code == 0 and '"vote": s.server.voted_for,' in output, errors + output


SUCCESSION = """import time
class Role:
    def __init__(self, term):
        self.term = term
def main():
    for term in range(9):
        role = Role(term)
        time.sleep(1)
main()"""


def test_a_live_read_sees_a_reassigned_local_as_a_saved_state_does(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("succession.py").write_text(SUCCESSION)
    system = ObjectSystem(["a"], lambda _, node: node.run_program("succession.py"), interleave="none")
    saved, nodes = system.initial("a"), system.live()
    live, seen = nodes.begin(0)["a"], []

    def terms(s):
        return {s.role.term, running_objects(s).pop("Role").term, running_objects(s)["Role"].term}

    for _ in range(2):
        saved, live = system.step("a", saved, Local("timer")).state, nodes.step(0, "a", live, Local("timer"), "").state
        seen += [system.read(saved, terms), system.read(live, terms)]
    nodes.close()

    assert seen == [{1}, {1}, {2}, {2}]


HANDOVER = """\
import threading, time
class Role:
    def __init__(self, term):
        self.term = term
def first():
    role = Role(1)
    def promote():
        nonlocal role
        time.sleep(1)
        role = Role(2)
    threading.Thread(target=promote).start()
    time.sleep(2)
def second():
    role = Role(3)
    time.sleep(9)
def serve():
    first()
    second()
threading.Thread(target=serve).start()"""


def test_running_objects_remembers_the_frames_of_a_thread_until_it_runs_again(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("handover.py").write_text(HANDOVER)
    system = ObjectSystem(["a"], lambda _, node: node.run_program("handover.py"), interleave="none")
    nodes, terms = system.live(), []
    state = nodes.begin(0)["a"]

    def read_term():
        return system.read(state, lambda s: running_objects(s)["Role"].term)

    for _ in range(2):
        terms.append(read_term())
        state = nodes.step(0, "a", state, Local("timer"), "").state
    terms.append(read_term())
    monkeypatch.delattr(inspecting, "frames_from")  # so that another walk through a stack raises
    terms.append(read_term())
    nodes.close()

    assert terms == [1, 2, 3, 3]
