"""Completion, help and highlighting come from the tables of the language."""

from __future__ import annotations

import json
import re
import tomllib
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from pygments.lexers.special import TextLexer
from pygments.token import Keyword

import raftframe_entry
from scenarios.dialects import standard_vocabulary
from scenarios.editor.completion import SystemWords, completions
from scenarios.editor.document import ScenarioDocument
from scenarios.editor.lexer import ScenarioLexer
from scenarios.editor.navigation import definition, hover
from scenarios.editor.state_fields import fields_of_state
from scenarios.editor.syntax import textmate_grammar, tokens_of_line
from scenarios.editor.worker import run_text
from tests.example_counts import examples

ROOT = Path(__file__).parents[4]
HEAD = "scenario: a\nservers: 2\nparam: N = 1, 2\n"
VERBS = standard_vocabulary().verbs


def at_cursor(text: str, folder: Path = Path()) -> tuple[ScenarioDocument, int, int]:
    """Return the document, the line and the column of the `‸` in *text*."""
    before = f"{HEAD}{text}".partition("‸")[0].split("\n")
    return ScenarioDocument(folder / "a.scenario", HEAD + text.replace("‸", "")), len(before), len(before[-1]) + 1


@pytest.mark.parametrize(
    ("text", "offered", "not_offered"),
    [
        ("‸", "tags: param: timeout", "servers: network:"),
        ("modes: sim, ‸", "udp", "s1"),
        ("state_map: ‸", "counts_stale_votes", "s1"),
        ("\nsettle\nde‸", "deliver delay try", "tags: vary"),
        ("\nexplore\n  ‸", "vary sometimes", "crash"),
        ("\nexplore\n  vary ‸", "deliver timeout", "depth"),
        ("\nexplore\n  limit ‸", "depth timeouts", "s1"),
        ("\nrepeat 2\n  try ‸", "crash", "vary"),
        ("\ncrash ‸", "s1 s2 leader all losing", "s3 RequestVote"),
        ("\ntry drop Req‸", "RequestVote s1 nth", "quiet"),
        ("\nexpect ‸", "s1 quiet election_safety because", "n C"),
        ("\nexpect s1.te‸", "term log", "s1"),
        ("\nexpect s1 is not ‸", "leader crashed", "s1"),
        ("\nlet old = 1\nstep $‸\nlet new = 2", "$N $old $quorum", "$new"),
        ("\ndefine lead\n  elect\ncall ‸", "lead", "s1"),
        ("\nsettle # cr‸", "", "crash s1"),
        ('\nnote "a ‸', "", "s1"),
    ],
)
def test_completion_fits_the_place(text: str, offered: str, not_offered: str) -> None:
    words = {one.word for one in completions(*at_cursor(text), SystemWords())[1]}

    assert set(offered.split()) <= words
    assert not set(not_offered.split()) & words


def test_each_verb_is_completed_explained_and_highlighted() -> None:
    offered = {
        one.word for text in ("\n‸", "\nexplore\n  ‸") for one in completions(*at_cursor(text), SystemWords())[1]
    }
    rules = [(re.compile(rule["match"]), rule["captures"]) for rule in textmate_grammar()["patterns"]]

    for name, verb in VERBS.items():
        found = hover(*at_cursor(f"\n‸{name} x"))
        scopes = next(captures for pattern, captures in rules if pattern.match(f"{name} x"))
        assert name in offered
        assert found is not None and verb.help in found[1]
        assert next(ScenarioLexer().get_tokens(f"{name} x")) == (Keyword, name)
        assert scopes["3"] == {"name": "keyword.control.scenario"}


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("se‸ed: 1", "the seed of the scheduler"),
        ("\nexpect qu‸iet", "no message can be delivered"),
        ("\nexpect s1.l‸og == []", "the terms of the log entries"),
        ("\nstep $‸N", "param: N = 1, 2"),
        ("\nsettle # cr‸ash", None),
        ("\ncrash s‸1", None),
    ],
)
def test_hover_explains_other_words(text: str, said: str | None) -> None:
    found = hover(*at_cursor(text))

    assert found is None if said is None else found is not None and said in found[1]


@pytest.mark.parametrize(
    ("text", "place"),
    [
        ("\nstep $‸N", ("a.scenario", 3, 8)),
        ("\nlet x = 1\nlet x = 2\nstep $x‸", ("a.scenario", 6, 5)),
        ("\ncall fin‸e\ndefine fine\n  settle", ("a.scenario", 6, 8)),
        ("\nhold any as late\nrelease l‸ate", ("a.scenario", 5, 13)),
        ("invariant: own.py:ho‸lds", ("own.py", 2, 5)),
        ("app: ow‸n:Shop", ("own.py", 3, 7)),
        ("app: missing:Sh‸op", None),
    ],
)
def test_definitions_are_found(tmp_path: Path, text: str, place: tuple[str, int, int] | None) -> None:
    (tmp_path / "own.py").write_text("raise SystemExit\ndef holds(states): ...\nclass Shop: ...\n", encoding="utf-8")

    span = definition(*at_cursor(text, tmp_path))

    assert (span and (Path(span.path).name, span.line, span.column)) == place


def test_a_mistake_in_a_used_file_stands_at_the_line_that_leads_there(tmp_path: Path) -> None:
    (tmp_path / "b.scenario").write_text("scenario: b\n\ndefine go\n  jump s1\n", encoding="utf-8")
    document = ScenarioDocument(tmp_path / "a.scenario", 'scenario: a\n\nuse "b.scenario"\ncall go\n')

    (problem,) = document.problems()

    assert (problem.span.line, problem.text.startswith("b.scenario:4: unknown verb")) == (4, True)


def test_names_in_the_header_are_looked_up_in_the_project_without_an_import(tmp_path: Path) -> None:
    (tmp_path / "pyproject.toml").touch()
    (tmp_path / "own.py").write_text("raise SystemExit\ndef holds(states): ...\n", encoding="utf-8")
    file = tmp_path / "scenarios" / "a.scenario"

    right, wrong = (
        ScenarioDocument(file, f"scenario: a\ninvariant: own:{name}\nformat: 3\n\nsettle\n")
        for name in ("holds", "hold")
    )

    assert (right.problems(), [problem.span.line for problem in wrong.problems()]) == ([], [2])


def test_a_line_is_split_into_its_kinds() -> None:
    line = '  try delay AppendEntries s1 -> $to by 5ms "a # b" leader.term # why'

    assert [(line[start:end].strip(), kind) for start, end, kind in tokens_of_line(line)] == [
        *[("try", "keyword"), ("delay", "verb"), ("AppendEntries", "type"), ("s1", "server"), ("->", "operator")],
        *[("$to", "variable"), ("by", "keyword"), ("5ms", "number"), ('"a # b"', "string"), ("leader", "server")],
        *[(".term", "field"), ("# why", "comment")],
    ]


PIECES = st.sampled_from(
    [*VERBS, "try", "s1", "a:b", "$", "$N", ".", '"', "#", "|", "is", "😀", "\0", " ", " ", "\n", "\n  "]
)


@settings(max_examples=examples(500), derandomize=True, deadline=None)
@given(st.lists(PIECES, max_size=8).map("".join), st.lists(PIECES, max_size=4).map("".join))
def test_any_half_typed_text_gets_answers_at_its_place(before: str, after: str) -> None:
    document, line, column = at_cursor(f"{before}‸{after}")

    start, _ = completions(document, line, column, SystemWords())
    explained, defined = hover(document, line, column), definition(document, line, column)

    assert 1 <= start <= column
    assert explained is None or explained[0].line == line
    assert defined is None or defined.line >= 1
    assert all(1 <= problem.span.line <= len(document.lines) for problem in document.problems())
    assert "".join(text for _, _, text in ScenarioLexer().get_tokens_unprocessed(document.text)) == document.text


def test_pygments_finds_the_lexer_unless_a_project_hides_our_package(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert raftframe_entry.ScenarioLexer is ScenarioLexer
    (tmp_path / "scenarios").mkdir()
    (tmp_path / "scenarios" / "__init__.py").touch()
    monkeypatch.syspath_prepend(tmp_path)

    assert raftframe_entry.ScenarioLexer is TextLexer


def test_the_settings_of_the_editors_agree() -> None:
    helix = tomllib.loads((ROOT / "editors/helix/languages.toml").read_text(encoding="utf-8"))
    vscode = json.loads((ROOT / "editors/vscode/package.json").read_text(encoding="utf-8"))
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]

    assert (
        helix["language"][0]["scope"]
        == vscode["contributes"]["grammars"][0]["scopeName"]
        == textmate_grammar()["scopeName"]
    )
    assert helix["language-server"]["raftframe"]["command"] in project["scripts"]


@pytest.mark.parametrize(
    ("state", "initial"),
    [
        ("", '{"free": 3, "sold": 0, 7: 1}'),
        ("", "dict(free=3, sold=0)"),
        ("@dataclass\nclass Base:\n  sold: int = 0\n@dataclass\nclass Stock(Base):\n  free: int = 0", "Stock()"),
        ("class Stock(NamedTuple):\n  free: int\n  sold: int", "Stock(3, 0)"),
        ("@dataclass(slots=True)\nclass Stock:\n  free: int\n  sold: int", "Stock(3, 0)"),
        ("class Stock:\n  def __init__(self): self.free, self.sold, self._own = 3, 0, 0", "Stock()"),
    ],
)
def test_completion_knows_the_fields_of_the_application(state: str, initial: str, tmp_path: Path) -> None:
    """The source shows the same fields as a run."""
    imports = "from dataclasses import dataclass\nfrom typing import NamedTuple"
    source, names = f"{imports}\n{state}\nclass Shop:\n  def initial_state(self): return {initial}\n", {}
    (tmp_path / "shop.py").write_text(source)
    exec(compile(source, "shop.py", "exec", dont_inherit=True), names)

    def offered(path: str) -> set[str]:
        cursor = at_cursor(f"app: shop.py:Shop\n\nexpect {path}‸", tmp_path)
        return {one.word for one in completions(*cursor, SystemWords())[1]}

    assert offered("s1.state.") == {*fields_of_state(names["Shop"]().initial_state())} == {"free", "sold"}
    assert (offered("s1.state.free."), offered("s1.") & {"state", "balance"}) == ({"length"}, {"state"})


def test_a_run_shows_fields_of_the_application_that_its_source_hides(tmp_path: Path) -> None:
    methods = "initial_state = lambda self: dict.fromkeys(['free'], 3)\n  problem_with = apply = print"
    (tmp_path / "hidden_shop.py").write_text(f"class Shop:\n  {methods}\n")
    path = (tmp_path / "a.scenario").as_posix()

    result = run_text(path, {path: "scenario: a\napp: hidden_shop.py:Shop\n\ntimeout s1\n"})

    assert result["words"]["state_fields"] == ["free"]
