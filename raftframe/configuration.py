"""The configuration of a cluster: its servers, and which of them vote."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TypeAlias

from attrs import field, frozen

from raftframe.ids import ServerId

Address: TypeAlias = tuple[str, int]
"""A host name or an IP address, and a port from 1 to 65535."""
Addresses: TypeAlias = tuple[tuple[ServerId, Address], ...]


def _sorted_once(servers: Iterable[ServerId]) -> tuple[ServerId, ...]:
    if isinstance(servers, str):
        raise ValueError(f"the servers are the string {servers!r}; write a tuple of names, as in ({servers!r},)")
    given = tuple(servers)
    if len(set(given)) != len(given):
        raise ValueError(f"a server is named twice in the configuration {given}")
    return tuple(sorted(given))


def sorted_addresses(addresses: Mapping[ServerId, Address] | Iterable[tuple[ServerId, Address]]) -> Addresses:
    """Return *addresses* as sorted pairs. Raises ValueError unless each is a host and a port."""
    pairs = dict(addresses)
    for server, address in pairs.items():
        match address:
            case (str(host), int(port)) if host and type(port) is int and 1 <= port <= 65535:
                pairs[server] = host, port
            case _:
                raise ValueError(f"the address of {server} is a host and a port from 1 to 65535, not {address!r:.100}")
    return tuple(sorted(pairs.items()))


def _servers() -> tuple[ServerId, ...]:
    made: tuple[ServerId, ...] = field(default=(), converter=_sorted_once)
    return made


@frozen
class Configuration:
    """The servers of a cluster. They are sorted, so that equal configurations are equal values, and loops have one
    order.

    voters: decisions need a majority of them.
    outgoing: the old voters, in a joint configuration. Decisions then need a majority of each half (dissertation §4.3).
        Otherwise empty.
    learners: members that get every entry and have no vote (dissertation §4.2.1).
    next_learners: servers in `outgoing` that become learners when the joint configuration ends.
    auto_leave: the leader ends the joint configuration as soon as it is committed.
    addresses: where the members listen that were added with an address. The protocol only passes them on.

    Raises ValueError if there are no voters, if a server is named twice, and if the fields contradict each other.
    """

    voters: tuple[ServerId, ...] = field(converter=_sorted_once)
    outgoing: tuple[ServerId, ...] = _servers()
    learners: tuple[ServerId, ...] = _servers()
    next_learners: tuple[ServerId, ...] = _servers()
    auto_leave: bool = False
    addresses: Addresses = field(default=(), converter=sorted_addresses, repr=False)

    def __attrs_post_init__(self) -> None:
        if not self.voters:
            raise ValueError("a configuration has at least one voter")
        both = sorted({*self.voters, *self.outgoing} & {*self.learners})
        if both:
            raise ValueError(f"{', '.join(both)} cannot be voter and learner at once")
        strangers = sorted({*self.next_learners} - ({*self.outgoing} - {*self.voters}))
        if strangers:
            raise ValueError(f"{', '.join(strangers)} cannot become a learner: only a voter that is leaving can")
        if self.auto_leave and not self.is_joint:
            raise ValueError("auto_leave is for a joint configuration, and nothing is outgoing here")

    def __str__(self) -> str:
        """Return the configuration as scenarios write it: `[s1 s2]`, or `[s1 s2 | s1]` while it is joint; then any
        learners.
        """
        halves = " | ".join(" ".join(half) for half in self.electorates)
        learners = " ".join((*self.learners, *self.next_learners))
        return f"[{halves}]" + (f" learners [{learners}]" if learners else "")

    def __contains__(self, server: object) -> bool:
        return server in self.members

    @property
    def is_joint(self) -> bool:
        """True for a joint configuration, which connects an old one and a new one."""
        return bool(self.outgoing)

    @property
    def electorates(self) -> tuple[tuple[ServerId, ...], ...]:
        """The sets of voters that each need a majority: one, or two in a joint configuration."""
        return (self.voters, self.outgoing) if self.outgoing else (self.voters,)

    @property
    def members(self) -> tuple[ServerId, ...]:
        """All servers, with or without a vote."""
        if not self.outgoing and not self.learners:
            return self.voters
        return tuple(sorted({*self.voters, *self.outgoing, *self.learners}))

    def is_voter(self, server: ServerId) -> bool:
        """Return whether *server* has a vote, in either half."""
        return server in self.voters or server in self.outgoing

    def electors(self, candidate: ServerId) -> tuple[ServerId, ...]:
        """Return all voters of either half except *candidate*."""
        return tuple(other for other in self.members if other != candidate and self.is_voter(other))

    def others(self, server: ServerId) -> tuple[ServerId, ...]:
        """Return all members except *server*."""
        return tuple(other for other in self.members if other != server)
