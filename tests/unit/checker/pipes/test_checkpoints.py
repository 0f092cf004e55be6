"""The checkpoint of a program behind a pipe is continued if the program is unchanged, and reported otherwise."""

import sys
from contextlib import closing

import pytest

from checker import Bounds, Checkpoint, Full, Limits, PipeSystem, check

from .token_program import source_of

COUNTER = """
def react(events):
    return {"state": {"count": len(events) - 1, "is_broken": len(events) - 1 == int(sys.argv[1])}}
"""
each_protocol = pytest.mark.parametrize("protocol", [{}, {"partial": True}], ids=str)


def is_intact(nodes):
    return not nodes["a"]["is_broken"]


def search(protocol, folder, *, resume, breaks_at=99):
    program = source_of(COUNTER, "a", ("up",), **protocol)
    strategy = Full(Checkpoint(folder=folder, every_s=0, resume=resume))
    limits = Limits() if resume else Limits(depth=4)
    with closing(PipeSystem([sys.executable, "-S", "-c", program, str(breaks_at)], timeout_s=120)) as system:
        return check(system, properties=[is_intact], bounds=Bounds({"up": 6}), strategy=strategy, limits=limits)


@each_protocol
@pytest.mark.parametrize(("breaks_at", "verdict"), [(99, "pass"), (6, "fail")])
def test_the_current_program_continues_a_checkpoint_that_fits_it(protocol, breaks_at, verdict, tmp_path):
    search(protocol, tmp_path, resume=False)

    report = search(protocol, tmp_path, resume=True, breaks_at=breaks_at)

    assert (report.verdict, report.states, report.not_resumed) == (verdict, 7, ())


@each_protocol
def test_a_program_that_has_changed_is_searched_again_with_a_warning(protocol, tmp_path):
    search(protocol, tmp_path, resume=False)

    report = search(protocol, tmp_path, resume=True, breaks_at=1)

    assert report.verdict == "fail"
    assert f"warning: the checkpoint in {tmp_path} cannot be continued" in " ".join(str(report).split())
