"""A late copy of a client's first command reopens no session, in any mode."""

import pytest

from scenarios.language.loader import load
from scenarios.runner import Verdict, run_loaded

CLOSED = """scenario: a late first command
format: 3
app: bank
requires: sessions, snapshots
options: most_sessions=1

elect s1
client c1 credit 1 to s1 as opening => ok 1
client c1 credit 10 to s1 as payment => ok 11
client c2 query to s1 => ok 11
exchange
"""
LATE = """
case "the log has the session"
  crash s1
case "nothing remains of the session"
  compact s2
  crash s2
  restart s2

elect s2
exchange
client c1 again opening to s2 => failed expired
client c1 again payment to s2 => failed expired
client c3 credit 100 to s2 => ok 111
"""
SEARCH = """
client c3 credit 100 to s2 as misdirected => redirected
compact s1
explore late copies
  vary deliver, client c1 again opening to s1, client c3 again misdirected to s1
  limit commands 1
  always s1.balance == 11 or s1.balance == 111
  sometimes s1.balance == 111
"""


@pytest.mark.parametrize(
    ("mode", "lines"),
    [("sim", LATE), ("threads", LATE), ("udp", LATE), ("sim", SEARCH)],
    ids=["sim", "threads", "udp", "search"],
)
def test_a_closed_session_stays_closed_and_a_new_client_is_served(mode, lines):
    results = run_loaded(load(text=CLOSED + lines, mode=mode)).instances

    assert {result.verdict for result in results} == {Verdict.PASS}, [result.failures for result in results]
