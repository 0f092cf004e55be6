"""The network abstraction proves nothing that a planted bug breaks, and finds some of these bugs."""

from __future__ import annotations

from benchmarks.planted_bugs import from_the_beginning
from checker.engine.proofs.network_abstraction import NetworkAbstraction, why_not_abstract
from checker.model.state_space import StateSpace
from checker.raft.mutants import MUTANTS, Mutant, find_mutant
from checker.traces.replay import Properties
from tests.differential.abstractions import abstraction

from .mutant_cases import by_name

WORK = 20_000_000  # look-ups; without an alarm so far, nothing is proven either


@by_name(mutant for mutant in MUTANTS if mutant.goal is None)
def test_a_violated_property_is_not_proven(mutant: Mutant) -> None:
    """With the bug there is an alarm that no refinement settles."""
    if why_not_abstract(_rules_of(mutant)) is not None:
        return

    proof = _attempt(mutant)

    assert not proof.complete


def test_the_slice_before_an_alarm_has_the_bug() -> None:
    """A late message breaks the property. The path to the alarm delivers it twice, so a replay alone finds nothing."""
    proof = _attempt(from_the_beginning(find_mutant("backs_up_without_floor")), with_symmetry=True)

    assert [violation.name for violation in proof.discoveries.violations] == ["progress_in_order"]


def _attempt(mutant: Mutant, *, with_symmetry: bool = False) -> NetworkAbstraction:
    properties = mutant.properties_of(mutant.system())
    return abstraction(_rules_of(mutant), properties, with_symmetry=with_symmetry, work=WORK)


def _rules_of(mutant: Mutant) -> StateSpace:
    system = mutant.system()
    checked = Properties.by_shape(mutant.properties_of(system))
    return StateSpace(
        system=system,
        bounds=mutant.bound,
        network=mutant.network,
        monitors=checked.monitors,
        step_rules=checked.step_rules,
        start=mutant.start(system),
    )
