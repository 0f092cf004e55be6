"""The default search: the full search, the reduced search and a proof take turns until one has the answer.

No method is the fastest on every system, and none can tell early whether it will be. So nothing is predicted:

1. The full search has the first turn. It covers small spaces, and finds most violations by a shortest run.
2. It stays alone while it mostly runs the system's code, which the others would have to run too. The exception is a
   symmetry that spares them the images of each step.
3. From then on, the method that is furthest below its share has the next turn. A turn doubles the work of its method,
   up to `LONGEST_TURN`. The shares are equal, but a proof begins with `PROOF_SHARE`, and loses one for each
   false alarm.
4. A method that hits a limit on states, depth or memory drops out. If symmetry is refuted, the methods that used it
   start over without it.

So the portfolio needs about twice the work of a proof, and three to five times that of a search.

A formula that predicts the fastest method would need constants, and those do not carry over from one system to another.
"""

from __future__ import annotations

from attrs import evolve

from checker.engine.reductions.choice import ReductionChoice
from checker.engine.reductions.normal import SYMMETRY
from checker.engine.reductions.search import WORK_OF_A_STEP
from checker.engine.reductions.symmetry import NotSymmetric, may_derive_images
from checker.engine.tables.memory_estimate import bytes_of_tables
from checker.search.evidence import Evidence
from checker.search.methods import FullMethod, Method, ProofMethod, ReducedMethod
from checker.search.problem import SearchProblem
from checker.search.report import Report
from checker.search.witnesses import with_witnesses

FIRST_TURN = 2_000 * WORK_OF_A_STEP  # of the full search
SHORTEST_TURN = 250 * WORK_OF_A_STEP
LONGEST_TURN = 4_000 * WORK_OF_A_STEP  # a pause costs nothing, and a long last turn would be lost


class Portfolio:
    """The methods for *problem*, or with *only_reduced* a single one. `chosen` are the reductions that still hold."""

    def __init__(self, problem: SearchProblem, chosen: ReductionChoice, *, only_reduced: bool = False) -> None:
        self.chosen = chosen
        self._problem, self._only_reduced = problem, only_reduced
        self._open: list[Method] = []
        self._cut: dict[str, Report] = {}  # of the searches that a limit has ended, by name
        self._searched: dict[str, int] = {}  # by name of a method: every run of so many events has no violation
        self._evidence: list[Evidence] = []  # of the searches that have ended

    def run(self) -> Report | None:
        """Return the report, without times. Return None if the only method has no reduction left."""
        try:
            report = None if self._only_reduced else self._search_alone()
            if report is None:
                self._begin_others()
            while report is None and self._open:
                method = min(self._open, key=lambda one: one.work_after_turn / one.share)
                report = self._take_turn(method, min(max(method.work, SHORTEST_TURN), LONGEST_TURN))
            return report if report is not None or not self._cut else self._unknown()
        finally:
            for method in self._open:
                method.search.close()

    def _search_alone(self) -> Report | None:
        full = FullMethod(self._problem)
        self._open.append(full)
        report = self._take_turn(full, FIRST_TURN)
        if report is None and not (
            SYMMETRY in self.chosen.used and may_derive_images(self._problem.space, self._problem.sample)
        ):
            while report is None and not full.has_ended and full.runs_mostly_steps:
                report = self._take_turn(full, SHORTEST_TURN)
        return report

    def _begin_others(self) -> None:
        try:
            if not self._only_reduced and ProofMethod.fits(self._problem):
                self._open.append(ProofMethod(self._problem, self.chosen.used))
            if self.chosen.used:
                self._open.append(ReducedMethod(self._problem, self.chosen))
        except NotSymmetric as error:
            self._give_up_symmetry(error)

    def _give_up_symmetry(self, error: NotSymmetric) -> None:
        self.chosen = self.chosen.without(SYMMETRY, str(error))
        for method in [one for one in self._open if not isinstance(one, FullMethod)]:
            self._open.remove(method)
            method.search.close()
        for known in (self._cut, self._searched):
            known.pop(ReducedMethod.name, None)
            known.pop(ProofMethod.name, None)
        self._begin_others()

    def _take_turn(self, method: Method, work: float) -> Report | None:
        """Let *method* do *work*. Return the report if that ends the whole search."""
        self._share_memory(method)
        try:
            method.advance(method.work + work)
            if method.has_answer:
                return self._answer(method)
            if method.has_ended:
                self._retire(method)
        except NotSymmetric as error:
            self._give_up_symmetry(error)
            return None
        over = method.watch.check_time() if method.has_ended else None
        return None if over is None else self._unknown(over)

    def _share_memory(self, method: Method) -> None:
        """Let *method* have the memory that the others leave. Tables outlive their method, for their steps."""
        limits = self._problem.watch.limits
        if limits.memory_bytes is not None:
            in_use = {id(one.search.tables) for one in self._open}
            taken = sum(one.search.memory() for one in self._open if one is not method)
            taken += sum(bytes_of_tables(tables) for tables in self._problem.tables if id(tables) not in in_use)
            method.watch.limits = evolve(limits, memory_bytes=limits.memory_bytes - taken)

    def _retire(self, method: Method) -> None:
        """Keep what *method* knows, and release its memory."""
        if not isinstance(method, ProofMethod):
            self._cut[method.name] = method.report()
            self._evidence.append(Evidence.of(method.search))
        self._searched[method.name] = method.search.searched_events or 0
        self._open.remove(method)
        method.search.close()

    def _answer(self, method: Method) -> Report:
        report = method.report()
        if isinstance(method, ProofMethod):
            real = [*self._evidence, *(Evidence.of(one.search) for one in self._open if one is not method)]
            report = with_witnesses(report, self._problem, method.search, real)
        return self._with_reasons(report, is_full=isinstance(method, FullMethod))

    def _unknown(self, *limits: str) -> Report:
        """Return the report of the search that got furthest before *limits*, and how far any method got."""
        for method in [*self._open]:
            self._retire(method)
        name = max(self._cut, key=lambda one: (bool(self._cut[one].violations), self._searched[one]))
        furthest = max((name, *self._searched), key=self._searched.__getitem__)
        report = self._cut[name]
        report = evolve(
            report,
            limits_hit=tuple(dict.fromkeys((*report.limits_hit, *limits))),
            searched_events=self._searched[furthest],
            searched_by=None if furthest == name else furthest,
        )
        return self._with_reasons(report, is_full=name == FullMethod.name)

    def _with_reasons(self, report: Report, *, is_full: bool) -> Report:
        """Return *report* with the reason for each reduction that its counts lack."""
        why = "the full search finished" if report.complete else "the full search got furthest"
        if report.violations or report.reached is not None:
            why = "the violation was found without them"
        unused = dict.fromkeys(self.chosen.used, why) if is_full else report.not_reduced
        return evolve(report, not_reduced={**self.chosen.refused, **unused})
