"""Lets the faults of a run end, and demands that the cluster works again. The demands come in this order:

1. A leader commits its log and leaves a joint configuration, although no client sends anything. A command would hide
   a leader that counts its replicas only when one arrives. Every member then applies all that is committed, and answers
   the requests that it has accepted. An error is an answer too.
2. A command succeeds, and all members get the same log and voters. No earlier request has waited for this command.
3. Several reads succeed at the same time, at any member.
4. A membership change succeeds. If a learner was asked to become a voter, the change is its promotion.
5. The requests of this check get answers too.
6. A leadership transfer succeeds, and gets an answer.
7. Every voter can campaign.
8. With pre-vote, a follower that has missed a command and timed out does not depose the leader.

Demands 6 and 7 replace the leader that the faults have left, so a timed check runs an experiment of `timing.py` in
their place. It also leaves out 4 and 8, since an experiment needs a server to spare.
Applying, not waiting for a command, 6 and 7 are the demand `strict_recovery`. Answering is `answers`, and 8 is
`availability`. If only a majority heals (`lasting_faults`), it gets the demands 1 to 3 and 5, and must give up a
transfer to a faulty server.

Time passes in the rounds of `fair.py`. A cluster that does not recover in them does not recover by luck
either.

A follower that no leader serves deposes one leader after the other. Each of them appends entries, which looks like
progress. So the servers lead in turn, and at last the followers wait for one leader as long as for a stuck one.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from itertools import cycle
from typing import Final, NamedTuple

from attrs import evolve

from checker.model.abilities import abilities_of
from checker.model.faults.table import STRICT_RECOVERY
from checker.model.faults.without import left_out
from checker.model.lanes import set_urgent
from checker.model.network import segment_kind
from checker.model.system import Deliver, Local
from checker.raft.features import CHANGES, ELAPSE, PARTIAL_EVENTS
from checker.raft.simulation.fair import FairScheduler
from checker.raft.simulation.hints import RaftHints
from checker.raft.simulation.loops import LoopFinder
from checker.raft.simulation.timing import TimeCheck, timed_seed
from checker.raft.view import (
    APPEND,
    CANDIDATE,
    FOLLOWER,
    LEADER,
    PRE_CANDIDATE,
    PRE_VOTE,
    ServerView,
    configuration_with,
)
from checker.runs.moves import DELIVER
from checker.runs.run import Run
from checker.simulation.guide import Inconclusive, Stuck
from checker.simulation.recovery import Demand, FaultEnding, NotRecovered, Recovery, part_of

LEADER_OUTSIDE_RATE: Final = 0.6  # the faults that last are those of a leader
HEALING_RATE: Final = 0.25  # a server heals although the majority could do without it
MOST_MOVES: Final = 6_000  # of one test, whose cluster keeps changing and never gets anywhere
MOST_IDLE_MOVES: Final = 200  # for each turn; messages that never cease make rounds long
EXACT_TURNS: Final = range(1, 4)  # of each server without progress; only these look ahead
HASTY_TURNS: Final = 2  # of each server without progress; few clusters recover after that
TERM_COUNTS: Final = 2  # for each server and demand; after so many, no follower deposes a leader
READS: Final = 3  # at the same time; a queue of reads can be wrong about its first, its last, or one in between
LEADERLESS, COMMIT, JOINT, COMMAND = "leader", "commit", "joint", "command"
LOGS, VOTERS, READ, CHANGE = "logs", "voters", "read", "change"
APPLY, ANSWER, TRANSFER, CAMPAIGN = "apply", "answer", "transfer", "campaign"
REQUEST: Final = "request"
DISRUPTION: Final = "undisturbed leader"
AVAILABILITY: Final = "availability"  # the demand
ATTEMPTS: Final = 3  # of a transfer or a campaign; an earlier transfer or an open RPC may spoil the first ones
TRANSFER_ROUNDS: Final = 4  # of heartbeats; a leader may hand over only after the target's next response


class UnmetCondition(NamedTuple):
    """A demand that is not met, a sentence about who waits for what, and the places of the servers that wait."""

    demand: str
    text: str
    servers: Sequence[int] = ()


class _Request(NamedTuple):
    kind: str
    leader: int
    term: int
    number: int
    first_output: int


class RaftRecoveryCheck(Recovery):
    """The end of *run* without faults. After so many *turns* of each server without progress, it is stuck.

    *time_check* returns the check of the servers' clocks that a seed selects, or None.
    """

    def __init__(
        self,
        guide: RaftHints,
        run: Run,
        ending: FaultEnding,
        turns: int,
        time_check: Callable[[Run, int], TimeCheck | None],
    ) -> None:
        self._without = left_out(run.rules.system)
        if "lasting_faults" in self._without:
            ending = ending._replace(keeps_faults=False)
        super().__init__(run, ending)
        self._is_strict = STRICT_RECOVERY not in self._without
        self._guide, self._turns, self._time_check = guide, turns, time_check
        timing = time_check(run, ending.seed)
        self._gone = self._find_minority() if ending.keeps_faults else self._find_gone()
        self._keeps_faults = ending.keeps_faults and bool(self._gone)
        self._fair = FairScheduler(guide, run, self._gone)
        self._servers = self._fair.servers
        self._loops = LoopFinder(run, guide.view)
        self._timing = None if self._gone and not self._keeps_faults else timing
        self._served = -1  # the term in which a command was answered
        self._requests: dict[object, _Request] = {}
        self._lowest_tried: dict[tuple[int, int, int], int] = {}  # the index of AppendEntries, by link and term
        self._terms: set[int] = set()  # the terms of the last entries of leaders that have not met the present demand
        self._last_move = len(run.moves) + MOST_MOVES
        self._standstill: Sequence[int] = ()  # the rounds of the last wait that has achieved nothing

    def _find_gone(self) -> list[int]:
        run, guide, gone = self._run, self._guide, self._ending.gone
        if "restart" in run.rules.kinds and run.may_spend("restarts"):
            return [gone] if gone is not None and gone < len(run.states) and self._can_do_without([gone]) else []
        down = [server for server, state in enumerate(run.states) if not guide.view(state).is_up]
        if down and not self._can_do_without(down):
            raise Inconclusive
        return down

    def _find_minority(self) -> list[int]:
        """Return the servers whose faults last: those that are down first, and often a leader."""
        random, minority = self._random, list[int]()
        order, has_leader = random.sample(self._servers, len(self._servers)), random.random() < LEADER_OUTSIDE_RATE
        order.sort(
            key=lambda at: (at != self._ending.gone, self._view(at).is_up, has_leader and self._view(at).role != LEADER)
        )
        for server in order:
            may_heal = minority and random.random() < HEALING_RATE
            if not may_heal and self._guide.can_do_without(self._run.states, [*minority, server]):
                minority.append(server)
        return sorted(minority)

    def _can_do_without(self, gone: Sequence[int]) -> bool:
        return self._guide.knows_voters(self._run) and self._guide.can_do_without(self._run.states, gone)

    def problem(self) -> Stuck | None:
        """Return how the cluster is stuck, or None if it recovers. Raise Inconclusive if it never comes to rest."""
        run = self._run
        was_patient, run.checks.is_patient = run.checks.is_patient, True
        self._choose_events(0)
        try:
            with run.observed_by(self._loops.record):
                stuck = super().problem()
        finally:
            run.replace_kind = None
        run.checks.is_patient = was_patient
        if self._keeps_faults and not self._is_still_majority(stuck):
            raise Inconclusive
        stuck = stuck or (self._timing.conclude() if self._timing else None)
        if stuck is not None and self._keeps_faults and self._guide.may_need_unseen(run, self._gone):
            raise Inconclusive
        return evolve(stuck, part=stuck.part or "lasting_faults") if stuck and self._keeps_faults else stuck

    def _is_still_majority(self, stuck: Stuck | None) -> bool:
        """A pending membership change can make a faulty server necessary. So can a server that has missed a change."""
        configurations = {str(self._guide.electorates(self._view(server))) for server in self._run.rules.nodes}
        is_split = stuck is not None and stuck.demand == LEADERLESS and len(configurations) > 1
        return not is_split and self._guide.can_do_without(self._run.states, self._gone)

    def conditions(self) -> Sequence[Demand]:
        """Return the first demand."""
        return (self._commit,)

    def probes(self) -> Sequence[Demand]:
        """Return the others."""
        first = self._serve_after_requests, self._read
        if self._keeps_faults:
            return *first, self._transfer_in_vain, self._answer_all
        further = self._change_members, self._answer_all, self._transfer, self._time if self._timing else self._campaign
        return *first, *further, self._return

    def restart(self, node: int) -> None:
        """Raise Inconclusive if the server cannot start."""
        is_down = not self._view(node).is_up or self._guide.has_exited(self._run.states[node])
        if is_down and not self._run.fire(node, "restart"):
            raise Inconclusive

    def end_faults(self) -> None:
        """Also deliver the old messages, and time the election."""
        run, crashing = self._run, () if self._keeps_faults else self._gone
        run.heal()
        # A leader never takes back what a follower has acknowledged, so only its successor refills a lost disk.
        has_lost_a_disk = any(run.used.get(budget) for budget in self._guide.sampled_only)
        for server in (*crashing, *(self._fair.leaders() if has_lost_a_disk else ())):
            run.fire(server, "crash")
        super().end_faults()
        self._fair.settle(backlog=len(run.sent))
        if self._timing is not None:
            self._timing.time_majority(self._gone) if self._keeps_faults else self._timing.time_election()
            self._last_move = len(run.moves) + MOST_MOVES

    # Servers

    def _view(self, server: int) -> ServerView:
        return self._guide.view(self._run.states[server])

    def _lack_of(self, server: int, demand: str, text: str) -> UnmetCondition:
        """Return the unmet *demand* for which *server* waits. Its name is the subject of *text*."""
        return UnmetCondition(demand, f"{self._name(server)} {text}", [server])

    def _name(self, server: int) -> str:
        return str(self._run.rules.actors[server])

    # Rounds

    def _achieve(self, lacking: Callable[[int], UnmetCondition | None]) -> None:
        """Take rounds until a leader lacks nothing. Raise NotRecovered if they achieve nothing."""
        try:
            self._take_rounds(lacking)
        finally:
            self._choose_events(0)

    def _take_rounds(self, lacking: Callable[[int], UnmetCondition | None]) -> None:
        run, count = self._run, len(self._servers)
        rounds, progress, turns, may_retry = [len(run.moves)], self._progress(), 0, True
        may_wake = True  # only once, since each election appends an entry, which looks like progress
        self._terms.clear()
        self._choose_events(turns)
        while self._unmet(lacking) is not None:
            if (leader := self._fair.leader()) is not None:
                self._terms.add(self._view(leader).log.last_term)
            self._choose_events(turns)
            is_quiet = self._fair.beat()
            if (unmet := self._unmet(lacking)) is None:
                return
            if is_quiet and len(rounds) > 1:
                is_quiet = self._fair.give_up_calls()
            keeps_turn = is_quiet and self._fair.fire_timers(
                len(rounds) - 1, keeps_leader=len(self._terms) > TERM_COUNTS * count, rotates=len(self._terms) > 1
            )
            earlier, progress = progress, self._progress()
            rounds = [*rounds, len(run.moves)] if progress == earlier else [len(run.moves)]
            self._fair.is_idle = len(rounds) > 1
            turns = turns + (not keeps_turn) if self._fair.is_idle else 0
            set_urgent(is_urgent=self._has_stalled(rounds, turns, HASTY_TURNS))
            if self._has_stalled(rounds, turns, self._turns):
                if self._backs_up(rounds[0]):
                    rounds, turns = [len(run.moves)], 0
                elif unmet.demand == LEADERLESS and may_retry and self._wins_a_second_campaign():
                    rounds, turns, may_retry = [len(run.moves)], 0, False
                elif not self._may_back_up_unseen(len(rounds) - 1):
                    if not (may_wake and self._wakes_up(lacking)):
                        self._standstill = rounds
                        raise NotRecovered(partial(self._stuck, unmet, rounds))
                    rounds, turns, may_wake = [len(run.moves)], 0, False
            # A livelock uses up the moves too, so a stretch without progress always gets its verdict.
            if rounds[0] > self._last_move or len(self._terms) > 2 * TERM_COUNTS * count:
                raise Inconclusive

    def _choose_events(self, idle_turns: int) -> None:
        """Avoid the events that look ahead. Their replacements rest on a probe, so a stalled cluster gets exact ones.

        An idle poll lets time pass at one server alone. No time is measured meanwhile: `RaftTicks` takes no polls.
        """
        guide, turns = self._guide, idle_turns // len(self._servers)
        if not guide.has_events_that_look_ahead or turns in EXACT_TURNS:
            self._run.replace_kind = None
        elif turns or (idle_turns and self._fair.busy_moves):  # a leader's polls may be what keeps the cluster busy
            self._run.replace_kind = guide.cautious_kind
        else:
            self._run.replace_kind = guide.forward_kind

    def _wakes_up(self, lacking: Callable[[int], UnmetCondition | None]) -> bool:
        """Check whether the cluster makes progress when all its timers fire. A hasty check does not try that.

        No time passes at a follower that hears its leader, so a thread that sleeps after an error would never wake.
        """
        before, first = self._progress(), len(self._run.moves)
        if self._turns > HASTY_TURNS and (check := self._time_check(self._run, timed_seed(0, 0))):
            check.outlast_timers(self._gone)
        return len(self._run.moves) > first and (self._progress() != before or self._unmet(lacking) is None)

    def _wins_a_second_campaign(self) -> bool:
        """Check whether a server is elected if it times out twice in a row.

        A candidate may ignore the request that makes it step down. Rivals that only take turns then never get a vote.
        """
        busy_moves = self._fair.busy_moves
        for server in sorted(2 * [*self._servers]):
            self._run.fire(server, "timeout")
            self._fair.settle()
            if self._fair.leader() is not None:
                return True
        self._fair.busy_moves = busy_moves
        return False

    def _has_stalled(self, rounds: Sequence[int], turns: int, patience: int) -> bool:
        """Check whether the idle *rounds*, with so many *turns* in all, have given each server *patience* turns."""
        is_busy = len(rounds) > 2 and rounds[-1] - rounds[0] > MOST_IDLE_MOVES * patience
        return is_busy or turns > patience * len(self._servers) + 1

    def _backs_up(self, first: int) -> bool:
        """Check whether a leader has tried the lowest index of its term in the later half of the moves from *first* on.

        It may go back one entry with each heartbeat (Raft §5.3). No log changes until it has found the match.
        """
        moves, is_lower = self._run.moves, False
        for place, move in enumerate(moves[first:], first):
            if move.verb == DELIVER and type(move.event) is Deliver:
                message = self._guide.reader.message(move.message)
                link = move.peer, move.actor, self._view(move.peer).term
                if message.type == APPEND and message.index is not None:
                    lowest = self._lowest_tried.get(link, message.index)
                    is_lower |= message.index < lowest and 2 * place > first + len(moves)
                    self._lowest_tried[link] = min(lowest, message.index)
        return is_lower

    def _may_back_up_unseen(self, idle_rounds: int) -> bool:
        """Check whether no message shows an index, and the leader has had too few rounds to go back through its log."""
        leader = self._fair.leader()
        if self._lowest_tried or leader is None:
            return False
        return idle_rounds <= self._view(leader).log.last_index + self._turns

    def _unmet(self, lacking: Callable[[int], UnmetCondition | None]) -> UnmetCondition | None:
        leader = self._fair.leader()
        return UnmetCondition(LEADERLESS, "no leader is elected") if leader is None else lacking(leader)

    def _progress(self) -> list[tuple[int, int, int | None]]:
        return [(view.log.last_index, view.commit, view.applied) for view in map(self._view, self._servers)]

    # Demands

    def _commit(self) -> None:
        self._achieve(self._unmet_quiet)
        if self._is_strict:
            applies = part_of(STRICT_RECOVERY)(partial(self._achieve, self._unmet_apply))
            self.prefer_failure_of([self._serve], applies)
            self.prefer_failure_of([self._serve], partial(self._answer_all, is_before_commands=True))

    def _unmet_apply(self, leader: int) -> UnmetCondition | None:
        led = self._view(leader)
        for server in self._fair.members(leader):
            if (done := self._view(server).last_applied) < led.commit:
                text = f"never applies the committed entry at index {done + 1} unless a further command arrives"
                return self._lack_of(server, APPLY, text)
        return None

    def _serve(self) -> None:
        for demand in self._guide.demands:
            self._achieve(partial(self._ask_leader, demand, demand))
        self._achieve(self._unmet_agreement)

    def _serve_after_requests(self) -> None:
        """Send a command, but first give the earlier requests all the time that they may need.

        A request without an effect may have been refused or lost, and an adapter does not tell. But if the command then
        makes it take effect, the leader had accepted it, and would have kept it waiting in an idle cluster.
        """
        first = self._fair.leader()
        assert first is not None, "the first demand has ended with one"
        before, stalled = self._view(first), []
        requests = self._earlier_requests(first) if self._is_strict and not self._may_await_command(first) else []

        def waiting() -> list[Local]:
            return [request for request in requests if not self._has_effect(first, request)]

        def lacking(leader: int) -> UnmetCondition | None:
            is_idle = self._view(leader).log_end == before.log_end  # some leaders append with each heartbeat
            return UnmetCondition(REQUEST, "") if is_idle and waiting() else None

        try:
            self._achieve(lacking)
        except NotRecovered:
            stalled, self._last_move = waiting(), len(self._run.moves) + MOST_MOVES
        rounds = self._standstill
        self._serve()
        late = [request for request in stalled if self._has_effect(first, request)]
        if late and (self._fair.leader(), self._view(first).term) == (first, before.term):
            name = late[0].kind if self._guide.meaning(late[0].kind) in CHANGES else f"{late[0].kind} {late[0].number}"
            unmet = self._lack_of(first, REQUEST, f"never completes `{name}` unless a further command arrives")
            with part_of(STRICT_RECOVERY):
                raise NotRecovered(partial(self._stuck, unmet, rounds))

    def _earlier_requests(self, leader: int) -> list[Local]:
        """Return the open promotions, and the requests that *leader* has got since it followed or timed out."""
        guide, found = self._guide, [*map(Local, self._open_promotions(leader))]
        for move in reversed(guide.moves_of(self._run)):
            if move.actor != leader or not move.is_step:
                continue
            kind = PARTIAL_EVENTS.get(move.kind, move.kind)
            if kind == "timeout" or (type(move.event) is Deliver and guide.reader.message(move.message).type == APPEND):
                break
            if isinstance(move.event, Local) and guide.meaning(kind) in ("command", "read", *CHANGES):
                found.append(Local(kind, move.event.number))
        return found

    def _has_effect(self, leader: int, request: Local) -> bool:
        """Check whether *request* has an answer, or whether *leader* has the voters that it asks for."""
        guide, event = self._guide, self._guide.reader.events[request.kind]
        if event.name not in CHANGES:
            return guide.answer(request.kind, request.number, guide.outputs_of(self._run)) is not None
        voters, gives_votes = guide.reader.voters(self._view(leader)), event.name in ("add", "change_voters")
        return all(voters.is_voter(name) == gives_votes for name in event.servers)

    def _open_promotions(self, leader: int) -> list[str]:
        """Return the event `add` of each learner for which that was the last request."""
        guide = self._guide
        last = {name: change for change, names in guide.requested_changes(self._run) for name in names}
        asked = [name for name in guide.reader.voters(self._view(leader)).learners if last.get(name) == "add"]
        return [kind for name in asked for kind in guide.kinds_of("add", guide.reader.names.index(name))]

    def _may_await_command(self, leader: int) -> bool:
        """A leader without an entry of its own term may wait for a command (Raft §5.4.2)."""
        return self._view(leader).log.last_term != self._view(leader).term

    def _unmet_quiet(self, leader: int) -> UnmetCondition | None:
        view = self._view(leader)
        if self._may_await_command(leader):
            return None
        if view.has_uncommitted:
            return self._lack_of(leader, COMMIT, f"leads, and never commits its entry at index {view.log.last_index}")
        return self._unmet_joint(leader)

    def _unmet_joint(self, leader: int) -> UnmetCondition | None:
        voters = self._guide.reader.voters(self._view(leader))
        text = f"leads, and never leaves the joint configuration {voters}"
        return self._lack_of(leader, JOINT, text) if voters.is_joint else None

    def _send(self, key: object, server: int, kind: str, leader: int) -> bool:
        """Send the request *key* to *server*, and again after a refusal or under a new leader. Return False if the
        server takes no such request.
        """
        run, term, known = self._run, self._view(leader).term, self._requests.get(key)
        answer = self._answer(key)
        if answer or (known is not None and answer is None and (known.leader, known.term) == (leader, term)):
            return True
        first_output = len(run.outputs)
        if not self._request(server, kind):
            return False
        number = run.used[run.rules.kinds[kind].budget] - 1  # the server may have ignored earlier tries
        self._requests[key] = _Request(kind, leader, term, number, first_output)
        return True

    def _request(self, server: int, kind: str) -> bool:
        return self._fair.request(server, kind) if self._fair.is_idle else self._run.fire(server, kind)

    def _answer(self, key: object) -> bool | None:
        """Return True if the request *key* has succeeded, False if it was refused, and otherwise None."""
        request = self._requests.get(key)
        return request and self._guide.answer(request.kind, request.number, self._run.outputs[request.first_output :])

    def _ask_leader(self, demand: str, key: object, leader: int) -> UnmetCondition | None:
        if self._send(key, leader, demand, leader):
            self._fair.settle()
        if not self._answer(key):
            return self._lack_of(leader, COMMAND, f"leads, and `{demand}` is never confirmed")
        self._served = self._requests[key].term if demand == self._guide.demands[0] else self._served
        return None

    def _unmet_agreement(self, leader: int) -> UnmetCondition | None:
        """A leader overwrites and commits older entries only with one of its own term, so it gets a command."""
        term = self._view(leader).term
        if term != self._served and (unmet := self._ask_leader(self._guide.demands[0], term, leader)):
            return unmet
        led, name = self._view(leader), self._name(leader)
        for server in self._fair.members(leader):
            view = self._view(server)
            if view.log_end != led.log_end:
                ends = f"it ends at index {view.log.last_index}, and that of the leader {name} at {led.log.last_index}"
                return UnmetCondition(
                    LOGS, f"the log of {self._name(server)} never equals the leader's: {ends}", [server]
                )
            if view.commit != led.log.last_index:
                return self._lack_of(server, LOGS, f"never commits the last entry of the leader {name}")
            if view.applied != led.applied:
                return self._lack_of(server, LOGS, f"never applies what the leader {name} has applied")
            # A Raft may show its voters only at the leader.
            voters = [configuration_with(one.members, one.outgoing) for one in (view, led) if one.members]
            if len({*voters}) > 1:
                text = f"has the log of the leader {name}, but keeps the voters {voters[0]} in place of {voters[1]}"
                return self._lack_of(server, VOTERS, text)
        return self._unmet_joint(leader)

    def _read(self) -> None:
        """Read at any members. Some Rafts read only at the leader, so followers count once one has answered."""
        guide, run, leader = self._guide, self._run, self._fair.leader()
        kinds = [kind for kind in guide.kinds_of("read") if run.may_spend(run.rules.kinds[kind].budget)]
        if not kinds or leader is None:
            return
        places = run.random.choices(self._fair.members(leader), k=2)
        readers = [run.random.choice(places) for _ in range(READS)]

        def lacking(leader: int) -> UnmetCondition | None:
            reads = [((READ, at), server) for at, server in enumerate(readers) if server in self._fair.members(leader)]
            taken = [(key, server) for key, server in reads if self._send(key, server, kinds[-1], leader)]
            self._fair.settle()
            guide.followers_answer_reads |= any(server != leader and self._answer(key) for key, server in taken)
            for key, server in taken:
                if not self._answer(key) and (server == leader or guide.followers_answer_reads):
                    text = f"{self._name(leader)} leads, and a read at {self._name(server)} gets no answer"
                    return UnmetCondition(READ, text, [server])
            return None

        self._achieve(lacking)

    def _change_members(self) -> None:
        """Add a voter or a learner, or remove a follower. A Raft may refuse some changes, so all are tried."""
        guide, run, first = self._guide, self._run, self._fair.leader()
        if first is None or self._gone or self._timing or not run.may_spend("changes"):
            return
        before = guide.reader.voters(self._view(first))
        voters = guide.electorates(self._view(first))[0]
        kinds = [kind for one in self._servers if one not in voters for kind in guide.kinds_of("add", one)]
        kinds += [kind for one in voters if one != first for kind in guide.kinds_of("remove", one)]
        strangers = [one for one in self._servers if one not in guide.members(self._view(first))]
        kinds += [kind for one in strangers for kind in guide.kinds_of("demote", one)]
        run.random.shuffle(kinds)
        tries = cycle(self._open_promotions(first) or kinds)

        def lacking(leader: int) -> UnmetCondition | None:
            if guide.reader.voters(self._view(leader)) == before and self._unmet_quiet(leader) is None:
                self._request(leader, next(tries))
                self._fair.settle()
            if guide.reader.voters(self._view(leader)) != before:
                return None
            return self._lack_of(leader, CHANGE, f"leads, and no membership change from {before} succeeds")

        if kinds:
            self._achieve(lacking)
            self._achieve(self._unmet_agreement)

    @part_of("answers")
    def _answer_all(self, *, is_before_commands: bool = False) -> None:
        """A removed server may never learn the outcome of its requests, so only members count.

        A leader may wait for a new server to catch up, so nothing is demanded if that server stays faulty.
        """
        gone = {self._guide.reader.names[server] for server in self._gone}
        joining = (names for change, names in self._guide.requested_changes(self._run) if change != "remove")

        def lacking(leader: int) -> UnmetCondition | None:
            if is_before_commands and self._may_await_command(leader):
                return None
            waiting = [server for server in self._fair.members(leader) if self._view(server).open_requests]
            for server in waiting:
                if (
                    server != leader and self._fair.is_idle
                ):  # a request may time out; the leader has heartbeats for that
                    self._run.fire(server, ELAPSE)
            for server in waiting:
                if requests := self._view(server).open_requests:
                    return self._lack_of(server, ANSWER, f"never answers `{requests[0]}`, not even with an error")
            return None

        if "answers" not in self._without and (not gone or all(map(gone.isdisjoint, joining))):
            self._achieve(lacking)

    def _voters(self, leader: int) -> list[int]:
        return [server for server in self._guide.electorates(self._view(leader))[0] if server in self._servers]

    def _settled_leader(self) -> int:
        """Return the leader, once all members have its log."""
        self._achieve(self._unmet_agreement)
        leader = self._fair.leader()
        assert leader is not None, "that demand needs one"
        return leader

    @part_of(STRICT_RECOVERY)
    def _transfer(self) -> None:
        """No election timer fires during an attempt: the target could win by luck after a transfer has failed."""
        guide, run = self._guide, self._run
        if not self._is_strict or self._gone or self._timing or not guide.kinds_of("transfer"):
            return
        order = run.random.sample(self._servers, len(self._servers))
        self._end_campaigns()
        for attempt in range(ATTEMPTS):
            if attempt and (earlier := self._fair.leader()) is not None:
                guide.let_time_pass(run, earlier, idle_rounds=1)
                self._fair.settle()
            leader = self._settled_leader()
            targets = [server for server in order if server != leader and server in self._voters(leader)]
            if not targets or not run.may_spend("transfers"):
                return
            target = targets[0]
            if self._hands_over(leader, target):
                self._achieve(self._unmet_agreement)
                self._answer_all()
                return
        text = f"an undisturbed leadership transfer fails {ATTEMPTS} times, most recently from {self._name(leader)} to"
        raise NotRecovered(
            partial(self._stuck, UnmetCondition(TRANSFER, f"{text} {self._name(target)}", [target]), [len(run.moves)])
        )

    def _transfer_in_vain(self) -> None:
        """Ask for a transfer to a faulty voter. The leader must take commands again (thesis §3.10)."""
        guide, leader = self._guide, self._settled_leader()
        targets = [server for server in guide.electorates(self._view(leader))[0] if server in self._gone]
        if any(self._run.fire(leader, kind) for target in targets for kind in guide.kinds_of("transfer", target)):
            self._achieve(partial(self._ask_leader, guide.demands[0], TRANSFER))

    def _end_campaigns(self) -> None:
        """Let the members time out that still campaign, although they have the leader's log.

        The target of an earlier transfer may stay a candidate until its election timeout, and ignore TimeoutNow
        meanwhile. The fair scheduler never fires that timer, because the server hears its leader.
        """
        for server in self._fair.members(self._settled_leader()):
            if self._view(server).role in (CANDIDATE, PRE_CANDIDATE) and self._run.fire(server, "timeout"):
                self._fair.settle()
                self._fair.beat()

    def _hands_over(self, leader: int, target: int) -> bool:
        self._run.replace_kind = None  # an idle poll could fire an election timer
        self._run.fire(leader, self._guide.kinds_of("transfer", target)[0])
        self._fair.settle()
        for _ in range(TRANSFER_ROUNDS):
            if self._fair.leader() != target:
                self._fair.give_up_calls()
                self._fair.beat()
        return self._fair.leader() == target

    @part_of(STRICT_RECOVERY)
    def _campaign(self) -> None:
        """Let each follower time out before it hears of the others. The leader has campaigned already."""
        if not self._is_strict:
            return
        untried = self._servers
        self._settled_leader()
        self._fair.candidates.clear()  # a voter may also campaign in the rounds between two attempts
        # The thread with the election timer may still retry an RPC to a server that is gone. Each attempt fails one.
        for _ in range(ATTEMPTS * self._guide.turns if self._gone else ATTEMPTS):
            leader = self._settled_leader()
            untried = [server for server in untried if server in self._voters(leader) and not self._campaigns(server)]
            if not untried:
                return
            end = len(self._run.moves)
            self._fair.settle()
            self._fair.give_up_calls()
        unmet = self._lack_of(untried[0], CAMPAIGN, "is a voter, and never campaigns when it hears no leader")
        raise NotRecovered(partial(self._stuck, unmet, [end]))

    def _campaigns(self, server: int) -> bool:
        if self._view(server).role == LEADER or server in self._fair.candidates:
            return True
        self._guide.end_leases(self._run, server)
        run, known = self._run, len(self._run.sent)
        if run.fire(server, "timeout"):
            connects = any(segment_kind(packet.message) == "connect" for packet in run.sent[known:])
            if connects and not self._guide.traits.greetings():
                return True  # a pre-vote leaves only when its connection is open
            self._fair.work()
        sent = (self._guide.reader.message(packet.message) for packet in run.sent[known:] if packet.source == server)
        return self._view(server).role != FOLLOWER or any(message.type == PRE_VOTE for message in sent)

    @part_of(AVAILABILITY)
    def _return(self) -> None:
        """Let a follower time out that lacks a committed entry. It can get no pre-votes (dissertation §9.6)."""
        run, system = self._run, self._run.rules.system
        [has_prevote, *_] = abilities_of(system).settings.get("prevote", [True])
        is_demanded = AVAILABILITY not in self._without and has_prevote is True
        if not is_demanded or "prevote" not in self._guide.reader.features or self._gone or self._timing:
            return
        text = "lacks a committed entry, and deposes a healthy leader when it times out, despite pre-vote"
        self._end_campaigns()
        for _ in range(ATTEMPTS):
            leader = self._settled_leader()
            if (follower := self._leave_behind(leader)) is None:
                return
            term = self._view(leader).term
            for _ in range(ATTEMPTS):
                run.fire(follower, "timeout")
            self._fair.settle()
            run.schedule(packet for packet in run.flight if packet.target == follower)
            self._fair.settle()
            self._fair.beat()
            if (self._fair.leader(), self._view(leader).term) == (leader, term):
                return
            unmet = self._lack_of(follower, DISRUPTION, text)
        raise NotRecovered(partial(self._stuck, unmet, [len(run.moves)]))

    def _leave_behind(self, leader: int) -> int | None:
        """Commit a command while the messages to one follower are delayed. Return that one, unless this fails."""
        guide, run, last = self._guide, self._run, self._view(leader).log.last_index
        spare = [one for one in self._voters(leader) if one != leader and guide.can_do_without(run.states, [one])]
        run.replace_kind = None  # an idle poll could fire an election timer
        run.lose_flight()
        if not (spare and run.fire(leader, guide.demands[0])):
            return None
        others = FairScheduler(guide, run, spare[:1])
        others.settle()
        for _ in range(TRANSFER_ROUNDS):
            if self._view(leader).commit <= last:
                others.beat()
        return spare[0] if self._view(leader).commit > last and self._fair.leader() == leader else None

    def _time(self) -> None:
        assert self._timing is not None, "the caller has looked"
        if not self._timing.run_experiment(self._fair.members(self._settled_leader())):
            self._last_move = len(self._run.moves) + MOST_MOVES
            self._achieve(self._unmet_agreement)  # the cluster may be stuck, and not only slow

    # The result

    def _stuck(self, unmet: UnmetCondition, rounds: Sequence[int]) -> Stuck:
        leader, fault = self._fair.leader(), "unreachable" if self._keeps_faults else "gone"
        without = f", with {' and '.join(map(self._name, self._gone))} {fault}" if self._gone else ""
        about = {"demand": unmet.demand, "waiting": " ".join(map(self._name, unmet.servers))}
        if leader is not None and len(self._guide.members(self._view(leader))) < len(self._run.states):
            about["members"] = " ".join(map(self._name, self._fair.members(leader)))
        # If messages never cease, each heartbeat adds to them. The loop is then that of the first such messages.
        first, last = self._fair.busy_moves or (rounds[0], rounds[-1])
        loop, end = None, rounds[0]
        if len(rounds) > 1:
            loop = self._loops.loop(first, last, first if self._fair.busy_moves else rounds[-2])
            end = last
        is_excused = self._guide.excuse(self._run, unmet.demand)
        return Stuck(
            unmet.demand,
            f"even after message loss has stopped{without}, {unmet.text}",
            loop or (end, end),
            {name: text for name, text in about.items() if text},
            is_excused,
            is_endless=loop is not None,
        )
