"""Lets everything happen in a run of Raft that needs no timer: messages, background work, and the end of RPCs."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence

from checker.model.network import segment_kind
from checker.raft.features import FAIL_CALL, MOST_OPEN_CALLS
from checker.runs.moves import DELIVER, DISCONNECT
from checker.runs.run import MOST_MESSAGES, Packet, Run


def give_up_calls(servers: Iterable[int], fail_call: Callable[[int], bool], sent: Callable[[], int]) -> bool:
    """Let the open RPCs of *servers* fail, and check whether there were any. *sent* counts the messages.

    A server may call again at once. Its other RPCs then stay open until the next time.
    """
    has_failed = False
    for server in servers:
        known = sent()
        for _ in range(MOST_OPEN_CALLS):
            if sent() > known or not fail_call(server):
                break
            has_failed = True
    return has_failed


class RunScheduler:
    """Lets everything happen in *run* that needs no timer. *background* names the events of background work.

    servers: the places of the servers that take part; those that are *gone* get no message.
    busy_moves: the first stretch of moves since which messages have not ceased, or None.
    """

    def __init__(self, run: Run, background: Sequence[str], gone: Collection[int] = ()) -> None:
        self.run, self.background = run, background
        self.servers = [server for server in range(len(run.states)) if server not in gone]
        self.busy_moves: tuple[int, int] | None = None

    def settle(self, backlog: int = 0) -> bool:
        """Run until the cluster is quiet. Return False if it is still busy long after a *backlog* of messages."""
        first = len(self.run.moves)
        limit = MOST_MESSAGES * len(self.run.states) + 4 * backlog
        is_quiet = self.run.settle(limit, deliver=self.deliver_next, work=self.work)
        self.busy_moves = None if is_quiet else self.busy_moves or (first, len(self.run.moves))
        return is_quiet

    def deliver_next(self) -> bool:
        """Give the oldest message its turn. Return False if none waits."""
        if not self.run.sent:
            return False
        self.deliver(self.run.pop_sent())
        return True

    def deliver(self, packet: Packet) -> bool:
        """Deliver *packet*, unless its target is gone or its link is cut."""
        return packet.target in self.servers and self.run.deliver_in_turn(packet)

    def work(self) -> bool:
        """Give each server a turn for each kind of background work, and check whether one had any."""
        has_worked = False
        for server in self.servers if self.background else ():
            for kind in self.background:
                has_worked |= self.try_work(server, kind)
        return has_worked

    def try_work(self, server: int, kind: str) -> bool:
        """Let the background event *kind* happen at *server*, and check whether it had work."""
        return self.run.fire(server, kind)

    def fail_call(self, server: int) -> bool:
        """Let *server* get past a silent peer. It may call its peers in turn, or wait until all RPCs have ended."""
        return self.run.fire(server, FAIL_CALL) or self._refuse(server)

    def request(self, server: int, kind: str) -> bool:
        """Give *server* the request *kind*. If it takes none, end its calls first: it may have only one thread."""
        for _ in self.run.states:
            if self.run.fire(server, kind):
                return True
            if not (self.fail_call(server) and self.settle()):
                break
        return False

    def _refuse(self, server: int) -> bool:
        """End a `connect` of *server* to a peer that is gone. No `fail_call` ends one that is still in flight."""
        run = self.run
        gone = (peer for peer in range(len(run.states)) if run.rules.is_tcp and peer not in self.servers)
        return any(self._is_connecting(server, peer) and run.disconnect(server, peer) for peer in gone)

    def _is_connecting(self, server: int, peer: int) -> bool:
        """Check whether a `connect` is in flight, or is the last thing that has happened between two servers."""
        messages = [one.message for one in self.run.flight if (one.source, one.target) == (server, peer)]
        moves = (move for move in reversed(self.run.moves) if move.verb in (DELIVER, DISCONNECT))
        last = next((move for move in moves if {move.actor, move.peer} == {server, peer}), None)
        if last is not None and last.actor == peer and last.has_message:
            messages.append(last.message)
        return any(segment_kind(message) == "connect" for message in messages)

    def give_up_calls(self) -> bool:
        """Let the open RPCs fail, and deliver what follows. Return False if messages go on."""
        give_up_calls(self.servers, self.fail_call, lambda: len(self.run.sent))
        is_quiet = not self.run.sent or self.settle()
        # A blocking `connect` holds up its thread's queue, whose next item may connect again. A real one fails at once.
        for _ in range(MOST_OPEN_CALLS if FAIL_CALL in self.run.rules.kinds else 0):
            if not (is_quiet and sum(map(self._refuse, self.servers))):
                break
            is_quiet = self.settle()
        return is_quiet
