"""Pages that need a second run: for the own fields that a stored trace lacks, or for printed lines."""

from pathlib import Path

import pytest

SYSTEM = "--system", "examples.small_raft:raft"


@pytest.mark.parametrize("source", ["found.json", "found.scenario"])
def test_the_page_of_a_replay_has_own_fields(call, source):
    invariant = "--invariant", "tests.unit.checker.views.adapted_election:nobody_leads"
    call("check", *SYSTEM, *invariant, "--bound", "timeouts=1", "--trace", "found.json", "--write", "found.scenario")

    code, _, errors = call("replay", source, "--html", "page.html")

    assert (code, errors) == (1, "wrote page.html\n")
    assert all(own in Path("page.html").read_text() for own in ("self.votes", "vote_reply"))


NEEDS_PEERS = """from examples.small_raft import RaftAdapter, Server, cluster, server
class NeedsPeers(Server):
    def is_majority(self, count):
        print("counting the votes")
        return count > 1
raft = RaftAdapter(lambda names: cluster(names, NeedsPeers), server=server)
"""


def test_the_suite_repeats_a_long_run_for_its_output(call):
    Path("needs_peers.py").write_text(NEEDS_PEERS)

    assert call("run", "portable/elections/single_server", "--system", "needs_peers.py:raft")[0] == 1
    assert "counting the votes" in Path("reports/portable/elections/single_server.html").read_text()
