"""No code decides by reading a sentence for people, and no renderer rewords one.

Sentences get reworded, and they contain the user's own names. Pass a field, an enum or an exception class instead. Only
the packages `stored` read sentences, namely those that a release has stored.

These tests know a sentence by the name of its variable, so they do not replace a review.
"""

import ast
import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
SENTENCES = {"reason", "problem", "title", "fault_model", "not_explored", "not_compared", "gap", "caveat"}
SENTENCE_EXPRESSIONS = ("str(error)", "diagnostic.message", "missed.name")
RENDERERS = ("checker/views/", "checker/search/wording.py")
STRING_SEARCHES = {"startswith", "endswith", "partition", "rpartition", "removeprefix", "removesuffix", "replace"}
PATTERN_SEARCHES = {"search", "match", "fullmatch", "sub"}
EXCEPTIONS = {
    "these escape or bundle markup": ("views/embedding.py", "views/mermaid.py", "views/html.py"),
    "it decodes bytes": ("views/page_data.py",),
    "a signature is made of the user's own sentence": ("model/sentences.py",),
    "these read the errors of SQLite and of Go's compiler": ("world/write_faults.py", "raft/lab.py"),
    "it is a seeded bug": ("mutants/own_fields.py",),
}


def is_sentence(node):
    source = ast.unparse(node)
    return not SENTENCES.isdisjoint(re.findall(r"\w+", source)) or any(one in source for one in SENTENCE_EXPRESSIONS)


def is_wording(node):
    """Check whether *node* has a constant's name, or a literal with two letters in a row."""
    return any(
        (isinstance(part, ast.Name) and part.id.isupper())
        or (isinstance(part, ast.Constant) and re.search(r"(?<!\\)[A-Za-z]{2}", str(part.value)))
        for part in ast.walk(node)
    )


def reads_sentence(node, is_renderer):
    if isinstance(node, ast.Compare) and isinstance(node.ops[0], ast.In | ast.NotIn):
        is_literal = isinstance(node.left, ast.Constant) and isinstance(node.left.value, str)
        if not (is_literal or isinstance(node.left, ast.Name)) or not is_wording(node.left):
            return False
        return is_sentence(node.comparators[0]) or (is_renderer and is_literal and " " in node.left.value)
    if not (isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.args):
        return False
    owner, method = node.func.value, node.func.attr
    if isinstance(owner, ast.Name) and method in (*PATTERN_SEARCHES, "findall"):
        is_pattern = owner.id == "re" or owner.id.isupper()
        return is_pattern and (is_sentence(node.args[-1]) or (is_renderer and method in PATTERN_SEARCHES))
    is_search = method in STRING_SEARCHES and is_wording(node.args[0])
    return is_search and (is_sentence(owner) or (is_renderer and method == "replace"))


def lines_that_read(source, is_renderer):
    return [node.lineno for node in ast.walk(ast.parse(source)) if reads_sentence(node, is_renderer)]


@pytest.mark.parametrize(
    ("source", "is_renderer", "is_found"),
    [
        ('"in a restart" in problem', False, True),
        ("violation.reason.startswith(PREFIX)", False, True),
        ('re.search("raised", str(error))', False, True),
        ('re.sub("^duplicate", "", text)', True, True),
        ('re.sub("^duplicate", "", text)', False, False),
        ('reason.partition("\\n")', False, False),
    ],
)
def test_the_rule_finds_a_search_for_words(source, is_renderer, is_found):
    assert bool(lines_that_read(source, is_renderer)) == is_found


def test_no_code_reads_or_rewords_a_sentence():
    exempt = tuple(name for names in EXCEPTIONS.values() for name in names)
    names = [
        file.relative_to(ROOT).as_posix() for top in ("checker", "scenarios") for file in (ROOT / top).rglob("*.py")
    ]

    found = [
        f"{name}:{line}"
        for name in names
        if "/stored/" not in name and not name.endswith(exempt)
        for line in lines_that_read((ROOT / name).read_text(encoding="utf-8"), name.startswith(RENDERERS))
    ]

    assert names
    assert found == []
