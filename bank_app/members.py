"""Adds and removes the servers of a running bank."""

from __future__ import annotations

import time
from collections.abc import Callable

from raftframe.client import Client
from raftframe.configuration import Address, Configuration
from raftframe.effects import Done, Outcome, Refused, Unknown
from raftframe.ids import ServerId
from raftframe.membership import Change
from raftframe.quorum import is_quorum

_PAUSE_S = 0.05
_STATUS_TIMEOUT_S = 1.0


def add_member(client: Client, name: ServerId, address: Address, *, timeout_s: float) -> Outcome:
    """Add the server *name*, which runs at *address*. `Done` has the new configuration.

    It is a learner until it has the log, so a server that does not answer costs the cluster nothing. After a timeout it
    stays a learner, and a second call continues.
    """
    end_s = time.monotonic() + timeout_s
    members = current_members(client)
    if members is not None and members.is_voter(name):
        return Refused(f"{name} is a voter already: {members}")
    if members is not None and name in members and dict(members.addresses).get(name) != address:
        return Refused(f"{name} is a learner with another address: remove it first")
    if members is None or name not in members:
        outcome = _change(client, Change(learners=(name,), addresses={name: address}), lambda now: name in now, end_s)
        if not isinstance(outcome, Done):
            return outcome
    outcome = _change(client, Change(voters=(name,)), lambda now: now.is_voter(name), end_s)
    if isinstance(outcome, Refused):
        return Refused(f"{name} is only a learner ({outcome.reason}). Start it and add it again, or remove it")
    return outcome


def remove_member(client: Client, name: ServerId, *, timeout_s: float) -> Outcome:
    """Remove the server *name*, unless too few of the others answer. `Done` has the new configuration."""
    end_s = time.monotonic() + timeout_s
    members = current_members(client)
    if members is not None:
        if name not in members:
            return Refused(f"{name} is not a member of {members}")
        others = [voter for voter in members.voters if voter != name]
        silent = [
            one for one in others if one in client.servers and not client.status(one, timeout_s=_STATUS_TIMEOUT_S)
        ]
        if silent and not is_quorum({*others} - {*silent}, others):
            return Refused(f"{', '.join(silent)} does not answer, so without {name} no majority would be left")
    return _change(client, Change(removed=(name,)), lambda now: name not in now, end_s)


def current_members(client: Client, *, timeout_s: float = _STATUS_TIMEOUT_S) -> Configuration | None:
    """Return the configuration of the server that has committed most, or None if no server tells it."""
    found = []
    for server in client.servers:
        status = client.status(server, timeout_s=timeout_s)
        if status is not None and (members := client.members(server, timeout_s=timeout_s)) is not None:
            found.append(((status.commit_index, status.role == "leader"), members))
    return max(found, key=lambda one: one[0])[1] if found else None


def _change(client: Client, change: Change, is_done: Callable[[Configuration], bool], end_s: float) -> Outcome:
    """Ask for *change* until it is committed or the time is up. A leader refuses it for a moment after an election or
    another change, and while the new voter catches up.
    """
    may_be_done = False
    while True:
        outcome = client.reconfigure(change, timeout_s=max(_STATUS_TIMEOUT_S, end_s - time.monotonic()))
        may_be_done = may_be_done or isinstance(outcome, Unknown)
        if isinstance(outcome, Refused) and "would change nothing" in outcome.reason:  # said of a committed one only
            members = current_members(client)
            return Done(str(members)) if members is not None and is_done(members) else outcome
        is_passing = isinstance(outcome, Refused) and any(word in outcome.reason for word in (" yet", "catch up"))
        if isinstance(outcome, Done):
            return outcome
        if time.monotonic() > end_s or not (is_passing or isinstance(outcome, Unknown)):
            return Unknown() if may_be_done else outcome
        time.sleep(_PAUSE_S)


def describe_change(outcome: Outcome) -> str:
    """Return the *outcome* of a change as a sentence for the user."""
    match outcome:
        case Done(members):
            return f"ok, the members are {members}"
        case Refused(reason):
            return f"not done: {reason}"
    return "unknown: the cluster did not answer, so the change may or may not take effect; `status` shows the members"
