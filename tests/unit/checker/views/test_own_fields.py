"""The page of an adapted Raft has the user's own fields. Other views, and passing runs, do not read them."""

import pickle

from checker.model.describing.description import Description
from checker.traces.trace import OwnFields
from checker.views import render_html, render_text
from checker.views.own_fields import field_texts, with_own_fields

from .adapted_election import election


def test_only_the_page_has_own_fields_and_their_changes():
    trace = election()

    page, changes = render_html(trace), [str(change) for change in with_own_fields(trace).steps[-1].changes]

    assert "self.votes: {s1} -> {s1, s2}" in changes and "role: candidate -> leader" in changes
    assert "self.votes" in page and "stamp: " in page and "<i>stamp" not in page
    assert "votes:" not in render_text(trace) and "stamp" not in render_text(trace)
    assert render_html(pickle.loads(pickle.dumps(trace))) == page


def test_own_fields_are_read_once_and_only_on_demand():
    calls = []
    read, skipped = (OwnFields(lambda: calls.append(1) or Description("a")) for _ in range(2))
    skipped.skip()

    texts = [one.description().text for one in (read, read, pickle.loads(pickle.dumps(skipped)))]

    assert (texts, calls) == (["a", "a", ""], [1])


def test_an_attribute_that_is_an_object_has_a_row_for_each_of_its_fields():
    node = Description("Node(term=1)", {".term": Description("1")})
    matches = Description("{s2: 0}", {"['s2']": Description("0")})

    rows = field_texts(Description("", {".node": node, ".matches": matches}))

    assert rows == {"self.node.term": "1", "self.matches": "{s2: 0}"}
