"""Changes of the configuration (dissertation §4).

A `Change` adds, removes, promotes or demotes servers. It can be made in two ways:

* *Directly*: the next configuration takes effect at once. This is safe if every majority of the old configuration and
  every majority of the new one have a server in common, so at most one voter may change (§4.1).
* Through a *joint* configuration, in which every decision takes a majority of the old voters and one of the new. Any
  number of voters may change (§4.3). A voter that becomes a learner keeps its vote until the joint configuration ends.
"""

from __future__ import annotations

from enum import StrEnum

from attrs import evolve, field, frozen

from raftframe.configuration import Addresses, Configuration, sorted_addresses
from raftframe.ids import Index, ServerId
from raftframe.log import Log


class ChangeStyle(StrEnum):
    """The ways to make a change."""

    AUTO = "auto"
    """Directly if that is safe, else as IMPLICIT."""
    DIRECT = "direct"
    """Directly, or not at all."""
    IMPLICIT = "implicit"
    """Through a joint configuration that the leader leaves by itself, as soon as it is committed."""
    EXPLICIT = "explicit"
    """Through a joint configuration that lasts until somebody asks to leave it."""


def _servers() -> tuple[ServerId, ...]:
    made: tuple[ServerId, ...] = field(default=(), converter=lambda servers: tuple(sorted(servers)))
    return made


@frozen
class Change:
    """A membership change. Servers that are not named stay as they are. Raises ValueError if a server is named
    twice, if no server is named, and for the address of a server that is not added.

    voters: servers to add as voters, or learners to promote.
    learners: servers to add without a vote, or voters to demote.
    removed: servers to remove.
    addresses: host and port of added servers, by name. The log carries them to every member.
    """

    voters: tuple[ServerId, ...] = _servers()
    learners: tuple[ServerId, ...] = _servers()
    removed: tuple[ServerId, ...] = _servers()
    addresses: Addresses = field(default=(), converter=sorted_addresses, repr=False)

    def __attrs_post_init__(self) -> None:
        named = (*self.voters, *self.learners, *self.removed)
        if not named:
            raise ValueError("a membership change names at least one server")
        if len(set(named)) != len(named):
            raise ValueError(f"a membership change names a server twice: {self}")
        for server, _address in self.addresses:
            if server not in (*self.voters, *self.learners):
                raise ValueError(f"the change has an address for {server}, which it does not add")

    def __str__(self) -> str:
        """Return the change as scenarios write it: `add s4 remove s1`."""
        parts = (("add", self.voters), ("learner", self.learners), ("remove", self.removed))
        return " ".join(f"{word} {' '.join(servers)}" for word, servers in parts if servers)


def problem_with_change(configuration: Configuration, change: Change, transition: ChangeStyle) -> str | None:
    """Return why *change* cannot be made of *configuration* in this way, or None if it can."""
    voters, learners = _voters_after(configuration, change), _learners_after(configuration, change)
    if configuration.is_joint:
        return f"the joint configuration {configuration} must be left first"
    if not voters:
        return "no voter would be left"
    if (voters, learners) == (configuration.voters, configuration.learners):
        return f"it would change nothing: the configuration is {configuration}"
    if transition is ChangeStyle.DIRECT and not overlaps(configuration, Configuration(voters)):
        return "more than one voter changes, which takes a joint configuration"
    return None


def overlaps(one: Configuration, other: Configuration) -> bool:
    """Return whether every majority of the one shares a server with every majority of the other. That is certain if at
    most one voter differs (dissertation §4.1, figure 4.3).
    """
    return len(set(one.voters) ^ set(other.voters)) <= 1


def configuration_after_change(configuration: Configuration, change: Change, transition: ChangeStyle) -> Configuration:
    """Return the configuration that follows *configuration* in the log. `problem_with_change` must have returned
    None.
    """
    voters, learners = _voters_after(configuration, change), _learners_after(configuration, change)
    direct = Configuration(voters, learners=learners)
    if transition is ChangeStyle.DIRECT or (transition is ChangeStyle.AUTO and overlaps(configuration, direct)):
        return _with_addresses(direct, (*configuration.addresses, *change.addresses))
    joint = Configuration(
        voters,
        outgoing=configuration.voters,
        learners=tuple(learner for learner in learners if learner not in configuration.voters),
        next_learners=tuple(learner for learner in learners if learner in configuration.voters),
        auto_leave=transition is not ChangeStyle.EXPLICIT,
    )
    return _with_addresses(joint, (*configuration.addresses, *change.addresses))


def configuration_after_joint(joint: Configuration) -> Configuration:
    """Return the configuration that follows *joint*: its new half, with the demoted voters as learners."""
    after = Configuration(joint.voters, learners=(*joint.learners, *joint.next_learners))
    return _with_addresses(after, joint.addresses)


def _with_addresses(configuration: Configuration, addresses: Addresses) -> Configuration:
    """Return *configuration* with those of *addresses* that belong to its members. Of two, the later one counts."""
    kept = [pair for pair in addresses if pair[0] in configuration]
    return evolve(configuration, addresses=kept) if kept else configuration


def latest_configuration(log: Log, last: Index, first: Index = 1) -> tuple[Index, Configuration] | None:
    """Return the latest configuration among the entries of *log* from *first* to *last*, and its index. None if there
    is none.
    """
    for index in range(last, max(first, log.base_index + 1) - 1, -1):
        command = log.at(index).command
        if isinstance(command, Configuration):
            return index, command
    return None


def _voters_after(configuration: Configuration, change: Change) -> tuple[ServerId, ...]:
    gone = {*change.learners, *change.removed}
    return tuple(sorted({*configuration.voters, *change.voters} - gone))


def _learners_after(configuration: Configuration, change: Change) -> tuple[ServerId, ...]:
    gone = {*change.voters, *change.removed}
    return tuple(sorted({*configuration.learners, *change.learners} - gone))
