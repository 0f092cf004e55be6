"""The recovery check of any system: the faults end, its conditions must come to hold, and its probes must succeed.

A *condition* only looks at the nodes. A *probe* sends a request, which can repair what the faults have left. So the
conditions come first.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from itertools import chain, islice
from typing import Final, NamedTuple, TypeAlias

from attrs import evolve

from checker.model.environment import seed_kind
from checker.model.faults.socket_faults import REPAIR_NETWORK
from checker.model.faults.write_faults import REPAIR_DISK
from checker.runs.run import Run
from checker.runs.run_random import RunRandom
from checker.simulation.guide import Inconclusive, Stuck

ALL_DEMANDS: Final = 1_000_000
Demand: TypeAlias = Callable[[], None]
"""Continues the run until a condition holds or a probe has succeeded. It raises NotRecovered otherwise."""


class FaultEnding(NamedTuple):
    """The way in which the faults end. `seed` decides all further choices.

    gone: the index of a server that never comes back, if the others can do without it.
    demands: only the first so many are made.
    keeps_faults: only a majority heals.
    skipped: the conditions of failures that are found already. The check leaves their demands out.
    """

    loses_messages: bool
    gone: int | None
    seed: int
    demands: int = ALL_DEMANDS
    keeps_faults: bool = False
    skipped: frozenset[str] = frozenset()


class NotRecovered(Exception):
    """A demand was not met. *describe* returns the details, which can be slow to find."""

    def __init__(self, describe: Callable[[], Stuck]) -> None:
        super().__init__()
        self.describe = describe


@contextmanager
def part_of(name: str) -> Iterator[None]:
    """Note in a failure that `without` takes its demand as *name*. The innermost name counts."""
    try:
        yield
    except NotRecovered as failure:
        describe = failure.describe

        def describe_with_part() -> Stuck:
            stuck = describe()
            return evolve(stuck, part=stuck.part or name)

        raise NotRecovered(describe_with_part) from None


class Recovery(ABC):
    """Continues *run* after the *ending* of its faults. The nodes in `_servers` heal."""

    def __init__(self, run: Run, ending: FaultEnding) -> None:
        self._run, self._ending, self._random = run, ending, RunRandom(ending.seed)
        self._servers = [*run.rules.nodes]

    @abstractmethod
    def conditions(self) -> Iterable[Demand]:
        """Return the demands that send no request."""

    @abstractmethod
    def probes(self) -> Iterable[Demand]:
        """Return the other demands."""

    @abstractmethod
    def restart(self, node: int) -> None:
        """Start *node* if it is down."""

    def problem(self) -> Stuck | None:
        """Return how the system is stuck, or None if it recovers. Raise Inconclusive if the check cannot tell."""
        run = self._run
        saved = run.random, run.choice_rate, run.after_step
        run.random, run.choice_rate, run.after_step = self._random, 0.0, None  # a plain outcome holds no thread
        try:
            self.end_faults()
            for demand in islice(chain(self.conditions(), self.probes()), self._ending.demands):
                demand()
        except NotRecovered as failure:
            return failure.describe()
        finally:
            run.random, run.choice_rate, run.after_step = saved
        return None

    def end_faults(self) -> None:
        """Heal the links and the disks, and restart the nodes."""
        run = self._run
        run.heal()
        if self._ending.loses_messages:
            run.lose_flight()
        run.set_environment(seed_kind(self._ending.seed))
        for node in self._servers:
            run.fire(node, REPAIR_DISK.name)
            run.fire(node, REPAIR_NETWORK.name)
            self.restart(node)
        run.schedule(run.flight)

    def prefer_failure_of(self, probes: Iterable[Demand], condition: Demand) -> None:
        """Demand *condition*. If it fails and *probes* fail too, report those: that is another bug, and a worse one."""
        try:
            condition()
        except NotRecovered as failure:
            stuck = failure.describe()
            with suppress(Inconclusive):
                for probe in probes:
                    probe()
            raise NotRecovered(lambda: stuck) from None
