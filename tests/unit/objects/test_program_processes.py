"""A program has the settings, the main thread and the machine of a process of its own."""

import os
import platform
import sqlite3
import subprocess
import sys
import time
from contextlib import closing

import pytest

from checker import UsageError, check

from .test_programs import WAIT, after, programs, write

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
    lines = check(programs(command, names="a")).not_explored.splitlines()
    return {line.split()[0] for line in lines if words in line}


def test_variables_without_their_effect_are_reported():
    write(WAIT)

    names = warned_names("PYTHONWARNINGS=error LC_ALL=xx PYTHONOPTIMIZE=0 PORT=1 python -u main.py", "os.environ")

    assert names == {"PYTHONWARNINGS", "LC_ALL"}


def test_changes_to_the_shared_standard_library_are_reported():
    write(f"""import builtins, codecs, http.client, json as j, mimetypes, os, sqlite3, sys, queue
from locale import setlocale as pick
def shared():
    codecs.register(print); pick(0, ""); j.JSONEncoder.default = str; http.client.responses[1] = ""
    mimetypes.types_map.update(a="b"); builtins.open = None
def private(queue):
    os.environ["A"] = sys.argv[0] = j.dumps(1); sys.path.append("a"); sqlite3.register_adapter(list, str)
    queue.append(1); builtins.OWN = 1{WAIT}""")

    assert warned_names("main.py", "standard library") == {
        *("codecs.register", "locale.setlocale", "json.JSONEncoder.default"),
        *("http.client.responses", "mimetypes.types_map.update", "builtins.open"),
    }
