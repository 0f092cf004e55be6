"""A program has the settings, the main thread and the machine of a process of its own."""

import os
import platform
import sqlite3
import subprocess
import sys
import time
from contextlib import closing

import pytest

from checker import Bounds, Deliver, ObjectSystem, Unbounded, UsageError, check
from checker.model.describing.description import describe
from checker.model.forward import FORWARD
from checker.objects.world.guard import RefusedCallError

from .launching import WAIT, after, programs, write

START = """
import atexit, os, signal, sys, threading, time
seen = []
def see(function, *given):
    try: seen.append(repr(function(*given)))
    except Exception as error: seen.append(type(error).__name__)
def in_thread(*call):
    thread = threading.Thread(target=see, args=call); thread.start(); thread.join()
atexit.register(lambda: print(*seen))
"""
PROGRAMS = {
    "sqlite3": """import sqlite3
def read():
    db = sqlite3.connect(":memory:", detect_types=2)
    try: return db.execute('select ? as "a [own]"', [[1]]).fetchone()
    finally: db.close()
see(read); sqlite3.register_adapter(list, str); see(read); sqlite3.register_converter("own", len); see(read)""",
    "start method": "import multiprocessing as m\nsee(m.set_start_method, 'spawn'); see(m.set_start_method, 'spawn')",
    "level names": "import logging as l\nsee(l.getLevelName, 7); l.addLevelName(7, 'OWN'); see(l.getLevelName, 7)",
    "TMPDIR": "import tempfile\nos.makedirs('own', exist_ok=True); see(os.path.basename, tempfile.gettempdir())",
    "TZ": "see(time.ctime, 0); os.environ['TZ'] = 'JST-9'; time.tzset(); see(time.ctime, 0); see(str, time.tzname)",
    "signal": """in_thread(signal.signal, 15, print)
for given in (15, print), (9, print), (999, print), (15, None), (14, signal.SIG_IGN): see(signal.signal, *given)""",
    "signals of a loop": """import asyncio
async def add(*given): asyncio.get_running_loop().add_signal_handler(*given)
in_thread(asyncio.run, add(15, print))
for given in (15, print), (9, print), (999, print), (15, add): see(asyncio.run, add(*given))""",
    "after main": """from concurrent.futures import ThreadPoolExecutor
pool, main = ThreadPoolExecutor(1), threading.main_thread()
def look(): see(main.is_alive); see(lambda: pool.submit(int).result())
look(); threading.Thread(target=lambda: (main.join(), look())).start()""",
    "pkgutil": "import pkgutil, plugs\nsee(list, [m.name for m in pkgutil.walk_packages(plugs.__path__, 'plugs.')])",
}


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("RAFTFRAME_SECOND_PROCESS", "off")


def real_settings():
    return time.ctime(0), time.tzname, dict(sqlite3.converters), platform.node()


@pytest.mark.parametrize("name", PROGRAMS)
def test_each_process_sees_what_it_sees_in_python(name):
    write(START + PROGRAMS[name])
    for file in ("plugs/__init__.py", "plugs/inner/__init__.py", "plugs/inner/put.py"):
        write("", file)
    before, system = real_settings(), programs("TZ=EST5 TMPDIR=own main.py", interleave="none")

    found = {" ".join(state.seen) for state in (after(system), after(system, name="b"), after(system, "restart"))}

    env = {**os.environ, "TZ": "EST5", "TMPDIR": "own"}
    assert found == {subprocess.check_output([sys.executable, "-S", "main.py"], env=env, text=True).strip()}
    assert real_settings() == before


def test_live_nodes_keep_their_own_settings_between_steps():
    write(f"""import sqlite3, sys, time
sqlite3.register_converter("own", lambda: sys.argv[1] + name)
name = sys.argv[1]
def look(): return sqlite3.converters["OWN"](), time.strftime("%Z"){WAIT}""")

    with closing(programs("TZ=ZZ{0}5 main.py {0}").live()) as live:
        assert [state.look() for state in live.begin(0).values()] == [("aa", "ZZa"), ("bb", "ZZb")]


def test_each_node_is_a_machine_of_its_own(monkeypatch):
    monkeypatch.setenv("HOSTNAME", "real")
    write(f"""import os, platform, uuid
names, address = [platform.node(), os.uname().nodename, os.getenv("HOSTNAME")], uuid.getnode(){WAIT}""")
    system = programs()

    assert after(system, name="b").names == ["b"] * 3
    assert after(system, "restart").address == after(system).address != after(system, name="b").address


def test_pythonoptimize_is_refused():
    write(WAIT)

    with pytest.raises(UsageError, match="PYTHONOPTIMIZE"):
        after(programs("PYTHONOPTIMIZE=1 main.py"))


def warned_names(command, words):
    lines = check(programs(command, names="a"), bounds=Bounds()).not_explored.splitlines()
    return {line.split()[0] for line in lines if words in line}


def test_variables_without_their_effect_are_reported():
    write(WAIT)

    names = warned_names("PYTHONWARNINGS=error LC_ALL=xx PYTHONOPTIMIZE=0 PORT=1 python -u main.py", "os.environ")

    assert names == {"PYTHONWARNINGS", "LC_ALL"}


@pytest.mark.parametrize(("setting", "verdict"), [("PYTHONWARNINGS=error", "unknown"), ("LANG=en_US.UTF-8", "pass")])
def test_a_variable_without_its_effect_rules_out_a_pass(setting, verdict):
    write(WAIT)
    system = programs(f"{setting} main.py", names="a", events={"look": lambda _main: None})

    assert check(system, bounds=Bounds({"look": 1})).verdict == verdict


CHANGES = {
    "json.JSONEncoder.default = str": "json.JSONEncoder.default is str",
    "setattr(json.JSONEncoder, 'item_separator', ';')": "json.dumps([1, 2]) == '[1;2]'",
    "del json.loads": "not hasattr(json, 'loads')",
    "setattr(logging, 'own'.upper(), 5)": "hasattr(logging, 'OWN')",
    "logging.Formatter.converter = time.gmtime": "logging.Formatter.converter is time.gmtime",
    "builtins.abs = lambda x, real=abs: real(x) + 1": "abs(0) == 1",
    "texts = http.client.responses; texts[1] = ''": "1 in http.client.responses",
    "urllib.parse.uses_netloc.append('own')": "urllib.parse.uses_netloc.count('own') == 1",
    "mimetypes.add_type('own/own', '.own')": "mimetypes.guess_type('a.own')[0] == 'own/own'",
    "locale.setlocale(locale.LC_TIME, 'C.UTF-8')": "locale.setlocale(locale.LC_TIME) == 'C.UTF-8'",
    "asyncio.set_event_loop_policy(Policy())": "type(asyncio.get_event_loop_policy()).__name__ == 'Policy'",
}
LIBRARY = "import asyncio, builtins, http.client, json, locale, logging, mimetypes, time, urllib.parse"


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
@pytest.mark.parametrize(("change", "condition"), CHANGES.items(), ids=range(len(CHANGES)))
def test_a_change_of_the_standard_library_reaches_no_other_process(change, condition):
    start = f"{LIBRARY}\nclass Policy(asyncio.DefaultEventLoopPolicy): pass\nhas = False"
    write(f"{start}\ndef change(): {change}\ndef look():\n    global has; has = {condition}{WAIT}")
    system = programs(events={"change": lambda s: s.change(), "look": lambda s: s.look()})

    assert after(system, "change", "look").has
    assert not after(system, "look", name="b").has
    assert not after(system, "change", "restart", "look").has
    assert not eval(condition, sys.modules.copy())
    assert "standard library" not in (system.not_explored() or "")


@pytest.mark.parametrize("search", [{"bounds": Bounds({"look": 1})}, {"strategy": Unbounded(runs=5, workers=1)}])
def test_a_node_that_lacks_the_patch_of_another_one_fails(search):
    patch = "if sys.argv[1] == 'a': json.JSONEncoder.default = lambda _, x: sorted(x)"
    write(f"import json, sys\n{patch}\ndef look(): json.dumps({{1}}){WAIT}")

    report = check(programs(events={"look": lambda s: s.look()}), **search)

    assert "not JSON serializable" in report.violations[0].reason


def test_only_unmodelled_changes_of_the_standard_library_are_reported():
    write(f"""import asyncio, builtins, codecs, collections.abc, decimal, json as j, logging, os, sqlite3, sys, queue
from csv import register_dialect as pick
def shared():
    codecs.register(print); pick("a"); asyncio.Task = None; decimal.DefaultContext.prec = 1; sys.meta_path.clear()
def private(queue):
    os.environ["A"] = sys.argv[0] = j.dumps(1); sys.path.append("a"); sqlite3.register_adapter(list, str)
    queue.append(1); builtins.OWN = 1; collections.abc.Mapping.register(int); logging.root.handlers.clear()
    env = os.environ; env["A"] = ""; setattr(queue, "a", 1); os.remove("a"); sys.modules["a"].b = 1{WAIT}""")

    assert warned_names("main.py", "standard library") == {
        *("codecs.register", "csv.register_dialect", "asyncio.Task"),
        *("decimal.DefaultContext.prec", "sys.meta_path.clear"),
    }


@pytest.mark.parametrize(("without", "verdict"), [([], "unknown"), (["private_state"], "pass")])
def test_an_unmodelled_change_of_the_standard_library_rules_out_a_pass(without, verdict):
    write(f"import codecs\ncodecs.register_error('own', print){WAIT}")
    system = programs(names="a", events={"look": lambda _main: None}, without=without)

    assert check(system, bounds=Bounds({"look": 1})).verdict == verdict


@pytest.fixture
def _gevent(tmp_path, monkeypatch):
    """Install a library that begins its patches as gevent does."""
    (tmp_path / "site-packages").mkdir()
    patch_all = "saved = {}\ndef patch_all():\n    if not saved: saved['all'] = 1; from gevent import events"
    for name, text in {"__init__": "", "events": "", "monkey": patch_all}.items():
        write(text, f"site-packages/gevent/{name}.py")
    write("from gevent import monkey\nmonkey.patch_all()", "site-packages/patching.py")
    monkeypatch.syspath_prepend(tmp_path / "site-packages")
    yield
    for name in ("gevent", "gevent.monkey", "gevent.events", "patching"):
        sys.modules.pop(name, None)


@pytest.mark.usefixtures("_gevent")
@pytest.mark.parametrize("patch", ["monkey.patch_all()", "import patching"])
def test_the_patches_of_gevent_are_refused_at_each_start(patch):
    write(f"from gevent import monkey\n{patch}{WAIT}")

    for _ in range(2):
        with pytest.raises(RefusedCallError, match="gevent"):
            after(programs())


@pytest.mark.usefixtures("_gevent")
def test_a_program_may_import_gevent():
    write(f"from gevent import monkey\nseen = monkey.saved{WAIT}")

    assert after(programs()).seen == {}


@pytest.fixture
def _registry(tmp_path, monkeypatch):
    """Install a library with global variables, without importing it."""
    (tmp_path / "site-packages").mkdir()
    for name in ("__init__", "inner"):
        write("NAMES = []", f"site-packages/registry/{name}.py")
    monkeypatch.syspath_prepend(tmp_path / "site-packages")
    yield
    for name in ("registry", "registry.inner"):
        sys.modules.pop(name, None)


@pytest.mark.usefixtures("_registry")
@pytest.mark.parametrize("module", ["registry", "registry.inner"])
def test_control_isolates_a_library_that_only_the_program_imports(module):
    write(f"import sys, {module} as library\nlibrary.NAMES.append(sys.argv[1])\nseen = library.NAMES[:]{WAIT}")
    system = programs(control=["registry"])

    states = after(system), after(system, name="b"), after(system, "restart")

    assert [state.seen for state in states] == [["a"], ["b"], ["a"]]


@pytest.mark.usefixtures("_registry")
@pytest.mark.parametrize(
    ("name", "sentence"),
    [
        ("main", "import it first, or leave it out"),
        ("zzqqxx", "No module named 'zzqqxx'; install it"),
        ("registry.outer", "No module named 'registry.outer'"),
        ("sqlite", "did you mean 'sqlite3'"),
        (".inner", "cannot be imported"),
    ],
)
def test_control_refuses_a_module_that_it_cannot_import(name, sentence, tmp_path, monkeypatch):
    write("raise SystemExit('it must not run outside of a node')")
    monkeypatch.syspath_prepend(tmp_path)

    with pytest.raises(UsageError, match=sentence):
        after(programs(control=[name]))


def test_a_trace_omits_the_insides_of_selectors_and_pools():
    write(f"""import concurrent.futures, selectors
selector, pool = selectors.SelectSelector(), concurrent.futures.ThreadPoolExecutor(){WAIT}""")
    system = programs()

    fields = system.read(after(system), lambda program: describe(program, opened=True).fields(200))

    assert fields["selector"] == "<SelectSelector>"
    assert fields["pool"] == "<ThreadPoolExecutor>"


def test_two_tests_of_pytest_can_share_the_system_of_a_program(tmp_path, monkeypatch):
    def handle(program, _sender, message):
        program.last = message

    (tmp_path / "sleeper.py").write_text("import time\ntime.sleep(1)\n")
    system = ObjectSystem(["a"], lambda _name, node: node.run_program(f"python {tmp_path}/sleeper.py"), handle)
    with FORWARD:  # The node stays alive, as after a scenario.
        first = system.step("a", system.initial("a"), Deliver("a", 1))

    monkeypatch.setenv("PYTEST_CURRENT_TEST", "another test")
    monkeypatch.setenv("PYTHONBREAKPOINT", "0")  # as during a search

    assert system.step("a", system.initial("a"), Deliver("a", 1)) == first
