"""The pause points of a server."""

from __future__ import annotations

POINTS = {
    "before sending": "pause s1 before sending RequestVote to s3\ntimeout s1\nsettle\n"
    "expect s1 is paused and RequestVote s1 -> s3 is sent and RequestVote s1 -> s2 is handled\n"
    "resume s1\nsettle\nexpect s1 is leader",
    "after sending": "pause s1 after sending RequestVote to s2\ntimeout s1\nflush s1\n"
    "expect s1 is paused and RequestVote s1 -> s2 is in-flight and RequestVote s1 -> s3 is sent",
    "before receiving": "pause s2 before receiving RequestVote\ntimeout s1\ndeliver RequestVote s1 -> s2\n"
    "expect s2 is paused and RequestVote s1 -> s2 is in-flight\ncrash s2\nrestart s2\n"
    "deliver RequestVote s1 -> s2\nexpect s2.voted_for == s1",
    "after receiving": "pause s2 after receiving RequestVote\ntimeout s1\nsettle\n"
    "expect s2 is paused and RequestVote s1 -> s2 is arrived\nresume s2\ndeliver RequestVote s1 -> s2",
    "before handling": "pause s2 before handling RequestVote\ntimeout s1\ndeliver RequestVote s1 -> s2\n"
    "expect s2 is paused and RequestVote s1 -> s2 is arrived and s2.term == 0\ncrash s2\n"
    "expect RequestVote s1 -> s2 is dropped",
    "after handling": "pause s2 after handling RequestVote\ntimeout s1\ndeliver RequestVote s1 -> s2\n"
    "expect s2 is paused and s2.voted_for == s1 and RequestVoteResponse s2 -> s1 is sent\ncrash s2\n"
    "expect RequestVoteResponse s2 -> s1 is dropped",
    "on role": "pause s1 on role leader\ntimeout s1\nsettle\n"
    "expect s1 is paused and s1 is leader and AppendEntries s1 -> s2 is sent",
    "on substate": "pause s2 on substate granted_vote\ntimeout s1\nsettle\nexpect s2 is paused and s2.voted_for == s1",
    "on timer": "pause s1 on timer election\ntimeout s1\nexpect s1 is paused and s1.term == 0\nresume s1\n"
    "advance 1ms\nexpect s1.term == 1",
    "when": "pause s3 when s1 is leader\ntimeout s1\nsettle\nexpect s3 is paused and s1 is leader",
}
