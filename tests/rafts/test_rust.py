"""The library for Rust passes the transcripts. Its tasks have their tests in sdk/rust/tests."""

from checker import build_program
from tests.contract.pipes import TRANSCRIPTS, first_difference
from tests.tidy.repository import ROOT


def test_the_transcripts_pass():
    tally = build_program(ROOT / "sdk" / "rust", "--example=tally", "--all-features")

    assert [first_difference([str(tally)], file) for file in TRANSCRIPTS] == [None] * len(TRANSCRIPTS)
