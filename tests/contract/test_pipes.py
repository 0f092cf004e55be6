"""Each implementation of the pipe protocol passes its transcripts, and the transcripts notice a wrong one."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from tests.contract.pipes import TRANSCRIPTS, first_difference

TALLY = Path(__file__).with_name("pipes") / "tally.py"


def _differences(*command):
    return [found for file in TRANSCRIPTS if (found := first_difference(list(map(str, command)), file))]


def test_the_program_in_python_passes():
    assert len(TRANSCRIPTS) == 5
    assert _differences(sys.executable, "-S", TALLY) == []


@pytest.mark.parametrize(
    ("right", "wrong", "place"),
    [
        ('nodes.pop(request["id"], None)', "pass", "nodes.txt"),
        ('"seeds": 4', '"seeds": 5', "nodes.txt:2"),
        (', "details": node["adds"]', "", "histories.txt"),
        ('{"disconnects": True}', "{}", "events.txt"),
        ('{"error": "failed on purpose"}', "sys.exit(1)", "failures.txt"),
    ],
)
def test_a_wrong_program_fails(right, wrong, place, tmp_path):
    program = tmp_path / "tally.py"
    program.write_text(TALLY.read_text().replace(right, wrong))

    found = first_difference([sys.executable, "-S", str(program)], TALLY.with_name(place.partition(":")[0]))

    assert found.startswith(place)
