"""Sorts the failing runs of one worker into buckets by their symptom, and decides which run is shrunk when.

A signature is known only after shrinking: a long run may break rules that have nothing to do with its failure. So
several buckets may end with one signature, and the report merges them. One bucket may also hold two bugs, so further
runs of it are shrunk as far as the budget allows.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from contextlib import nullcontext
from functools import cache
from pkgutil import resolve_name
from typing import Final

from attrs import Factory, define, evolve

from checker.engine.garbage import FREEZER
from checker.engine.watchdog import never_stop
from checker.model.caveats import Caveat, CaveatKind
from checker.model.step_runner import NO_HANDLER_ERROR
from checker.model.support.activity import ACTIVITY, CommandPhase
from checker.search.confirm import FOUND_BY_COMPARING
from checker.simulation.ledger import TimeBudget, TimeShare
from checker.simulation.shrink import Finding, PendingFailure, Shrinker, Symptom
from checker.simulation.variants import Variants
from checker.traces.signature import Signature

WAITING_MOVES: Final = 20_000  # before a bucket is shrunk: a shorter run may arrive, or a violation may end the search


@define
class _Bucket:
    """The `count` runs with one symptom. The first came after `first_move` sampled moves."""

    first_move: int
    count: int = 0
    samples: list[PendingFailure] = Factory(list)  # not shrunk yet, shortest first
    findings: list[Finding] = Factory(list)

    def wants(self, pending: PendingFailure) -> bool:
        """Keep the runs 1, 2, 4, 8 ..., so that memory stays flat. Before the first finding, keep the shortest too."""
        if self.findings and not pending.is_ambiguous:
            return False
        is_shortest = not self.findings and all(len(pending.moves) < len(kept.moves) for kept in self.samples)
        return is_shortest or (self.count + 1).bit_count() == 1


class Triage:
    """The failing runs of one worker.

    sampled_moves: the work of the simulation so far, of which shrinking gets a share.
    false_alarms: the number of runs to which only the fast twin of a property has objected.
    notices: the reason of each violation, by the signature that it has before it is shrunk.
    drafts: the first run of each of those, if the caller *wants_drafts*.
    """

    def __init__(self, variants: Variants, budget: TimeBudget, *, stop_at_first: bool, wants_drafts: bool) -> None:
        self._variants, self._budget, self._stop_at_first = variants, budget, stop_at_first
        self._config = variants.given.config
        self._is_user_property = cache(self._config.is_user_property)  # it is asked after every round trip
        self._buckets: dict[Symptom, _Bucket] = {}
        self.sampled_moves = self._shrinking_moves = self.false_alarms = 0
        self._has_crash = False  # an exception that happens again in a replay
        self.notices: dict[Signature, str] = {}
        self._dropped: set[str] = set()  # the properties whose violations on live nodes were not confirmed
        self.is_done = False  # a finding has ended the search
        self._wants_drafts = wants_drafts
        self.drafts: dict[Signature, Finding] = {}

    def findings(self) -> Iterator[Finding]:
        """Yield the shrunk runs. The first of each bucket stands for those that were only counted."""
        for bucket in self._buckets.values():
            if bucket.findings:
                first, *others = bucket.findings
                yield evolve(first, count=bucket.count - len(others))
                yield from others

    def add(self, pending_failures: Sequence[PendingFailure]) -> None:
        """Count *pending_failures*, which have failed at the same time, and keep those that are worth shrinking."""
        for pending in self._without_bystanders(
            sorted(pending_failures, key=lambda run: (run.is_audit, len(run.moves)))
        ):
            bucket = self._bucket_of(pending)
            if pending.is_audit and bucket.count:
                continue
            if not bucket.wants(pending) or self._keep(pending, bucket):
                bucket.count += 1
                self._buckets[pending.symptom] = bucket

    def add_scenario(self, finding: Finding) -> None:
        """Count the *finding* of a conformance scenario, which is not shrunk. The first of each cause is reported."""
        assert finding.symptom is not None
        self._buckets.setdefault(finding.symptom, _Bucket(self.sampled_moves, findings=[finding])).count += 1
        self.is_done |= self._stop_at_first

    def _keep(self, pending: PendingFailure, bucket: _Bucket) -> bool:
        """Add *pending* to the samples of *bucket*. Return False if it is a false alarm."""
        if (reason := self._shrinker(pending).real_reason()) is None:
            self.false_alarms += 1
            return False
        bucket.samples = sorted([*bucket.samples, pending], key=lambda kept: len(kept.moves))
        if not pending.is_warning and not self._config.is_goal(pending.name):
            if pending.signature not in self.notices and self._wants_drafts:
                self.drafts[pending.signature] = evolve(self._shrinker(pending).draft(), reason=reason)
            self.notices.setdefault(pending.signature, reason)
        return True

    def _bucket_of(self, pending: PendingFailure) -> _Bucket:
        return self._buckets.get(pending.symptom) or _Bucket(self.sampled_moves)

    def _without_bystanders(self, pending_failures: Sequence[PendingFailure]) -> Sequence[PendingFailure]:
        """Leave out the runs that have failed only because another run has ended the program that they share."""
        crashes = [
            pending for pending in pending_failures if pending.name == NO_HANDLER_ERROR and pending.variant.width > 1
        ]
        if len(crashes) == 1 and not self._bucket_of(crashes[0]).wants(crashes[0]):
            return pending_failures
        bystanders = {id(pending) for pending in crashes if not self._shrinker(pending).repeats()}
        self._has_crash |= len(bystanders) < len(crashes)
        return [pending for pending in pending_failures if not self._has_crash or id(pending) not in bystanders]

    def leave_live_nodes(self, variants: Variants) -> None:
        """Go on with *variants*. Forget the unconfirmed violations of properties that may have misread live nodes."""
        self._variants = variants
        for symptom, bucket in list(self._buckets.items()):
            if not bucket.findings and self._is_user_property(symptom.name):
                del self._buckets[symptom]
                self._dropped.add(symptom.name)

    def warnings(self) -> list[str]:
        """Return a warning for each violation that has no finding. Each rules out a pass."""
        shown = {finding.name for finding in self.findings()}
        hidden = {symptom.name for symptom, bucket in self._buckets.items() if bucket.findings} - shown
        texts = [
            f"{name} was violated in a random run too, but its replay meets an exception first: fix that one"
            for name in sorted(hidden)
        ]
        texts += [
            f"{name} was violated in a random run, but no replay confirmed it: either the nodes share state, as in a "
            "library's global variable, or the property keeps a part of a node that changes later"
            for name in sorted(self._dropped - {symptom.name for symptom in self._buckets})
            if not self._config.is_goal(name)
        ]
        return [Caveat(text, CaveatKind.INCONCLUSIVE) for text in texts]

    # Shrinking

    @property
    def waiting(self) -> int:
        """The number of buckets that the report still needs a finding of."""
        return len(self._waiting())

    def _waiting(self) -> list[_Bucket]:
        """Return the buckets without a finding, nondeterminism and warnings last.

        The first violation may make all needless. Short runs come first, and leave the rest of their time to
        the long ones.
        """
        if self.is_done and self._stop_at_first:
            return []
        waiting = [(symptom, bucket) for symptom, bucket in self._buckets.items() if not bucket.findings]
        waiting.sort(
            key=lambda pair: (pair[0].is_warning, pair[0].name in FOUND_BY_COMPARING, pair[1].samples[0].length)
        )
        return [bucket for _, bucket in waiting]

    def _is_urgent(self, pending: PendingFailure) -> bool:
        """Check whether the finding may end the search, or show that a property cannot read live nodes."""
        if pending.is_warning:
            return False
        may_misread = pending.variant.is_live and self._is_user_property(pending.name)
        return self._stop_at_first or may_misread or self._config.is_goal(pending.name)

    def _next(self, *, is_last: bool) -> _Bucket | None:
        waiting = self._waiting()
        if urgent := [bucket for bucket in waiting if self._is_urgent(bucket.samples[0])]:
            return urgent[0]
        if is_last or self.is_done or (self._buckets and self._budget.is_short(len(waiting))):
            return next(iter(waiting), None)
        if self._shrinking_moves > TimeShare.SHRINKING * self.sampled_moves:
            return None
        if waiting and waiting[0].samples[0].is_warning and self._budget.spare_s < 0:
            return None
        if waiting:
            return next((old for old in waiting if self.sampled_moves - old.first_move > WAITING_MOVES), None)
        ambiguous = (bucket for bucket in self._buckets.values() if bucket.samples and bucket.samples[0].is_ambiguous)
        return min(ambiguous, key=lambda bucket: len(bucket.findings), default=None)

    def is_due(self, *, is_last: bool) -> bool:
        """Check whether a run should be shrunk now. If this chance *is_last*, every bucket needs a finding."""
        return self._next(is_last=is_last) is not None

    def shrink_next(self, stop: Callable[[], bool], *, is_last: bool) -> None:
        """Turn the run that is due into a finding, also if the time is up or *stop* returns True."""
        if (bucket := self._next(is_last=is_last)) is None:
            return
        pending, budget = bucket.samples[0], self._budget
        end_s, cpu_end_s = self._deadlines(bucket, is_last=is_last)
        shrinker = self._shrinker(pending, lambda: budget.now() > end_s or budget.cpu() > cpu_end_s or stop())
        overhead = budget.overhead() if pending.is_warning else nullcontext()
        with ACTIVITY.during(CommandPhase.SHRINKING), overhead, FREEZER.sampling():
            finding = shrinker.finding()
        budget.replays_s.append(shrinker.confirming_s)
        self._shrinking_moves += shrinker.moves
        del bucket.samples[0]
        if not (bucket.findings and finding.is_cut_short):  # a needless rule would make it look like another bug
            bucket.findings.append(evolve(finding, number=len(bucket.findings)))
        self.is_done |= not finding.is_warning and (self._stop_at_first or self._config.is_goal(finding.name))

    def _deadlines(self, bucket: _Bucket, *, is_last: bool) -> tuple[float, float]:
        """Return the wall time and the processor time at which the shrinking of *bucket* ends."""
        pending, budget = bucket.samples[0], self._budget
        if self._stop_at_first and not pending.is_warning:
            return budget.last_deadline(pending.check_s), math.inf
        others = [other.samples[0] for other in self._waiting() if other is not bucket]
        end_s = budget.shrinking_deadline([one.is_warning for one in (pending, *others)])
        if not is_last:
            end_s = min(end_s, budget.now() + TimeShare.BUCKET * budget.total_s)
        if pending.is_warning:  # it gets a little in any case, because a long run is slow to confirm
            end_s = min(end_s, budget.now() + max(budget.spare_s, TimeShare.LAST_STEP * budget.total_s))
        return end_s, budget.cpu_deadline(pending.check_s)

    def _shrinker(self, pending: PendingFailure, stop: Callable[[], bool] = never_stop) -> Shrinker:
        """Return a shrinker on an open variant. That of *pending* may have been closed."""
        pending = evolve(pending, variant=self._variants[pending.variant.variation])
        own = pending.variant.guide.shrinker
        kind: type[Shrinker] = resolve_name(own) if own and not pending.is_audit else Shrinker
        return kind(pending, self._variants, stop, self._budget.now, self._budget.finding_s)
