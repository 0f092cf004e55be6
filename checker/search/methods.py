"""The three methods of the default search, with one interface: each can continue for an amount of work, and pause.

Work is counted in look-ups, from steps and states, and not in seconds. So a report does not depend on the machine.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Collection
from functools import partial

from attrs import evolve

from checker.engine.proofs.network_abstraction import NetworkAbstraction, why_not_abstract
from checker.engine.reductions.choice import ReductionChoice
from checker.engine.reductions.normal import FUSED, SYMMETRY
from checker.engine.reductions.search import WORK_OF_A_CHECK, WORK_OF_A_STEP, ReducedSearch
from checker.engine.search import FullSearch
from checker.engine.workers import Workers
from checker.model.abilities import abilities_of
from checker.search.problem import SearchProblem
from checker.search.report import Report
from checker.search.run_search import report_of
from checker.search.slices import search_slice
from checker.traces.replay import replay_in_space

STATES_PER_STEP = 96  # expanding so many states of the full space takes about as long as one step of the system's code
STEPS_PER_LEVEL = 8  # even a level of one state takes as long as so many steps
PROOF_SHARE = 3  # a proof decides the largest spaces, if its abstraction is precise enough
NETWORK_ABSTRACTION = "network abstraction"


class Method(ABC):
    """One way to answer a problem. All methods of a problem share the results of steps."""

    name: str
    search: FullSearch | ReducedSearch | NetworkAbstraction

    def __init__(self, problem: SearchProblem) -> None:
        self.problem, self.watch = problem, evolve(problem.watch, level_sizes=[])

    @property
    @abstractmethod
    def work(self) -> float:
        """Return the work done so far."""

    @abstractmethod
    def advance(self, work: float) -> None:
        """Continue until about *work* is done in all, or the method has ended. Raises NotSymmetric."""

    @property
    def work_after_turn(self) -> float:
        """Return the work that the method will at least have done when it can pause again."""
        return self.work

    @property
    def share(self) -> float:
        """Return the work that this method may do for each unit of work of a search."""
        return 1

    @property
    def has_answer(self) -> bool:
        """Check whether the method has found what ends the search, or has covered everything."""
        return self.has_ended and (self.search.discoveries.has_answer or self.search.complete)

    @property
    def has_ended(self) -> bool:
        """Check whether the method has the answer, or has given up."""
        return bool(self.search.discoveries.has_answer or self.search.complete or self.search.counts.limits_hit)

    def report(self) -> Report:
        """Return what the method has found so far, without times."""
        return report_of(self.search, self.problem)


class FullMethod(Method):
    """Searches every state. It pauses between two levels."""

    name = "the full search"
    search: FullSearch

    def __init__(self, problem: SearchProblem) -> None:
        super().__init__(problem)
        self.search = problem.search(problem.new_parts(self.watch))
        own = abilities_of(problem.space.system).states_per_step
        self._states_per_step = STATES_PER_STEP if own is None else own

    @property
    def work(self) -> float:
        steps = self.search.tables.distinct_steps + self.search.states / self._states_per_step
        checks = WORK_OF_A_CHECK * self.search.property_checker.checked_rows
        return WORK_OF_A_STEP * (steps + STEPS_PER_LEVEL * self.search.store.depth) + checks

    @property
    def work_after_turn(self) -> float:
        size, before = self.search.store.frontier[2], self.watch.level_sizes[-1:] or [1]
        return (
            self.work + WORK_OF_A_STEP * size * size / before[0] / self._states_per_step
        )  # the next level grows alike

    @property
    def runs_mostly_steps(self) -> bool:
        """Check whether running the system's code has taken longer than everything else."""
        return self.work < 2 * WORK_OF_A_STEP * self.search.tables.distinct_steps

    def advance(self, work: float) -> None:
        self.search.advance(lambda: self.work < work)


class _MeteredMethod(Method):
    """A method whose search counts its own work."""

    search: ReducedSearch | NetworkAbstraction

    @property
    def work(self) -> float:
        return self.search.work

    def advance(self, work: float) -> None:
        self.search.advance(work)


class ReducedMethod(_MeteredMethod):
    """Searches the reduced space. It pauses between two rounds."""

    name = "the reduced search"
    search: ReducedSearch

    def __init__(self, problem: SearchProblem, chosen: ReductionChoice) -> None:
        super().__init__(problem)
        self._chosen = chosen
        self.search = ReducedSearch(
            **problem.new_parts(self.watch),
            kinds=frozenset(chosen.used),
        )
        self.search.workers = Workers(problem.workers)  # last: if anything above raises, nobody ends its threads

    @property
    def has_ended(self) -> bool:
        return self.search.has_ended

    def report(self) -> Report:
        search = self.search
        return evolve(
            super().report(),
            reduced_by=tuple(name for name in self._chosen.used if name != FUSED or search.claims.fuses),
            states_represented=search.states_represented if search.symmetry is not None else None,
            not_reduced=search.not_reduced,
        )


class ProofMethod(_MeteredMethod):
    """Attempts a proof by network abstraction."""

    name = NETWORK_ABSTRACTION
    search: NetworkAbstraction

    def __init__(self, problem: SearchProblem, reductions: Collection[str]) -> None:
        super().__init__(problem)
        self.search = NetworkAbstraction(
            **problem.new_parts(self.watch),
            with_symmetry=SYMMETRY in reductions,
            replay=lambda actions: replay_in_space(problem.space, problem.properties, actions, tolerant=True),
            search_slice=partial(search_slice, problem, reductions),
        )

    @staticmethod
    def fits(problem: SearchProblem) -> bool:
        """Check whether only the verdict matters, and the network can be abstracted.

        A proof finds no states in which a predicate holds, and it does not count events.
        """
        only_verdict = not problem.predicates.all and problem.watch.limits.depth is None
        return only_verdict and why_not_abstract(problem.space) is None

    @property
    def share(self) -> float:
        return max(1, PROOF_SHARE - self.search.refinements)

    @property
    def has_ended(self) -> bool:
        return self.search.complete or self.search.why_open is not None

    def report(self) -> Report:
        return evolve(super().report(), decided_by=NETWORK_ABSTRACTION)
