"""Tests the bug of PySyncObj 0.3.17 that its clients notice."""

from __future__ import annotations

import pytest

pytest.importorskip("pysyncobj", reason="pip install pysyncobj==0.3.17")

from examples.pysyncobj.lost_put import find_lost_put


def test_a_confirmed_value_is_lost() -> None:
    run = find_lost_put()

    assert run.violation is not None
    assert run.violation.reason.splitlines() == [
        "client#1's put('v1') returned ['v1']; in every order of the calls, it returns ['v0', 'v1']:",
        "client#0 calls put('v0') and gets ['v0'];",
        "client#1 calls put('v1') and gets ['v1']",
    ]
    assert len(run.schedule) == 40
