"""The rules of Figure 2 judge a server only by a message that it has read."""

import pytest

from checker.model.network import PARTLY_READ
from checker.model.system import Deliver, Local, Step
from examples.small_raft import raft


@pytest.mark.parametrize(("marks", "is_broken"), [((), True), ((PARTLY_READ,), False)])
def test_a_grant_after_a_short_read_may_answer_an_earlier_request(marks, is_broken):
    first = raft.step("s1", raft.initial("s1"), Local("timeout"))
    second = raft.step("s1", first.state, Local("timeout"))
    earlier, later = (Deliver("s1", step.sends[0].message) for step in (first, second))
    voter = raft.initial("s2")
    grant = raft.step("s2", voter, earlier)
    [rule] = [one for one in raft.rules if one.name == "current_term"]

    reason = rule.check("s2", voter, later, Step(grant.state, grant.sends, marks=marks))

    assert (reason is not None) == is_broken
