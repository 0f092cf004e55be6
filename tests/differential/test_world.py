"""The same calls give the same results on the real machine and in a step."""

from __future__ import annotations

import random

import pytest

from .world.comparing import cases_in, compare, only_linux

pytestmark = only_linux

NAMES = ("a", "b", "d", "d/a", "d/e", "d/e/a")
FILE_CALLS = (
    *("os.mkdir({0})", "os.makedirs({0}, exist_ok=True)", "os.rmdir({0})", "os.remove({0})", "os.rename({0}, {1})"),
    *("os.link({0}, {1})", "sorted(os.listdir({0}))", "os.truncate({0}, {n})", "Path({0}).read_bytes()"),
    *("os.path.isfile({0}) and (os.stat({0}).st_nlink, os.stat({0}).st_size)", "os.path.samefile({0}, {1})"),
    *("os.path.isdir(os.path.dirname({0}) or '.') and Path({0}).write_text('text')", "shutil.rmtree({0}, True)"),
    *("files[{f}] = open({top}, {mode})",) * 3,
    *("files[{f}].write(b'{n}' * {n}), files[{f}].flush()", "files[{f}].seek({n})", "files[{f}].tell()"),
    *("os.pread(files[{f}].fileno(), 99, 0)", "files[{f}].truncate({n})", "files[{f}].close()"),
    *(
        "fcntl.flock(files[{f}], fcntl.LOCK_NB | fcntl.LOCK_SH)",
        "fcntl.flock(files[{f}], fcntl.LOCK_NB | fcntl.LOCK_EX)",
    ),
)
STATEMENTS = (
    *("BEGIN", "BEGIN IMMEDIATE", "BEGIN EXCLUSIVE", "COMMIT", "COMMIT", "ROLLBACK", "SELECT * FROM t"),
    *("INSERT INTO t VALUES ({n})", "INSERT INTO t VALUES ({n})", "DELETE FROM t WHERE x > {n}", "VACUUM"),
    *("PRAGMA journal_mode = WAL", "PRAGMA journal_mode = TRUNCATE", "PRAGMA wal_checkpoint(RESTART)"),
)
DATABASE_CALLS = (
    *(f'dbs[{{f}}].execute("{statement}").fetchall()' for statement in STATEMENTS),
    *("cursors[{f}] = dbs[{f}].execute('SELECT * FROM t')", "cursors[{f}] = None", "sorted(glob.glob('db*'))"),
    "cursors[{f}] = None; dbs[{f}] = connect('db')",
    "copy_of_files().execute('SELECT * FROM t').fetchall()",
)
DATABASES = """
connect = lambda name: sqlite3.connect(name, timeout=0, isolation_level=None)
def copy_of_files():
    folder = tempfile.mkdtemp(dir=".")
    for name in sorted(set(glob.glob("db*")) - {"db-shm"}):
        shutil.copy(name, folder)
    return connect(f"{folder}/db")
dbs, cursors = [connect("db") for _ in range(3)], {}
dbs[0].executescript("PRAGMA synchronous = OFF; CREATE TABLE t (x); INSERT INTO t VALUES (0), (0), (0)").close()
"""


@pytest.mark.parametrize("text", [*cases_in("files.txt"), *cases_in("databases.txt"), *cases_in("clocks.txt")])
def test_calls_give_what_they_give_on_the_real_machine(text, tmp_path):
    compare(text, tmp_path)


@pytest.mark.parametrize("text", [*cases_in("pipes.txt")])
def test_pipes_behave_as_on_the_real_machine(text, tmp_path):
    compare(text, tmp_path, interleave="locks")


def random_lines(calls, seed, count):
    draw = random.Random(seed)
    for _ in range(count):
        names = [repr(draw.choice(NAMES)) for _ in range(2)]
        mode = draw.choice(("rb", "wb", "ab", "xb", "rb+", "wb+", "ab+"))
        numbers = {"n": draw.randrange(6), "f": draw.randrange(3)}
        yield draw.choice(calls).format(*names, top=repr(draw.choice(NAMES[:3])), mode=repr(mode), **numbers)


@pytest.mark.parametrize("seed", range(4))
def test_random_calls_for_files_agree(seed, tmp_path):
    compare("\n".join(["files = {}", *random_lines(FILE_CALLS, seed, 300)]), tmp_path)


@pytest.mark.parametrize("seed", [0, 1, 2, 5])
def test_random_statements_of_three_connections_agree(seed, tmp_path):
    results = compare("\n".join([DATABASES, *random_lines(DATABASE_CALLS, seed, 120)]), tmp_path)

    assert any("SQLITE_BUSY" in result for result in results)
