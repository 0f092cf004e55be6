"""A run that is compared with its own rules departs nowhere."""

from __future__ import annotations

import pytest

from checker.model.system import Reference
from checker.raft.builtin.system import RaftSystem
from scenarios.language.loader import load
from scenarios.runner import run_loaded
from tests.tidy.repository import ROOT

LIBRARY = ROOT / "scenarios" / "library"
OTHERS = ("lib", "portable")  # the first has no runs, and the second runs on adapters, which have no reference
TOPICS = sorted(folder.name for folder in LIBRARY.iterdir() if folder.is_dir() and folder.name not in OTHERS)


@pytest.mark.parametrize("topic", TOPICS)
def test_a_run_does_not_depart_from_its_own_rules(topic: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The result of a step depends only on what the recorder remembers of it."""
    monkeypatch.setattr(RaftSystem, "reference", lambda system: Reference("itself", system))

    results = [one for path in sorted((LIBRARY / topic).glob("*.scenario")) for one in run_loaded(load(path)).instances]

    departures = {result.id: result.trace.departures for result in results if result.trace is not None}
    assert departures
    assert {name: found for name, found in departures.items() if found} == {}


def test_the_same_run_departs_from_other_rules() -> None:
    loaded = load(text="scenario: a\nstate_map: votes_for_everybody\n\ntimeout s1\ntimeout s2\nsettle\n")

    (result,) = run_loaded(loaded).instances

    assert result.trace is not None and result.trace.departures != {}
