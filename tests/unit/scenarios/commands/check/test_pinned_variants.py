"""`--setting`, `--servers` and their headers keep what sampled runs would draw."""

from __future__ import annotations

import json
import pickle
import runpy
import sys
from pathlib import Path

import pytest

from checker.errors import UsageError
from examples import small_raft
from scenarios.commands.explore import explore_file
from scenarios.editor.completion import SystemWords, completions
from scenarios.editor.document import ScenarioDocument
from scenarios.editor.worker import run_text
from scenarios.runner.setting_up import named_settings
from scenarios.runner.user_code import load_system

RAFT = """
from checker import RaftAdapter
from examples.small_raft import Server, cluster, server

class Forgetful(Server):
    def on_request_vote(self, sender, index, log_term):
        self.tell(sender, "vote_reply", grant=True)

raft = RaftAdapter(
    lambda names, votes, checks: cluster(names, Server if votes == "once" or checks else Forgetful),
    server=server,
    settings={"votes": ["once", "for  all, $ever"], "checks": [True, False]},
)
"""
SYSTEM = "--system", "pinned_raft.py:raft"
CHECK = "check", *SYSTEM, "--workers", "1", "--servers", "3"
HEADER = "scenario: a case\nsystem: pinned_raft.py:raft\n"


@pytest.fixture(autouse=True)
def _raft(call):
    Path("pinned_raft.py").write_text(RAFT, encoding="utf-8")
    Path("case.scenario").write_text(f"{HEADER}settings: checks=false, votes=once\n\nelect s1\n", encoding="utf-8")


@pytest.mark.parametrize(
    ("flags", "sizes", "drawn"),
    [(("--setting", "votes=once"), [3], ["checks"]), (("--servers", "4"), [4], ["checks", "votes"])],
)
def test_check_draws_only_what_no_flag_names(call, flags, sizes, drawn):
    sampling = json.loads(call(*CHECK, "--runs", "3", "--json", *flags)[1])["sampling"]

    assert (sampling["sizes"], sorted(sampling["settings"])) == (sizes, drawn)


def test_the_files_of_check_have_the_kept_settings_and_the_drawn_ones(call):
    words = "--setting", "checks=false", "--runs", "200", "--write", "found.scenario", "--trace", "found.json"
    assert call(*CHECK, *words)[0] == 1

    assert 'settings: checks=false, votes="for  all, \\$ever"\n' in Path("found.scenario").read_text(encoding="utf-8")
    for command, file in (("run", "found.scenario"), ("replay", "found.scenario"), ("replay", "found.json")):
        assert call(command, file)[0] == 1
        assert call(command, file, "--setting", "votes=once")[0] != 1


def test_the_written_test_has_the_size_and_the_settings_of_the_flags(call, monkeypatch):
    call(*CHECK, "--servers", "4", "--setting", "checks=false", "--runs", "200", "--write", "test_found.py")
    monkeypatch.setattr(sys, "path", [str(Path.cwd()), *sys.path])

    (test,) = (value for name, value in runpy.run_path("test_found.py").items() if name.startswith("test_"))

    assert ".with_servers(4).with_settings({'checks': False})" in Path("test_found.py").read_text(encoding="utf-8")
    with pytest.raises(AssertionError, match=test.__name__.removeprefix("test_")):
        test()


def test_a_failing_explore_writes_the_settings_of_the_flag(call):
    block = 'explore\n  vary deliver, timeout s1 s2\n  limit timeouts 2\n  on violation write "found"\n'
    Path("search.scenario").write_text(f"{HEADER}settings: checks=false\n\n{block}", encoding="utf-8")

    code, out, errors = call("run", "search.scenario", "--setting", "votes=for  all, $ever")

    assert (code, "--setting 'votes=for  all, $ever'" in out) == (1, True), out + errors
    assert call("run", "found")[0] == 1


def test_the_explorer_takes_the_settings_of_the_flag():
    explorer = explore_file("case.scenario", None, settings=(("checks", "true"),))

    session = explorer.tree.position(explorer.tree.place_of(None)).session

    assert session.setup.system.arguments.chosen_settings == {"checks": True, "votes": "once"}


@pytest.mark.parametrize(
    ("words", "error"),
    [
        (("check", *SYSTEM, "--setting", "vote=once"), "did you mean 'votes'"),
        (("check", "--setting", "votes=once"), "the built-in Raft has --option"),
        (("run", "case.scenario", "--setting", "checks=flase"), "did you mean 'false'"),
        (("run", ".", "--setting", "check=false"), "did you mean 'checks'"),
        (("run", "case.scenario", "--setting", "checks"), "is not NAME=VALUE"),
        (("replay", "plain.scenario", "--setting", "checks=false"), "this file takes `options:`"),
        (("explore", "--setting", "checks=false"), "--setting needs a system of your own"),
        (("explore", *SYSTEM, "--setting", "check=false"), "did you mean 'checks'"),
    ],
)
def test_a_wrong_setting_of_the_flag_is_an_error(call, words, error):
    Path("plain.scenario").write_text("scenario: a case\n\nelect s1\n", encoding="utf-8")

    code, _out, errors = call(*words)

    assert (code, error in errors) == (2, True), errors


def test_a_seed_is_found_without_going_through_all_seeds():
    class Seeded:
        settings = {"seed": range(1 << 60)}  # noqa: RUF012 - nothing changes it

        def with_settings(self, values): ...

    assert named_settings(Seeded(), [("seed", str(1 << 59))]) == {"seed": 1 << 59}
    with pytest.raises(UsageError, match="write a number from 0 to"):
        named_settings(Seeded(), [("seed", "-1")])


def test_fmt_tidies_the_header_and_keeps_its_strings(call):
    Path("case.scenario").write_text(
        f'{HEADER}settings:checks = false ,votes="a ,b = c"\n\nelect s1\n', encoding="utf-8"
    )

    call("fmt", "case.scenario")

    assert 'settings: checks=false, votes="a ,b = c"\n' in Path("case.scenario").read_text(encoding="utf-8")


def test_completion_has_the_settings_that_a_run_has_shown():
    text = Path("case.scenario").read_text(encoding="utf-8")
    seen = SystemWords(**run_text("case.scenario", {"case.scenario": text})["words"])

    _start, found = completions(ScenarioDocument(Path("case.scenario"), text), 3, len("settings: ") + 1, seen)

    assert {one.word for one in found} == {"votes", "checks"}


def test_a_named_size_of_three_stays_also_in_another_process():
    pinned = load_system("examples.small_raft:raft", 3)

    assert small_raft.raft.sizes
    assert pinned.sizes == pinned.with_settings({}).sizes == pickle.loads(pickle.dumps(pinned)).sizes == ()


@pytest.mark.parametrize(
    ("flags", "sizes"),
    [((), [2, 3, 4, 5]), (("--servers", "3"), [3]), (("--invariant", "own.py:anything"), [3, 4, 5])],
)
def test_the_built_in_raft_draws_its_size_unless_it_is_named(call, flags, sizes):
    Path("own.py").write_text("def anything(servers):\n    return True\n", encoding="utf-8")

    code, out, _errors = call("check", "--runs", "150", "--workers", "1", "--json", *flags)

    assert (code, json.loads(out)["sampling"]["sizes"]) == (0, sizes)


@pytest.mark.parametrize(("flags", "spares"), [((), 0), (("--option", "membership=on"), 2)])
def test_the_files_of_the_built_in_raft_have_the_size_of_the_failure(call, flags, spares):
    text = f"def last_is_empty(states):\n    return not states.get('s{4 + spares}')\n"
    Path("few.py").write_text(text, encoding="utf-8")
    files = "--write", "found.scenario", "--trace", "found.json"

    code, out, errors = call("check", "--runs", "200", "--invariant", "few.py:last_is_empty", *flags, *files)

    servers = len(json.loads(Path("found.json").read_text(encoding="utf-8"))["actors"]) - spares
    assert (code, servers > 3) == (1, True), errors
    assert f"this run of last_is_empty has {servers} servers" in out
    assert f"servers: {servers}\n" in Path("found.scenario").read_text(encoding="utf-8")
    for words in (("run", "found.scenario"), ("replay", "found.json")):
        code, out, _errors = call(*words)
        assert (code, "last_is_empty" in out) == (1, True)
