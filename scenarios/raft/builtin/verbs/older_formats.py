"""The meanings that five verbs have on the built-in Raft before format 3. Released files depend on their steps."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from checker.raft.view import PRE_VOTE, PRE_VOTE_RESPONSE, REQUEST_VOTE, VOTE
from raftframe.effects import Timer
from scenarios.language import tree
from scenarios.raft import tree as raft
from scenarios.raft import verbs
from scenarios.raft.builtin.cluster import BuiltInCluster
from scenarios.raft.cluster import RaftCluster
from scenarios.runner.cluster.messages import Envelope
from scenarios.runner.dialect import Handlers
from scenarios.runner.errors import ActionError, NothingToActOn, NotReached, Unresolved
from scenarios.runner.run import ScenarioRun
from scenarios.runner.verbs import faults, messages
from scenarios.runner.verbs.acting import acting, not_running

MOST_ROUNDS: Final = 10


def elect(run: verbs.RaftRun, statement: raft.Elect) -> None:
    """Elect each server. Voters may stick to their leader, and the new leader's first messages wait in its outbox."""
    if statement.voters:
        verbs.elect(run, statement)
        return
    cluster = run.cluster
    for name in verbs.candidates(run, statement):
        if cluster.leads(name):
            raise NothingToActOn(f"{name} leads already, term {cluster.view(name).term}")
        if statement.refused and not _is_refused(cluster, name):
            run.fail("elect", f"{name} leads, term {cluster.view(name).term}", statement)
        if not statement.refused and not any(_campaign(cluster, name) for _ in range(MOST_ROUNDS)):
            view = cluster.view(name)
            raise NotReached(f"{name} was not elected in {MOST_ROUNDS} rounds: it is {view.role} in term {view.term}")


def _is_refused(cluster: RaftCluster, name: str) -> bool:
    """Check whether *name* loses an election. Voters refuse any old term, so it tries again with a newer one."""
    term = cluster.view(name).term
    if _campaign(cluster, name):
        return False
    return cluster.view(name).role != "follower" or cluster.view(name).term == term or _is_refused(cluster, name)


def _campaign(cluster: RaftCluster, name: str) -> bool:
    """Fire the election timer of *name* and deliver its messages about votes. Return whether it leads."""

    def fits(envelope: Envelope) -> bool:
        types = {envelope.source: (REQUEST_VOTE, PRE_VOTE), envelope.target: (VOTE, PRE_VOTE_RESPONSE)}.get(name, ())
        return cluster.setup.message_type(envelope.message) in types and cluster.control.can_move(envelope.packet)

    cluster.fire(name, Timer.ELECTION)
    while not cluster.leads(name) and (vote := next(filter(fits, cluster.messages.live), None)):
        cluster.deliver(vote, send_at_once=False)
    if not cluster.leads(name) and not cluster.is_running(name):
        raise ActionError(f"{name} reached a pause point before it was elected")
    return cluster.leads(name)


def expire(run: ScenarioRun[BuiltInCluster], statement: raft.Expire) -> None:
    """Fire the lease timer: the server forgets its leader."""
    running = not_running(run)

    def objection(name: str) -> str | None:
        has_leader = run.cluster.knows_leader(name)
        return running(name) or (None if has_leader else f"{name} knows no leader: no lease")

    for name in acting(run, statement, statement.servers, objection):
        run.cluster.fire(name, Timer.LEASE)


def client(run: verbs.RaftRun, statement: raft.Client) -> None:
    """Send a command at once: to the chosen server, else the leader, else the first server that the client reaches."""
    cluster, outcome = run.cluster, statement.outcome
    if statement.target is not None:
        run.resolver(statement).server(statement.target)  # raises for several
        names = acting(run, statement, (statement.target,))
    else:
        names = [
            name for name in filter(cluster.is_running, cluster.names) if (statement.client, name) not in cluster.cut
        ]
        with suppress(Unresolved):
            names = [leader] if (leader := run.resolver().server(verbs.LEADER)) in names else names
    follows = statement.target is None or statement.via or (outcome is not None and outcome.word != "redirected")
    operation = verbs.begin(run, statement, follows=follows)
    if names:
        cluster.ask(operation, names[0])
    else:
        operation.retry_at = cluster.clock.now
    if outcome is not None:
        verbs.wait(run, statement, operation, outcome)


HANDLERS: Handlers = {
    raft.Elect: elect,
    raft.Expire: expire,
    raft.Client: client,
    tree.Settle: messages.settle,
    tree.Restart: faults.restart,
}
