"""Messages use the terms of the Raft paper, Jepsen and pytest. Flags, identifiers and paths keep their names."""

import ast
import re

import pytest

from scenarios.raft.builtin.reference import TABLES

from .repository import ROOT, files, modules, shown, tree
from .terms import STANDARD_TERMS

TERMS = STANDARD_TERMS | {
    r"storms?": "fault phase",
    r"spoke": "sent a message",
    r"stands|stood": "campaigns, or is",
    r"drawn": "sampled",
    r"pictures?": "trace",
    r"deeper runs": "longer runs",
    r"_ instances?|one instance": "scenario",
    r"(entry|entries|lines?) behind|behind (index|a snapshot)": "after",
    r"under way|on (its|their) way": "in flight",
    r"for ever": "forever",
    r"again and again": "repeatedly",
    r"in one go": "atomically",
    r"anew": "again",
    r"carried out": "run",
}
PRIVATE = re.compile(rf"(?<![\w/=.-])(?:{'|'.join(TERMS)})(?![\w/=-])")
QUOTED_NAME = re.compile(r"`[^`]*`|(['\"])\w+\1")
SDK_STRING = re.compile(r'//.*|/\*(?s:.*?)\*/|"((?:[^"\\\n]|\\.)*)"')
FIXED = {
    "declared habit _",  # a key of `not_exercised` in the JSON of `check`
    "declared habit ",  # reports replace it
    "cannot pickle _ instances",  # CPython's own error
    "Service::start waits for ever; no message arrives meanwhile, so let a task wait",  # signatures have a panic's text
}


def private_words(text):
    """Return the private words in *text*. A text of one word is an identifier."""
    return [found[0] for found in PRIVATE.finditer(QUOTED_NAME.sub("name", text).lower())] if " " in text else []


def strings_in(node):
    """Yield the string literals below *node*, except docstrings, with `_` for each value of an f-string."""
    match node:
        case ast.Expr(ast.Constant()):
            pass
        case ast.Constant(str(text)):
            yield text
        case ast.JoinedStr(parts):
            yield "".join(part.value if isinstance(part, ast.Constant) else "_" for part in parts)
            for part in parts:
                if isinstance(part, ast.FormattedValue):
                    yield from strings_in(part.value)
        case _:
            for child in ast.iter_child_nodes(node):
                yield from strings_in(child)


def python_messages():
    trees = {name: tree(path) for name, path in modules().items()}
    return [(name, text) for name, module in trees.items() for text in strings_in(module)]


def sdk_messages():
    return _matches(SDK_STRING, r"sdk/(?!.*(_test\.|/tests?/)).*\.(go|rs|java)")


def scenario_titles():
    return _matches(re.compile(r"(?m)^scenario: (.*)"), r"scenarios/.*\.scenario")


def help_tables():
    return [(f"help {topic}", line) for topic, (_, lines) in TABLES.items() for line in lines()]


def _matches(pattern, names):
    paths = [name for name in map(shown, files()) if re.fullmatch(names, name)]
    return [(path, text) for path in paths for text in pattern.findall((ROOT / path).read_text(encoding="utf-8"))]


def test_messages_are_checked_and_names_are_not():
    source = '"A habit."\nf"{name} spoke, {count} instances"\nprint("drawn", "habits=[] or order=drawn, `storm`")'

    assert [*map(private_words, strings_in(ast.parse(source)))] == [["spoke", "_ instances"], [], []]


@pytest.mark.parametrize("collect", [python_messages, sdk_messages, scenario_titles, help_tables])
def test_messages_use_standard_terms(collect):
    messages = [(place, text) for place, text in collect() if text not in FIXED]

    wrong = [f"{place}: {words} in {text!r}" for place, text in messages if (words := private_words(text))]

    assert len(messages) > 100
    assert not wrong, "\n".join(["TERMS has the replacements", *wrong])
