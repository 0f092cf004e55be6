"""The ways to search a state space. The argument `strategy` of `check` is one of them.

Each class holds the settings of one kind of search, so settings that exclude each other cannot be combined.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any, Final, TypeAlias

from attrs import Attribute, field, frozen
from attrs.validators import optional

from checker.engine.walk_settings import RandomWalks as RandomWalks
from checker.errors import UsageError

if TYPE_CHECKING:
    from checker.engine.spilling import Spill
    from checker.engine.store.checkpoints import Checkpoint
    from checker.traces.signature import Signature

DEFAULT_TIME_S: Final = 30.0  # of a random simulation
SHRINK_TIME_S: Final = 10.0


def _is_whole_number(value: object, *, at_least: int) -> bool:
    return isinstance(value, int) and not isinstance(value, bool) and value >= at_least


def _is_positive(_strategy: object, _field: Attribute[int], workers: int) -> None:
    if not _is_whole_number(workers, at_least=1):
        raise UsageError(f"workers is {workers!r}; write a whole number, 1 or more")


_is_positive_or_none: Callable[[object, Attribute[Any], Any], object] = optional(_is_positive)


def _as_names(names: Iterable[str] | None) -> tuple[str, ...] | None:
    return None if names is None else (names,) if isinstance(names, str) else tuple(names)


@frozen
class Reduced:
    """Skip states that provably cannot change the verdict.

    `reductions` names the reductions to use (docs/reference/search.md); None uses all that are sound for the problem.
    Counts are those of the reduced space. `workers` are threads.
    """

    reductions: tuple[str, ...] | None = field(default=None, converter=_as_names)
    workers: int = field(default=1, validator=_is_positive)


@frozen
class ExactStates:
    """Store whole states instead of their 64-bit fingerprints; with `graph`, store every transition too."""

    graph: bool = False


@frozen
class EveryTransition:
    """Store fingerprints, whole states and every transition between different ones, as temporal properties need."""


@frozen
class Full:
    """Search every state. `workers` are threads.

    `storage` is None for fingerprints in memory, or `ExactStates`, `Spill` (for spaces that are larger than memory) or
    `Checkpoint` (for searches that take hours). `EveryTransition` is chosen for temporal properties.
    """

    storage: ExactStates | EveryTransition | Spill | Checkpoint | None = None
    workers: int = field(default=1, validator=_is_positive)


@frozen
class Distributed:
    """Search every state with `workers` processes of a Ray cluster.

    `address` is HOST:PORT of the cluster. Without it, the search uses the cluster that this process is connected to,
    else that of RAY_ADDRESS, else it starts one on this machine and ends it afterwards.
    """

    workers: int = field(default=1, validator=_is_positive)
    address: str | None = None


def _is_seed(_strategy: object, _field: Attribute[int], seed: int) -> None:
    if not _is_whole_number(seed, at_least=0):
        raise UsageError(f"seed is {seed!r}; write a whole number, 0 or more")


def _is_count(_strategy: object, _field: Attribute[int | None], runs: int | None) -> None:
    if runs is not None and not _is_whole_number(runs, at_least=1):
        raise UsageError(f"runs is {runs!r}; write a number above 0, or None to sample until the time is up")


def _is_duration(_strategy: object, attribute: Attribute[float], seconds: float) -> None:
    if not isinstance(seconds, int | float) or isinstance(seconds, bool) or not seconds > 0:
        raise UsageError(f"{attribute.name} is {seconds!r}; write a number of seconds above 0")


def _is_callback(_strategy: object, _field: Attribute[Any], callback: object) -> None:
    if callback is not None and not callable(callback):
        raise UsageError(f"on_finding is {callback!r}; write a function of a signature and a reason, such as print")


@frozen(kw_only=True)
class Unbounded:
    """Run a random simulation until `Limits.time_s`, by default for 30 s.

    A budget that `bounds` names keeps its bound; all others have none. If an exhaustive search can cover every run, it
    takes turns with the random ones.

    seed: decides which runs are sampled. Further workers take the seeds that follow.
    runs: ends the search after so many random runs of each worker, and leaves out the exhaustive searches. The result
        then depends on no clock.
    recovery: whether to demand that the system recovers when the faults end, if its guide knows how to tell.
    workers: processes. None takes one for each core, or only this one if the system cannot be sent to others.
    ray: True or the HOST:PORT of a Ray cluster, if the workers are to run there. True is as in `Distributed`.
    on_finding: is called with the signature and the reason of each new violation, before it is shrunk. Shrinking may
        still remove `rules` from the signature.
    shrink_time_s: the processor time to shrink and confirm one finding, also beyond the time limit. A finding that ends
        the search also gets the time that is left. In any case, shrinking takes at most as many steps as usually fit
        into this time.
    """

    seed: int = field(default=0, validator=_is_seed)
    runs: int | None = field(default=None, validator=_is_count)
    recovery: bool = True
    workers: int | None = field(default=1, validator=_is_positive_or_none)
    ray: bool | str = False
    on_finding: Callable[[Signature, str], object] | None = field(default=None, validator=_is_callback, repr=False)
    shrink_time_s: float = field(default=SHRINK_TIME_S, validator=_is_duration, repr=False)
    _on_draft: Callable[[Any], object] | None = field(default=None, alias="_on_draft", repr=False)  # a `Counterexample`
    _saved_run: Any = field(default=None, alias="_saved_run", repr=False)  # as in `SimulationConfig`


Strategy: TypeAlias = "Reduced | Full | RandomWalks | Distributed | Unbounded"
