"""State in files and databases."""

import configparser
import csv
import fcntl
import glob
import gzip
import json
import logging
import logging.handlers
import mmap
import os
import pickle
import shelve
import shutil
import sqlite3
import tempfile
import zipfile
from contextlib import closing, suppress
from pathlib import Path


def _read(name="log"):
    return Path(name).read_bytes() if Path(name).exists() else None


def _segments(count):
    os.makedirs("wal/old", exist_ok=True)
    return lambda: Path(f"wal/{len(os.listdir('wal'))}.seg").write_text("x"), count


def listed_by_listdir():
    return _segments(lambda: tuple(sorted(os.listdir("wal"))))


def listed_by_scandir():
    return _segments(lambda: sum(entry.stat().st_size for entry in os.scandir("wal") if entry.is_file()))


def listed_by_walk():
    return _segments(lambda: tuple(sorted((top, len(files)) for top, _, files in os.walk("."))))


def listed_by_fwalk():
    return _segments(lambda: sum(len(files) for _, _, files, _ in os.fwalk("wal")))


def listed_by_glob():
    return _segments(lambda: tuple(sorted(glob.glob("**/*.seg", recursive=True))))


def listed_by_a_path():
    return _segments(lambda: (len(list(Path("wal").iterdir())), len(list(Path().resolve().rglob("*.seg")))))


def found_by_access():
    return _segments(lambda: (os.access("wal/1.seg", os.R_OK), os.path.isfile("wal/../wal/2.seg")))


def write_that_is_not_flushed():
    file = open("log", "a")
    return lambda: file.write("x"), _read


def write_that_is_flushed():
    file = open("log", "ab")
    return lambda: (file.write(b"x"), file.flush()), _read


def write_that_fills_the_buffer():
    file = open("log", "ab", buffering=4)
    return lambda: file.write(b"abc"), lambda: len(_read()) >= 3


def lines_that_flush():
    file = open("log", "a", buffering=1)
    return lambda: print("x", file=file), _read


def file_that_is_never_closed():
    return lambda: open("log", "a").write("x"), _read


def file_that_is_dropped_later():
    files = [open("log", "a")]

    def count():
        files[0] = open("log", "a")
        return _read()

    return lambda: files[0].write("x"), count


def file_that_is_removed_while_open():
    file = open("log", "w+b", buffering=0)
    os.remove("log")
    return lambda: file.write(b"x"), lambda: (os.fstat(file.fileno()).st_size, _read())


def write_in_the_middle():
    with suppress(FileExistsError), open("log", "x", encoding="utf-8") as file:
        file.write("ä\n123")

    def add():
        with open("log", "r+b") as file:
            file.seek(-2, os.SEEK_END)
            file.write(b"!")
            file.truncate()

    return add, _read


def descriptors():
    number = os.open("log", os.O_RDWR | os.O_CREAT | os.O_APPEND)
    return lambda: (os.write(number, b"x"), os.fsync(number)), lambda: os.pread(number, 9, 0)


def lock_file():
    def add():
        with open("lock", "a") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            file.write("x")

    return add, lambda: _read("lock")


def errors_of_the_system():
    def count():
        errors = []
        for call in (os.mkdir, os.rmdir, os.remove, os.listdir, open, lambda name: os.rename(name, "other/x")):
            try:
                call("thing")
            except OSError as error:
                errors.append(type(error).__name__)
        return tuple(errors[:4])

    return lambda: Path("thing").touch(), count


def replaced_by_a_temporary_file():
    def add():
        with tempfile.NamedTemporaryFile(dir=".", delete=False) as file:
            file.write((_read() or b"") + b"x")
        os.replace(file.name, "log")

    return add, lambda: (_read(), tuple(os.listdir()))


def temporary_file_without_a_name():
    file = tempfile.TemporaryFile(dir=".")
    return lambda: file.write(b"x"), lambda: (file.tell(), tuple(os.listdir()))


def temporary_file_that_is_kept():
    files = []
    return lambda: files.append(tempfile.NamedTemporaryFile(dir=".")), lambda: files.clear() or len(os.listdir())


def generator_that_cleans_up():
    def hold_lock():
        Path("lock").touch()
        try:
            yield
        finally:
            Path("lock").unlink(missing_ok=True)

    holders = [hold_lock()]
    next(holders[0])
    return holders.clear, lambda: _read("lock")


def spooled_file():
    file = tempfile.SpooledTemporaryFile(max_size=1, dir=".")
    return lambda: file.write(b"x"), file.tell


def temporary_folder():
    def add():
        with tempfile.TemporaryDirectory(dir=".") as folder:
            Path(folder, "part").write_bytes((_read() or b"") + b"x")
            shutil.copy2(Path(folder, "part"), "log")

    return add, lambda: (_read(), tuple(os.listdir()))


def folder_that_is_copied_and_removed():
    Path("data/inner").mkdir(parents=True, exist_ok=True)

    def add():
        Path("data/inner", str(len(os.listdir("data/inner")))).touch()
        shutil.copytree("data", "new")
        shutil.rmtree("data")
        shutil.move("new", "data")

    return add, lambda: (tuple(os.listdir()), len(os.listdir("data/inner")))


def hard_link():
    Path("log").touch()
    with suppress(FileExistsError):
        os.link("log", "twin")
    return lambda: os.truncate("log", len(_read()) + 1), lambda: (_read("twin"), os.path.samefile("log", "twin"))


def current_folder():
    return lambda: (os.makedirs("in", exist_ok=True), os.chdir("in")), lambda: Path.cwd().name == "in"


def mapped_file():
    if _read() is None:
        Path("log").write_bytes(b"\0\0")
    with open("log", "r+b") as file:
        data = mmap.mmap(file.fileno(), 0)
    return lambda: data.write(b"x"), _read


def json_file():
    return lambda: Path("log").write_text(json.dumps([json.loads(_read() or "0")])), _read


def pickles_in_a_row():
    def add():
        with open("log", "ab") as file:
            pickle.dump({"n": file.tell()}, file)

    def count():
        with suppress(FileNotFoundError, EOFError), open("log", "rb") as file:
            return pickle.load(file)["n"], pickle.load(file)["n"]

    return add, count


def csv_file():
    def add():
        with open("log", "a", newline="") as file:
            csv.writer(file).writerow(["a\nb", 1])

    return add, _read


def configuration_file():
    parser = configparser.ConfigParser()
    parser.read("log")

    def add():
        parser[f"part{len(parser)}"] = {}
        with open("log", "w") as file:
            parser.write(file)

    return add, lambda: len(parser)


def compressed_file():
    def add():
        with gzip.open("log", "at") as file:
            file.write("x")

    return add, lambda: gzip.decompress(_read() or b"")


def archive():
    def add():
        with zipfile.ZipFile("log", "a") as file:
            file.writestr(str(len(file.namelist())), "x")

    return add, lambda: _read() and len(zipfile.ZipFile("log").namelist())


def shelf():
    def change(amount):
        with shelve.open("shelf") as values:
            values["n"] = values.get("n", 0) + amount
            return values["n"]

    return lambda: change(1), lambda: change(0)


def log_file():
    logger = logging.getLogger("idiom.file")
    logger.addHandler(logging.FileHandler("log"))
    return lambda: logger.error("x"), _read


def rotating_log_file():
    logger = logging.getLogger("idiom.rotating")
    logger.addHandler(logging.handlers.RotatingFileHandler("log", maxBytes=3, backupCount=3))
    return lambda: logger.error("x"), lambda: tuple(sorted(os.listdir()))


def _connect(name="db", **named):
    connection = sqlite3.connect(name, timeout=0, **named)
    connection.execute("CREATE TABLE IF NOT EXISTS log (n INTEGER PRIMARY KEY, at DEFAULT CURRENT_TIMESTAMP)")
    return connection


def _insert(connection):
    return connection.execute("INSERT INTO log DEFAULT VALUES")


def _rows(connection):
    return connection.execute("SELECT count(*) FROM log").fetchone()[0]


def database_in_memory():
    connection = _connect(":memory:")
    return lambda: _insert(connection), lambda: _rows(connection)


def rows_that_are_committed():
    connection = _connect()
    return lambda: (_insert(connection), connection.commit()), lambda: _rows(connection)


def rows_that_are_not_committed():
    connection = _connect()
    return lambda: _insert(connection), lambda: _rows(connection)


def rows_that_commit_themselves():
    connection = _connect(isolation_level=None)
    connection.execute("PRAGMA journal_mode = WAL")
    return lambda: _insert(connection), lambda: _rows(connection)


def transaction_that_fails():
    connection = _connect()

    def add():
        with suppress(sqlite3.IntegrityError), connection:
            _insert(connection)
            connection.execute("INSERT INTO log (n) VALUES (9)")

    return add, lambda: _rows(connection)


def script_with_an_open_transaction():
    connection = _connect()
    script = "INSERT INTO log DEFAULT VALUES; BEGIN; INSERT INTO log (at) VALUES ('a;b');"
    return lambda: connection.executescript(script), lambda: (_rows(connection), connection.in_transaction)


def connection_for_each_call():
    def add():
        with closing(_connect()) as connection, connection:
            _insert(connection)

    def count():
        with closing(_connect()) as connection:
            return _rows(connection)

    return add, count


def reader_beside_a_writer():
    writer, reader = _connect(), _connect()
    return lambda: writer.commit() if writer.in_transaction else _insert(writer), lambda: _rows(reader)


def two_writers():
    one, other = _connect(), _connect()

    def count():
        try:
            with other:
                return _insert(other).lastrowid
        except sqlite3.OperationalError as error:
            return str(error)

    return lambda: one.commit() if one.in_transaction else _insert(one), count


def cursor_that_is_kept():
    connection = _connect(":memory:")
    connection.row_factory = sqlite3.Row
    cursor = connection.cursor()
    cursor.execute("SELECT column1 AS n FROM (VALUES (1), (2), (3), (4), (5))")
    return cursor.fetchone, lambda: next(cursor)["n"]


def database_that_is_removed():
    def count():
        with closing(_connect()) as connection, connection:
            _insert(connection)
            return _rows(connection)

    return lambda: Path("db").unlink(missing_ok=True), count
