"""A node can be a Python command line."""

from __future__ import annotations

import asyncio
import gc
import importlib
import io
import logging
import os
import runpy
import select
import sys
import threading
import typing
from contextlib import closing, nullcontext
from pathlib import Path
from textwrap import dedent

import click
import pytest

from checker import Bounds, Deliver, Limits, Local, ObjectSystem, Unbounded, UsageError, check, running_objects
from checker.model.describing.description import describe, differences
from checker.model.environment import SEED_PREFIX
from checker.model.exclusive import without_logs
from checker.objects.memory.messages import pack
from checker.objects.world.network.packets import Segment

from .launching import WAIT, after, programs, write


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("RAFTFRAME_SECOND_PROCESS", "off")


def import_for_test(name, monkeypatch):
    monkeypatch.syspath_prepend(Path.cwd())
    monkeypatch.setitem(sys.modules, name, None)  # so that it is removed afterwards
    del sys.modules[name]
    return importlib.import_module(name)


class Piped:
    def __init__(self, _name, node, command="main.py"):
        self.node, self.lines = node, []
        self.program = node.run_program(command, on_stdout=self.lines.append)

    def feed(self):
        self.node.write_stdin("é1\ntwo\n")


def piped(command="main.py"):
    return ObjectSystem(["a"], lambda name, node: Piped(name, node, command), events={"feed": Piped.feed})


def test_a_command_of_an_installed_package_is_a_program():
    system = piped("uvicorn --version")

    printed = system.read(system.initial("a"), lambda piped: piped.lines)

    assert printed[0].startswith("Running uvicorn")


FASTAPI = """
    import fastapi, httpx
    app, answers = fastapi.FastAPI(), []

    @app.get("/")
    async def home():
        return "hello"

    async def ask():
        async with httpx.AsyncClient(transport=httpx.ASGITransport(app)) as client:
            answers.append((await client.get("http://shop/")).json())
"""


def test_a_request_to_fastapi_changes_only_caches():
    write(FASTAPI, "shop.py")
    system = programs("uvicorn shop:app --http h11", events={"ask": lambda program: program.shop.ask()})

    answers = [system.read(after(system, "ask", name=name), lambda program: program.shop.answers) for name in "ab"]

    assert answers == [["hello"], ["hello"]]
    assert "fastapi" not in str(system.not_explored())


def test_a_program_that_uses_click_does_not_have_the_command_that_tests_it_in_its_state():
    write("import click, time; click.command()(lambda: time.sleep(1000))()")
    runner = programs("main.py", names="a").runner

    with click.Context(click.Group("raftframe")):
        runner.begin("a")

    assert click.Command in runner.kinds
    assert click.Group not in runner.kinds


def test_a_main_thread_does_not_inherit_the_contexts_of_click():
    system = ObjectSystem(["a"], lambda *_: [click.get_current_context(silent=True) is None], interleave="lines")

    with click.Context(click.Command("check")):
        assert list(system.initial("a")) == [True]


def test_a_class_that_running_objects_lacks_gets_an_error_with_those_that_it_has():
    write("import time\nclass Server:\n    def run(self): time.sleep(1000)\nServer().run()")
    system = programs("main.py", names="a")

    with pytest.raises(KeyError, match=r"TCPServer: .* own classes, now \W+Server"):
        system.read(system.initial("a"), lambda program: running_objects(program)["TCPServer"])


STORE = """
    import enum, dataclasses, collections, functools, typing
    class Role(enum.Enum):
        OFF, ON = 0, 1
    class Mode(enum.Enum):
        FAST = 1
        def size(self):
            return len(LOG)
    @dataclasses.dataclass
    class Entry:
        term: int = 0
    @dataclasses.dataclass(frozen=True)
    class Vote:
        term: int
    class Counter:
        count = 0
        __new__ = __init__ = __repr__ = __eq__ = __setattr__ = None  # the generated methods have these names too
    Pair = collections.namedtuple("Pair", "left right")
    Log = typing.List[Entry]
    LOG, MISSING, role, mode = [Entry(1), Vote(1), Pair(1, 2)], object(), Role.OFF, Mode.FAST
    def count():
        Counter.count = (Counter.count + 1) % 3
    def flip():
        global role
        role = Role(1 - role.value)
"""


def stores(**named):
    write(STORE, "own_store.py")
    write("import own_store" + WAIT)
    events = {"count": lambda main: main.own_store.count(), "flip": lambda main: main.own_store.flip()}
    return programs(events=events, unbounded=events, **named)


# --- the process ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("command", ["python3 -u app/__main__.py", "app", "python -m app", "-m app.__main__"])
def test_a_program_runs_as_main_with_its_arguments_and_environment(command):
    write("import os, sys\nseen = __name__, sys.argv[1:], os.environ['WHO']" + WAIT, "app/__main__.py")

    assert programs(f"WHO={{0}} {command} --id '{{0}} 1'").initial("b").seen == ("__main__", ["--id", "b 1"], "b")


def test_a_package_has_relative_and_circular_imports():
    write("from . import one", "app/__init__.py")
    write("import app.two\nX = 1", "app/one.py")
    write("from . import one\nY = 2", "app/two.py")
    write("from .two import Y" + WAIT, "app/serve.py")

    state = programs("-m app.serve").initial("a")

    assert (state.Y, state.app.one.X) == (2, 1)


def test_a_program_leaves_the_real_process_alone():
    write("", "own_helper.py")
    write(
        "import logging, os, sys, own_helper\nsys.path.append('x'); sys.argv.clear(); os.environ['NEW'] = '1'\n"
        "logging.basicConfig(level=1, filename='log'); logging.disable(5); sys.stdout = None; os.chdir('/')" + WAIT
    )

    def process():
        logs = logging.root.level, logging.root.handlers[:], logging.root.manager.disable
        return sys.path[:], sys.argv[:], dict(os.environ), logs, sys.stdout, sys.modules["__main__"], Path.cwd()

    before = process()
    programs().initial("a")

    assert process() == before
    assert "own_helper" not in sys.modules
    assert not Path("log").exists()


def test_a_program_sees_no_settings_of_another_process():
    write("""
        import builtins, threading, warnings
        def look():
            return hasattr(builtins, "CFG"), threading.current_thread().name, warnings.filters[0][0]
        first = look()
        builtins.CFG, threading.current_thread().name = 1, "own"
        warnings.simplefilter("error")
        input()
    """)

    with closing(programs().live()) as live:
        state = live.begin(0)["b"]

        assert (state.first, state.look()) == ((False, "MainThread", "ignore"), (True, "own", "error"))


SETTINGS = """
    import csv, gc, logging, sys, threading, urllib.request, warnings
    def look():
        limits = sys.getrecursionlimit(), sys.get_int_max_str_digits(), csv.field_size_limit()
        hooks = logging.getLogRecordFactory(), sys.unraisablehook, warnings.showwarning, threading.excepthook
        own = *limits, urllib.request._opener is None, *("change" in repr(hook) for hook in hooks)
        return own, (gc.get_threshold(), sys.getswitchinterval())
    first = look()
    def change():
        sys.setrecursionlimit(5555), sys.set_int_max_str_digits(5555), csv.field_size_limit(5555)
        sys.unraisablehook = warnings.showwarning = threading.excepthook = lambda *given: None
        logging.setLogRecordFactory(lambda *given: None), urllib.request.install_opener("own")
        gc.set_threshold(5), sys.setswitchinterval(5)
"""


def test_settings_of_the_interpreter_last_until_a_restart_and_stay_in_their_node():
    write(dedent(SETTINGS) + WAIT)
    exec(dedent(SETTINGS), real := {})
    system = programs(events={"change": lambda main: main.change()})

    changed, _ = after(system, "change").look()

    assert changed == (5555, 5555, 5555, False, True, True, True, True)
    assert after(system, "change", "restart").first[0] == after(system, name="b").look()[0] == real["first"][0]
    assert real["look"]() == real["first"]


def test_a_low_recursion_limit_is_reported():
    write("import sys\nsys.setrecursionlimit(20)" + WAIT)

    report = check(programs(names="a", events={"look": lambda _main: None}), bounds=Bounds({"look": 1}))

    assert report.verdict == "unknown" and "recursion limit below" in report.not_explored


def test_a_missing_variable_names_the_wait_before_its_assignment():
    write("import time\ntime.sleep(2)\nserver = 1" + WAIT)

    with pytest.raises(AttributeError, match=r"waits at main\.py:2.*time\.sleep"):
        _ = after(programs()).server
    with pytest.raises(AttributeError, match=r"it has none$"):
        _ = after(programs()).other


def test_a_restart_imports_afresh_and_keeps_the_files():
    write("starts = []", "own_helper.py")
    write("from own_helper import starts\nstarts.append(1)\nopen('f', 'a').write('x')\nkept = open('f').read()" + WAIT)

    state = after(programs(), "restart", "restart")

    assert (state.starts, state.kept) == ([1], "xxx")


@pytest.mark.parametrize(
    ("command", "words"),
    [
        ("gone.py", "no script gone.py"),
        ("-m gone", "no module gone"),
        ("python", "names no program"),
        ("python -O main.py", "option -O"),
        ("main.py > log", "no shell"),
        ("main.rb", "not a Python script"),
        ("main.py --wrong", "code 2 when a started.*unrecognized arguments: --wrong"),
    ],
)
def test_a_wrong_command_is_a_usage_error(command, words):
    write("import argparse\nargparse.ArgumentParser().parse_args()")
    write("puts 1", "main.rb")

    with pytest.raises(UsageError, match=words):
        check(programs(command), bounds=Bounds())


@pytest.mark.parametrize(
    ("line", "words"),
    [("sys.exit('no disk')", "exited with code 1: no disk"), ("os._exit(3)", "code 3"), ("1 / 0", "ZeroDivisionError")],
)
def test_a_later_failure_is_a_violation(line, words):
    write(f"import os, sys, time\ntime.sleep(1)\n{line}")

    assert words in check(programs(names="a"), bounds=Bounds()).violations[0].reason


def test_a_failed_start_quotes_the_log_although_logs_are_muted():
    write("import logging\nlogging.error('no such id')\nexit(1)")

    with without_logs(), pytest.raises(UsageError, match="no such id"):
        check(programs(), bounds=Bounds())


def test_a_failed_start_names_the_real_file_that_the_program_missed():
    write("[node]", "node.ini")
    write("import configparser\nconfig = configparser.ConfigParser()\nconfig.read('node.ini')\nconfig['node']")

    with pytest.raises(UsageError, match=r"files=\['node.ini'\]"):
        check(programs(), bounds=Bounds())


def test_an_exit_waits_for_threads_runs_hooks_and_stops_daemons():
    write("""
        import atexit, threading, time
        log, file = [], open("f", "a")
        kept = open("f").read()
        def work(seconds):
            try:
                time.sleep(seconds)
            finally:
                log.append(seconds)
        atexit.register(log.append, "hook")
        file.write("unflushed")
        threading.Thread(target=work, args=[1]).start()
        threading.Thread(target=work, args=[2], daemon=True).start()
    """)
    system = programs()

    assert after(system, "timer").log == [1, "hook"]
    assert system.step("a", after(system, "timer"), Local("timer")) is None
    assert after(system, "timer", "restart").kept == ""  # as in CPython, since the daemon keeps the file alive


def test_a_pass_warns_of_a_program_that_ends_at_once():
    write("def main(): pass")

    report = check(programs(), bounds=Bounds())
    assert report.verdict == "unknown" and "main.py exited with code 0" in report.not_explored


# --- states and properties --------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("ignore", "count"), [([], 6), (["Counter.count"], 2), (["own_store.role"], 3)])
def test_states_merge_although_each_replay_defines_new_classes(ignore, count):
    system = stores(ignore=ignore)

    assert (
        check(system, bounds=Bounds({"preemptions": 0}), test_every_step=True, limits=Limits(states=100)).verdict
        == "pass"
    )
    assert len(system.states("a")) == count


def test_a_step_without_an_effect_keeps_the_state_after_a_seed():
    write("input()")
    system, seed = programs(events={"idle": lambda _main: None}), f"{SEED_PREFIX}2"

    assert after(system, seed, "idle") is after(system, seed)


def test_a_fresh_process_agrees_with_the_search(monkeypatch):
    monkeypatch.delenv("RAFTFRAME_SECOND_PROCESS")

    write("""
        import asyncio
        async def main():
            loop = asyncio.get_running_loop()
            while True:
                await asyncio.sleep(1)
        asyncio.run(main())
    """)

    assert check(programs(names="a"), bounds=Bounds()).verdict == "pass"


def test_a_fresh_process_can_watch_a_polling_thread(monkeypatch):
    monkeypatch.delenv("RAFTFRAME_SECOND_PROCESS")

    write("""
        import queue, resource
        jobs = queue.Queue()
        while jobs.empty():
            pass
    """)

    assert check(programs(names="a"), bounds=Bounds()).verdict == "pass"


@pytest.mark.parametrize("is_live", [False, True])
def test_properties_see_one_class_for_all_nodes_and_their_own_import(is_live, monkeypatch):
    system = stores()
    real = import_for_test("own_store", monkeypatch)

    with closing(system.live()) as live:
        states = live.begin(0) if is_live else {name: system.initial(name) for name in "ab"}
        counted = (
            live.step(0, "b", states["b"], Local("count"), "").state if is_live else after(system, "count", name="b")
        )
        one, other = states["a"].own_store, counted.own_store

        assert one.LOG == other.LOG == real.LOG
        assert isinstance(one.LOG[0], real.Entry)
        assert isinstance(one.LOG[0], other.Entry)
        assert one.mode is other.mode is real.Mode.FAST
        assert system.read(counted, lambda main: main.own_store.role is real.Role.OFF)
        assert (one.Counter.count, other.Counter.count, real.Counter.count) == (0, 1, 0)


def test_equal_objects_of_two_programs_are_equal_commands_for_an_adapter():
    system = stores()

    inside = system.read(after(system), lambda main: pack([*main.own_store.LOG, main.own_store.mode]))
    outside = pack(system.read(after(system, name="b"), lambda main: [*main.own_store.LOG, main.own_store.mode]))

    assert inside == outside
    assert inside[0] != outside[1]


def test_objects_of_libraries_and_the_environment_are_not_shown():
    write("import os\nfrom sys import path as folders\nenv, own = os.environ, 1" + WAIT)

    assert vars(after(programs())) == {"own": 1}


def test_a_trace_shows_the_variables_that_change():
    system = stores()

    before, later = (system.read(state, describe) for state in (after(system), after(system, "count", "flip")))

    assert sorted(differences(before, later)) == [
        ("own_store.Counter.count", "0", "1"),
        ("own_store.role", "OFF", "ON"),
    ]


@pytest.mark.parametrize(
    "text",
    [
        "def main():\n data = [1]\n input()\nmain()",
        "def main():\n data = [1]\n signal.signal(signal.SIGTERM, print)\n signal.pause()\nmain()",
        "def main():\n data = [1]\n threading.Thread(target=input).start()\nmain()",
        "async def main():\n data = [1]\n await asyncio.Future()\nasyncio.run(main())",
        "async def main():\n data = [1]\nl = asyncio.new_event_loop()\nl.run_until_complete(main())\nl.run_forever()",
    ],
)
def test_the_locals_of_main_are_variables(text):
    write(f"import asyncio, signal, threading\n{text}")

    assert after(programs(events={"add": lambda main: main.data.append(2)}), "add").data == [1, 2]


def test_handlers_run_in_the_loop_of_the_program():
    write("""
        import asyncio
        done = []
        async def work():
            await asyncio.sleep(1)
            done.append(asyncio.get_running_loop() is loop)
        loop = asyncio.SelectorEventLoop()
        loop.run_forever()
    """)
    system = programs(
        events={"direct": lambda main: main.work(), "task": lambda main: asyncio.create_task(main.work())}
    )

    assert system.pending_timers(after(system, "direct", "task")) == ("sleep in work",) * 2
    assert after(system, "direct", "task", "timer").done == [True, True]


def test_a_timer_is_no_reading_of_the_clock():
    write("import asyncio\nloop = asyncio.new_event_loop()\nloop.call_later(1, print)\nloop.run_forever()")

    assert "reads the clock" not in check(programs(names="a"), bounds=Bounds()).not_explored


def test_finished_runs_leave_no_classes_behind():
    def count_after(runs):
        for _ in range(runs):
            live.begin(0)
        for clear_cache in typing._cleanups:
            clear_cache()
        gc.collect()
        return sum(kind.__module__ == "own_store" for kind in object.__subclasses__())

    with closing(stores().live()) as live:
        assert count_after(2) >= count_after(10)


def test_an_imported_method_runs_as_the_programs_own(monkeypatch):
    write(
        """
        import sys
        NAME = sys.argv[-1]
        class Server:
            def greet(self):
                self.__class__.seen = NAME
            def last(self):
                return self.__class__.seen
    """,
        "own_server.py",
    )
    write("from own_server import Server\nserver = Server()" + WAIT)
    events = {"greet": import_for_test("own_server", monkeypatch).Server.greet}

    system = ObjectSystem(["a", "b"], lambda name, node: node.run_program(["main.py", name]).server, events=events)

    assert [after(system, "greet", name=name).last() for name in "ab"] == ["a", "b"]


# --- the network ------------------------------------------------------------------------------------------------------

COUNTER = """
    import socket, sys, threading, time
    total, replies, lock = 0, [], threading.Lock()
    def serve(connection):
        global total
        seen = total
        with lock:
            total = {} + 1
            connection.sendall(b"%d" % total)
    if sys.argv[1] == "a":
        time.sleep(1)
        server = socket.create_server(("localhost", 7001))
        connection = server.accept()[0]
        threading.Thread(target=serve, args=[connection]).start()
        serve(connection)
        sys.exit()
    try:
        replies.append(socket.create_connection(("localhost", 7001)).makefile("rb").read())
    except OSError:
        pass
"""


@pytest.mark.parametrize(("value", "verdict"), [("seen", "fail"), ("total", "pass")])
def test_a_race_is_found_in_a_server_that_binds_localhost_late(value, verdict):
    def replies_differ(nodes):
        return nodes["b"].replies != [b"11"]

    write(COUNTER.format(value))

    assert check(programs(), properties=[replies_differ], network="tcp", bounds=Bounds()).verdict == verdict


@pytest.mark.parametrize("call", ["socket.create_connection(PEER)", "asyncio.run(asyncio.open_connection(*PEER))"])
def test_a_program_may_call_its_peer_before_it_binds(call):
    write(f"""
        import asyncio, socket, sys
        PEER, is_refused = ("localhost", 7000 + (sys.argv[1] == "a")), False
        try:
            {call}
        except ConnectionRefusedError:
            is_refused = True
        socket.create_server(("localhost", 7000 + (sys.argv[1] == "b"))).accept()
    """)
    system = programs(interleave="none")

    started = system.step("a", after(system), Local("start"))
    refusal = system.step("b", after(system, "start", name="b"), Deliver("a", started.sends[0].message)).sends[0]

    assert system.step("a", started.state, Deliver("b", refusal.message)).state.is_refused


def test_a_message_that_waits_for_the_start_is_the_same_in_each_replay():
    write("import socket\nsocket.create_connection(('b', 7001))")
    system = programs()

    first, second = (system.step("a", after(system), Local(f"{SEED_PREFIX}2")) for _ in range(2))

    assert first.state is second.state


def test_flask_in_debug_mode_serves_without_its_reloader():
    write("import flask\nflask.Flask(__name__).run(port=7001, debug=True)")
    system = programs(names="a")

    step = system.step("a", after(system), Deliver("a", Segment("connect", 0, True, port=7001)))

    assert step[0].sends[0].message.kind == "accept"


# --- standard streams -------------------------------------------------------------------------------------------------

IN_LOOP = "async def main():\n loop = asyncio.get_running_loop()\n {}\nasyncio.run(main())"
READERS = [
    "for line in sys.stdin: say(line)",
    "for line in fileinput.input(): say(line)",
    "for line in open(0): say(line)",
    "for line in sys.stdin.buffer: sys.stdout.buffer.write(line); sys.stdout.flush()",
    "for line in io.TextIOWrapper(sys.stdin.buffer, 'utf-8'): say(line)",
    "for line in sys.stdin: threading.Thread(target=say, args=[line]).start()",
    "while True: print(input())",
    "while True: os.write(1, os.read(0, 3))",
    "while True: say(sys.stdin.read(1))",
    "while True:\n if select.select([sys.stdin], [], [], 0)[0]: say(sys.stdin.buffer.raw.readline().decode())",
    "s = selectors.DefaultSelector(); s.register(sys.stdin, 1)\nwhile s.select(): say(os.read(0, 99).decode())",
    IN_LOOP.format("for line in sys.stdin: say(line)"),
    IN_LOOP.format("while True: say(await asyncio.to_thread(sys.stdin.readline))"),
    IN_LOOP.format("loop.add_reader(sys.stdin, lambda: say(os.read(0, 99).decode())); await asyncio.Future()"),
    IN_LOOP.format(
        "reader = asyncio.StreamReader()\n"
        " await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)\n"
        " pipe = await loop.connect_write_pipe(asyncio.streams.FlowControlMixin, sys.stdout)\n"
        " writer = asyncio.StreamWriter(*pipe, None, loop)\n"
        " async for line in reader: writer.write(line); await writer.drain()"
    ),
]


@pytest.mark.parametrize("text", READERS)
def test_a_program_echoes_its_input(text):
    say = "def say(text): print(text, end='', flush=True)"
    write(f"import asyncio, fileinput, io, os, select, selectors, sys, threading\n{say}\n{text}")

    system = piped()

    assert after(system, "feed", "feed").lines == ["é1", "two"] * 2
    assert after(system, "feed", "restart") is after(system, "restart") or "TextIOWrapper" in text


@pytest.mark.parametrize(
    "read",
    [
        "open(0).readline()",
        "open(0).read(1)",
        "open(0, 'rb').readline()",
        "open(0, 'rb').readline(2)",
        "open(0, 'rb').read(2)",
        "open(0, 'rb').read1(2)",
        "open(0, 'rb', 0).readline()",
        "open(0, 'rb', 0).read(2)",
    ],
)
def test_stdin_reads_ahead_like_a_real_pipe(read):
    line = f"[{read}, bool(select.select([0], [], [], 0)[0])]"
    write(f"import select\nprint(ascii({line}), flush=True){WAIT}")
    reader, writer = os.pipe()
    os.write(writer, "é1\ntwo\n".encode())
    names = {"select": select, "open": lambda *given: open(*given, closefd=False)}  # noqa: SIM115  # the pipe is closed below

    real = eval(line.replace("(0", f"({reader}").replace("[0], [], []", f"[{reader}], [], []"), names)
    os.close(reader)
    os.close(writer)

    assert after(piped(), "feed").lines == [ascii(real)]


@pytest.mark.parametrize(("command", "lines"), [("main.py", []), ("python -u main.py", ["ready"])])
def test_output_arrives_only_when_it_is_flushed(command, lines):
    write("print('ready')" + WAIT)

    assert after(piped(command)).lines == lines


@pytest.mark.parametrize("mute", [nullcontext, without_logs])
def test_logging_has_the_same_effects_in_every_command(mute):
    write("""
        import logging, os, sys
        logging.basicConfig(level="INFO", handlers=[logging.FileHandler("log"), logging.StreamHandler(sys.stdout)])
        logging.info(input())
        stored = os.path.getsize("log")
    """)

    with mute():
        state = after(piped(), "feed")

        assert (state.lines, state.program.stored) == (["INFO:root:é1"], 0)


def test_a_program_cannot_catch_the_error_of_on_stdout():
    write("import time\ntime.sleep(1)\ntry: print('text', flush=True)\nexcept BaseException: pass")

    report = check(ObjectSystem(["a"], lambda _name, node: node.run_program("main.py", on_stdout=int)), bounds=Bounds())

    assert "invalid literal" in report.violations[0].reason


# --- nodes that are objects -------------------------------------------------------------------------------------------

LOCK = asyncio.Lock()


class Printer:
    def __init__(self, name, _node):
        self.name, self.seen = name, name
        sys.stdout = io.StringIO(name)

    def look(self):
        self.seen = sys.stdout.getvalue()


def test_an_object_keeps_the_standard_stream_that_it_assigns():
    def sees_its_own(nodes):
        return all(node.seen == name for name, node in nodes.items())

    system, real = ObjectSystem(["a", "b"], Printer, events={"look": Printer.look}), sys.stdout

    assert check(system, properties=[sees_its_own], bounds=Bounds({"look": 2, "restarts": 1})).verdict == "pass"
    assert check(system, properties=[sees_its_own], strategy=Unbounded(runs=2)).verdict == "pass"
    assert sys.stdout is real


def test_each_node_has_its_own_global_asyncio_lock():
    async def work(_object):
        async with LOCK:
            await asyncio.sleep(1)

    system = ObjectSystem(["a", "b"], lambda _name, _node: None, events={"work": work})

    assert check(system, bounds=Bounds({"work": 3})).verdict == "pass"


def test_runpy_in_a_thread_is_refused_with_the_way_out():
    def make(_name, _node):
        threading.Thread(target=runpy.run_path, args=["main.py", {}, "__main__"]).start()

    with pytest.raises(UsageError, match=r"run_program\('main.py'\)"):
        check(ObjectSystem(["a"], make, files={"main.py": WAIT}), bounds=Bounds())
