"""A parser from the cache on disk equals a new one, and a file that cannot be trusted is never loaded."""

import pickle

import lark
import pytest

from checker.model.support.disk_cache import FOLDER, write_cached
from scenarios.language import parsing
from scenarios.language.diagnostics import render_all
from scenarios.language.loader import load
from tests.unit.scenarios.language.support import CORPUS, loaded

GRAMMAR = 'start: "a"+\n'
WRONG_LINES = "elect\nexpect s1 is\ndeliver s1 -> -> s2\nexpect s1.term ~ 2\nclient c1 credit 10 too s1\n"


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.setenv(FOLDER, str(tmp_path / "cache"))
    return tmp_path / "cache"


@pytest.fixture
def loads(monkeypatch):
    calls, real = [], lark.Lark.load
    monkeypatch.setattr(lark.Lark, "load", lambda file: calls.append(file) or real(file))
    return calls


def parse(grammar=GRAMMAR, text="aa"):
    return parsing._load_or_build(grammar, ["start"]).parse(text)


def read_files():
    for cached in (parsing._parser, parsing._parsed, parsing._keywords):
        cached.cache_clear()
    return [repr(load(path).instances) for path in CORPUS], render_all(loaded(WRONG_LINES).diagnostics)


def test_a_loaded_parser_reads_and_refuses_what_a_new_one_does(loads):
    built = read_files()
    assert not loads

    assert read_files() == built
    assert loads


def flip_a_bit(path):
    content = path.read_bytes()
    path.write_bytes(content[:-2] + bytes([content[-2] ^ 1]) + content[-1:])


@pytest.mark.parametrize(
    "spoil",
    [
        flip_a_bit,
        lambda path: path.write_bytes(b""),
        lambda path: path.chmod(0o666),
        lambda path: path.parent.chmod(0o777),
    ],
    ids=["corrupt", "empty", "shared file", "shared folder"],
)
def test_a_file_that_cannot_be_trusted_is_not_loaded(spoil, folder, loads):
    expected = parse()
    spoil(*folder.iterdir())

    assert (parse(), loads) == (expected, [])


def test_another_grammar_or_version_has_its_own_file(folder, loads, monkeypatch):
    parse()

    parse('start: "b"\n', "b")
    monkeypatch.setattr(lark, "__version__", "99")
    parse()

    assert (len([*folder.iterdir()]), loads) == (3, [])


def test_an_intact_file_that_lark_rejects_is_replaced(folder):
    expected = parse()
    (path,) = folder.iterdir()
    write_cached([folder], path.name, pickle.dumps({}))

    assert parse() == expected


def test_parsing_needs_no_cache(folder):
    folder.write_text("a file in the place of the folder")

    assert parse() == parse()
