"""All of EDN is read, and values are equal as in EDN."""

from __future__ import annotations

import json
from decimal import Decimal
from fractions import Fraction

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from checker.errors import UsageError
from checker.linearizability.edn import from_json, read_value, to_python, to_text
from tests.example_counts import examples

ATOMS = st.sampled_from(["nil", "true", ":a", ":a/b", "a", "+", "1.5", "2M", "1/3", "##Inf", "\\c", '"a\\"\\\\"'])
FORMS = {"[{}]": (0, 3), "({})": (0, 3), "#{{{}}}": (0, 3), "{{{}}}": (2, 2), "#my/tag {}": (1, 1)}


@st.composite
def texts(draw: st.DrawFn, depth: int = 3) -> str:
    form = draw(st.sampled_from(["", *FORMS])) if depth else ""
    if not form:
        return draw(ATOMS | st.integers().map(str))
    return form.format(" ".join(draw(texts(depth - 1)) for _ in range(draw(st.integers(*FORMS[form])))))


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("[nil true false]", (None, True, False)),
        ("(0 -0 +7 12N 0x1F)", (0, 0, 7, 12, 31)),
        ("[1.5 -2e3 1. 1.10M 1/3 ##-Inf]", (1.5, -2000.0, 1.0, Decimal("1.10"), Fraction(1, 3), float("-inf"))),
        (r'"a\tb\"\u00e9\ud83d\ude00;"', 'a\tb"é😀;'),
        ('"two\nlines"', "two\nlines"),
        (r"[\a \newline \u0041 \( \,]", ("a", "\n", "A", "(", ",")),
        ("[:a :a.b/c :1 - a#b a:b / <=>]", ("a", "a.b/c", "1", "-", "a#b", "a:b", "/", "<=>")),
        ("{:b 1, {:a 1} #{2}}", {"b": 1, (("a", 1),): frozenset({2})}),
        ("[1 #_ 2 #_ #_ [3] 4 5 #_6]", (1, 5)),
        ("[1 ; 2 ]\n 3]", (1, 3)),
        ('#inst "1985-04-12"', "1985-04-12"),
        (
            '#object[java.lang.Object 0x5f0a "java.lang.Object@5f0a"]',
            ("java.lang.Object", 0x5F0A, "java.lang.Object@5f0a"),
        ),
        ("#:db{:id 1 :_/x 2 :a/b 3}", {"db/id": 1, "x": 2, "a/b": 3}),
        ('[^{:a 1} [2] #"a\\d"]', ((2,), "a\\d")),
    ],
)
def test_values_are_read(text: str, value: object) -> None:
    assert to_python(read_value(text)) == value


def test_values_are_equal_as_in_edn() -> None:
    different = ["1", "1.0", "1M", "true", '"1"', "\\1", ":a", "a", '"a"', "[]", "{}", "#{}", "nil", "false", "0"]
    different += ["{:a 1}", "[[:a 1]]", "#{[:a 1]}", "#a 1", "#b 1"]
    equal = [("[1 2]", "(1 2)"), ("#{1 2}", "#{2 1}"), ("{1 2 3 4}", "{3 4, 1 2}"), ("1", "1N"), ("##NaN", "##NaN")]

    assert len({read_value(text) for text in different}) == len(different)
    assert all(read_value(one) == read_value(other) for one, other in equal)


@pytest.mark.parametrize(
    "text",
    ["", "1 2", "[1", "[1}", "{:a}", "{:a 1 :a 2}", '"a', r'"\q"', "007", "1.2.3", "1/0", ":", "#", "[#_]", r"\ab"],
)
def test_mistakes_are_refused(text: str) -> None:
    with pytest.raises(UsageError):
        read_value(text)


@settings(max_examples=examples(400), derandomize=True, deadline=None)
@given(texts())
def test_a_printed_value_is_read_as_the_same(text: str) -> None:
    value = read_value(text)

    assert read_value(to_text(value)) == value


@settings(max_examples=examples(200), derandomize=True, deadline=None)
@given(
    st.recursive(
        st.booleans() | st.integers() | st.floats(-1e9, 1e9) | st.text('a"\\\n\x00é😀'), st.lists, max_leaves=6
    )
)
def test_arrays_of_json_are_vectors(value: object) -> None:
    assert read_value(json.dumps(value)) == from_json(value)
