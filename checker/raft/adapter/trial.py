"""Tests an adapter on a run without faults: an election, two commands, a second election, and a restart.

Even a Raft with bugs elects a leader and commits in this run. If the views do not show that, the adapter is to blame,
and the error says which of its parts. A later step that a bug of the Raft can spoil refuses nothing: the suite has a
file for it, whose failure then names the *doubt* about the adapter.

The run uses live nodes. If it shows any trouble, it is repeated on saved states, which try every timer and explain each
error; only that second run can refuse an adapter. It compares the states of threads only if the first run has lacked
that, since a snapshot costs as much as dozens of their polls.

The *probes* at the end of this module find out whether a Raft does at all what some files are about.
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import closing, nullcontext, suppress
from functools import partial, wraps
from operator import attrgetter
from typing import Final, cast

from attrs import fields, frozen

from checker.errors import UsageError
from checker.model.describing.description import show
from checker.model.describing.tracebacks import explanation_of
from checker.model.forward import FORWARD
from checker.model.live import LiveNodes, StaleState
from checker.model.preemption import PREEMPTION
from checker.model.step_runner import describe_error
from checker.model.support.activity import ACTIVITY, CommandPhase
from checker.model.support.advice import IN_MESSAGE, IN_SERVER, phrase
from checker.model.system import Deliver, Event, Local, State, Step
from checker.objects.world.network.packets import Segment
from checker.raft.adapter.commands import NumberPattern, describe_difference, differ_only_in_number, number_pattern
from checker.raft.adapter.errors import AdapterError, ImpossibleValueError
from checker.raft.adapter.fault_free import MOST_MESSAGES, FaultFreeRun, first_leader, without_snapshots
from checker.raft.adapter.live import timer_names
from checker.raft.adapter.properties import server_of
from checker.raft.adapter.steps import Stepper
from checker.raft.adapter.views import AdaptedServer, Confirmation
from checker.raft.features import EXPIRE_LEADER, FAIL_CALL
from checker.raft.view import (
    APPEND,
    APPENDED,
    LEADER,
    OTHER,
    PRE_VOTE,
    REQUEST_VOTE,
    VOTE,
    VOTE_TYPES,
    MessageView,
    ServerView,
)
from checker.runs.run import Found, Packet

MOST_UNSEEN_WORK: Final = 16  # background events in a row that show no effect; live nodes cannot tell if they have one
MOST_ROUNDS: Final = 8
_MUST_GIVE: Final = phrase("message_gives", "message= must give")

Probe = Callable[[Stepper], bool]


@frozen
class TrialResult:
    """The facts that a run without faults has shown of a Raft.

    worked: the events without a budget that did something.
    working_timers: the timers that have fired when the event `timer` did something, each as the role of its server and
        its name. The name is empty for an event of the user's, such as `tick`.
    shown: the fields that had a value, such as `vote` and `message.term`.
    types: the types of the messages.
    greetings: the types of those that were sent before any timer.
    sticks_after_start: a new server ignores candidates until it campaigns itself.
    sticks: a follower ignores candidates until it stands itself.
    forgets: an event lets a follower forget its leader, and keep its term.
    has_lease: the leader has answered a read without asking anybody.
    doubts: what has gone wrong with a feature, by its name. The adapter or the Raft may be the cause.
    is_whole: the run has reached its end. *error* is the mistake of the adapter that has ended it, if any.
    election_ticks: the events `elapse` before the first campaign, if only the clock has driven the run.
    command_pattern: the `number_pattern` of the commands in the log.
    """

    worked: frozenset[str]
    shown: frozenset[str]
    types: frozenset[str]
    greetings: frozenset[str]
    sticks_after_start: bool
    sticks: bool
    forgets: bool
    has_lease: bool
    doubts: Mapping[str, str]
    is_whole: bool
    error: AdapterError | None
    working_timers: frozenset[tuple[str, str]] = frozenset()
    election_ticks: int = 0
    command_pattern: NumberPattern | None = None


def run_trial(
    stepper: Stepper, features: Collection[str], live: Callable[[Stepper], LiveNodes | None] = lambda _: None
) -> TrialResult:
    """Return what the run has shown. Raise AdapterError if the servers cannot even be made and read."""
    with FORWARD, PREEMPTION.only_if(False):
        compares_states = True
        with suppress(Exception, SystemExit, StaleState):  # the second run meets it again
            if (nodes := live(stepper.facts.original)) is not None:
                with closing(nodes):
                    result = Trial(stepper, features, nodes).result()
                if result.is_whole and not result.doubts:
                    return result
                compares_states = stepper.expiry(EXPIRE_LEADER) in stepper.events  # see `expire_silently`
        with nullcontext() if compares_states else without_snapshots(stepper):
            return Trial(stepper, features, tries_every_timer=True).result()


def _show_progress(text: str) -> None:
    """Replace the terminal's current line with *text*."""
    if sys.stderr is not None and sys.stderr.isatty():
        print(f"\r\x1b[K{text}", end="", file=sys.stderr, flush=True)


class RaftRaised(Exception):
    """A server went wrong after the first election. That is a finding: the search or the scenario reports it."""


class TrialError(AdapterError):
    """The views do not show what must have happened.

    `what` says that in one line. `facts` adds the state of the cluster, and the message also has the way out.
    """

    facts = ""
    what = ""


class Trial(FaultFreeRun):
    """The checks, and what they have seen. `sent` has each message, with its sender before and after the step."""

    may_be_bootstrapped = False  # s1 may lead from its start, so that the others can join it

    def __init__(
        self,
        stepper: Stepper,
        features: Collection[str] = (),
        live: LiveNodes | None = None,
        *,
        tries_every_timer: bool = False,
    ) -> None:
        stepper = stepper.facts.original  # the checks expect the commands 0 and 1
        self.stepper, self.features, self.tries_every_timer = stepper, features, tries_every_timer
        try:
            super().__init__(stepper, stepper.free_kinds, live)
        except UsageError:
            raise
        except Exception as error:
            raise AdapterError(f"creating a server raised {describe_error(error)}") from error
        self.run.on_step = self.observe
        self.may_have_queued: set[int] = set()  # these servers may have left work to their timer
        self.unseen_work: Counter[int] = Counter()  # the steps of each server since its last visible one
        self.sent: list[tuple[MessageView, ServerView, ServerView]] = []
        self.answers: list[Confirmation] = []
        self.open_requests: set[tuple[str, ...] | None] = set()  # those that s1 has shown since before its last command
        self.worked: set[str] = set()
        self.working_timers: set[tuple[str, str]] = set()
        self.shown: set[str] = set()
        self.doubts: dict[str, str] = {}
        self.has_elected = self.was_joint = self.sticks = self.sticks_after_start = False
        self.greetings: frozenset[str] = frozenset()
        self.has_lease = self.forgets = False
        self.command_pattern: NumberPattern | None = None
        self.reads_messages = len(self.names) > 1
        self.has_read_all = False  # from then on, only the Raft can be wrong

    # --- the run ------------------------------------------------------------------------------------------------------

    def result(self) -> TrialResult:
        is_whole, error, checks = False, None, list(self.checks())
        try:
            for number, (title, check) in enumerate(checks, 1):
                _show_progress(f"validating the adapter: {title} ({number}/{len(checks)})")
                with (
                    ACTIVITY.during(CommandPhase.VALIDATION),
                    ACTIVITY.task(f"{CommandPhase.VALIDATION}, check {number} of {len(checks)}"),
                ):
                    check()
            is_whole = True
        except AdapterError as mistake:
            error = None if self.has_read_all and isinstance(mistake, ImpossibleValueError) else mistake
        except RaftRaised:
            pass
        finally:
            _show_progress("")
        return TrialResult(
            worked=frozenset(self.worked),
            shown=frozenset(self.shown),
            types=self.types,
            greetings=self.greetings,
            sticks_after_start=self.sticks_after_start,
            sticks=self.sticks,
            forgets=self.forgets,
            has_lease=self.has_lease,
            doubts=self.doubts,
            is_whole=is_whole,
            error=error,
            working_timers=frozenset(self.working_timers),
            command_pattern=self.command_pattern,
        )

    def checks(self) -> Iterator[tuple[str, Callable[[], None]]]:
        yield "start", self.check_start
        yield "election", self.check_election
        yield "commands", self.check_commands
        if self.reads_messages:
            yield "messages", self.check_messages
        if "reads" in self.features:
            yield "reads", partial(self.try_feature, "reads", self.check_reads)
        yield "features", self.check_features
        for feature, check, servers in ("learners", self.check_learners, 2), ("joint", self.check_joint_change, 3):
            if feature in self.features and len(self.names) >= servers:
                yield feature, partial(self.try_feature, feature, check)
        yield "failover", self.try_failover
        if "persistence" in self.features:
            yield "restart", self.check_restart

    def try_feature(self, feature: str, check: Callable[[], None]) -> None:
        """Run *check*, and put the cluster back."""
        before = self.checkpoint()
        try:
            check()
        except TrialError as error:
            self.doubts[feature] = error.what
        except RaftRaised:
            pass
        self.restore(before)

    def explain(self, name: str, event: Event, error: BaseException) -> BaseException:
        if self.has_elected:
            return RaftRaised()
        what = self.stepper.reader.describe(event.message) if isinstance(event, Deliver) else cast(Local, event).kind
        return self.wrong(f"{name} raised {describe_error(error)} on {what}{explanation_of(error)}")

    def observe(self, server: int, state: State, event: Event, step: Step) -> None:
        before, after, read = server_of(state).view, server_of(step.state).view, self.stepper.reader.message
        self.has_elected |= after.role == LEADER
        self.was_joint |= bool(after.outgoing)
        self.answers += [output for output in step.outputs if isinstance(output, Confirmation)]
        self.shown.update(_shown(after))
        if server == 0:
            self.open_requests.add(after.open_requests)
        for message in [read(send.message) for send in step.sends]:
            self.sent.append((message, before, after))
            self.shown.update(f"message.{field}" for field in _shown(message))
        if step.sends or step.outputs or after != before:
            self.unseen_work[server] = 0
        elif not (after.role == LEADER and isinstance(event, Deliver)) and event != Local("expire"):
            self.may_have_queued.add(server)

    def try_work(self, server: int, kind: str) -> bool:
        if kind == "timer" and not self.is_timer_due(server):
            return False
        before = self.server(self.names[server])
        timers = (timer_names(self.stepper, self.run.nodes, before) or [""]) if kind == "timer" else ()
        if not super().try_work(server, kind):
            return False
        self.working_timers.update(
            (before.role, name) for name in timers if name in (self.run.moves[-1].choice or name)
        )
        self.worked.add(kind)
        self.unseen_work[server] += 1
        if self.unseen_work[server] > MOST_UNSEEN_WORK and not self.run.can_fork:
            raise StaleState
        return True

    def is_timer_due(self, server: int) -> bool:
        """Check whether *server* shows unfinished work. A timer that finds none has to be undone by a replay."""
        view, has_queued = self.view(self.names[server]), server in self.may_have_queued
        self.may_have_queued.discard(server)
        if has_queued or self.tries_every_timer or "timer" in self.worked or self.stepper.facts.connects_later:
            return True
        if view.has_unapplied:
            return True
        requests = self.run.used.get("commands", 0) + self.run.used.get("reads", 0)
        return view.role == LEADER and (view.has_uncommitted or len(self.answers) < requests)

    def settle(self, backlog: int = 0) -> bool:
        if super().settle(backlog):
            return True
        if self.has_elected:
            raise RaftRaised
        raise self.wrong(f"the servers are still sending after {MOST_MESSAGES} messages, without any timer")

    def beat_until(self, holds: Callable[[], bool]) -> bool:
        for _ in range(MOST_ROUNDS):
            self.settle()
            if holds():
                return True
            self.take("s1", "heartbeat")
        return False

    def elect_first(self) -> None:
        self.take("s1", "timeout")
        self.finish_election()

    def commit(self) -> None:
        self.beat_until(lambda: self.take("s1", "command"))
        self.beat_until(lambda: self.first.commit == self.first.log.last_index)

    def elect_and_commit(self) -> None:
        self.elect_first()
        self.commit()

    def wrong(self, what: str) -> AdapterError:
        rows = [
            f"\n  {name}: {view.role}, term {view.term}, vote {view.vote}, commit {view.commit}, applied "
            f"{view.applied}, "
            f"terms of the log {list(view.log.terms)}"
            for name, view in ((name, self.view(name)) for name in self.names)
        ]
        last = "".join(f"\n  {text}" for text in [*dict.fromkeys(str(view) for view, _, _ in self.sent)][-6:])
        messages = f"\nthe last messages:{last}" if last else ""
        headline = f"the adapter or the Raft itself fails a run without faults: {what}"
        way_out = "\nif the adapter is right, write trial=False: scenarios and searches then show the Raft's bug"
        facts = f"{headline}\nthe servers:{''.join(rows)}{messages}"
        error = TrialError(facts + phrase("skip_trial", way_out))
        error.what, error.facts = what, facts
        return error

    @property
    def first(self) -> ServerView:
        """The fields of s1, which the checks elect."""
        return self.view("s1")

    @property
    def types(self) -> frozenset[str]:
        return frozenset(view.type for view, _, _ in self.sent)

    def grants(self, kind: str) -> list[MessageView]:
        return [view for view, _, _ in self.sent if view.type == kind and view.grant]

    def answers_to(self, kind: str) -> list[Confirmation]:
        return [answer for answer in self.answers if answer.kind == kind]

    def values(self, field: str) -> str:
        return ", ".join(f"{show(attrgetter(field)(self.view(name)))} at {name}" for name in self.names)

    def first_difference(self) -> str:
        own = self.first.log
        for name in self.names:
            if difference := describe_difference(own, self.view(name).log, "at s1", f"at {name}"):
                return f": {difference}"
        return ""

    def expect(self, holds: object, otherwise: str) -> None:
        if not holds:
            raise self.wrong(otherwise)

    # --- the checks ---------------------------------------------------------------------------------------------------

    def check_start(self) -> None:
        self.settle()
        self.greetings = self.types
        for name in self.names[self.may_be_bootstrapped :] if len(self.names) > 1 else ():
            role = self.view(name).role
            self.expect(role != LEADER, f"{name} begins as a {role}; check `role` {IN_SERVER}")

    def check_election(self) -> None:
        event, term = self.stepper.events["timeout"], self.first.term
        self.expect(
            self.take("s1", "timeout") or self.first.role == LEADER,
            f"s1 starts no election on the event {event!r}, however often it is repeated. The event must let the "
            f"election timer fire; `role` and `term` {IN_SERVER} must then show a candidate in a later term",
        )
        self.finish_election()
        self.expect(
            self.sent or len(self.names) == 1,
            "s1 sends nothing when its election begins; the system must hand its messages to the checker",
        )
        self.expect(
            self.first.role == LEADER,
            f"s1 is not leader after its election, but a {self.first.role}; check `role` {IN_SERVER}, and that "
            "each message is handled at once",
        )
        self.expect(
            self.first.term > term or len(self.names) == 1,
            f"s1 became leader without increasing its term: it had {term} before its election, and has "
            f"{self.first.term}; check `term`",
        )
        for kind in (REQUEST_VOTE, VOTE) if self.reads_messages else ():
            self.expect(
                kind in self.types,
                f"s1 was elected without a {kind}; {_MUST_GIVE} that `type`, not {_listed(self.types)}",
            )
        self.expect(
            PRE_VOTE in self.types or "prevote" not in self.features or not self.reads_messages,
            f"features has 'prevote', but s1 was elected without a message of the type {PRE_VOTE}",
        )
        votes = {self.view(name).vote for name in self.names}
        self.expect(votes <= {"s1", None}, f"s1 is the only candidate, but `vote` {IN_SERVER} shows {_listed(votes)}")

    def finish_election(self) -> None:
        """Let s1 win its first election. A voter may refuse for one timeout after its start (dissertation §4.2.3)."""
        self.settle()
        if self.first.role == LEADER or self.grants(VOTE):
            return
        lost, known = self.checkpoint(), len(self.sent)
        if not self.elects("s1", self.names[1:], voters_stand=False):
            self.sticks_after_start = self.elects("s1", self.names[1:], voters_stand=True)
        if self.first.role != LEADER:  # the error shows the first attempt
            self.restore(lost)
            del self.sent[known:]

    def check_commands(self) -> None:
        self.expect(
            len(self.names) == 1 or self.take("s1", "heartbeat"),
            f"the leader s1 sends nothing on the event {self.stepper.events['heartbeat']!r}; it must let the heartbeat "
            "timer fire",
        )
        commands = []
        for number in (0, 1):
            self.open_requests = {self.first.open_requests}
            self.expect(
                self.beat_until(partial(self.take, "s1", "command")),
                f"the leader s1 appends no entry on the event {self.stepper.events['command']!r}; the event must give "
                f"it a command directly, not in a message, and `log` {IN_SERVER} must show all entries, committed "
                "or not",
            )
            log, is_answered = self.first.log, Confirmation("command", number) in self.answers
            self.expect(
                log.last_term == self.first.term,
                f"the new entry of s1 has the term {log.last_term}, but s1 is leader of term {self.first.term}; "
                f"`log` {IN_SERVER} is a list of pairs (term, command)",
            )
            commands += [entry.command for entry in log.entries[-1:]]
            try:
                self._check_commit(log.last_index)
            except TrialError:
                if number:  # a wrong field stays wrong, but a Raft may stumble over its first entry
                    raise
            self.expect(
                is_answered or len(self.open_requests) > 1 or None in self.open_requests,
                f"s1 has appended command {number} and not answered it at once, but `open_requests` {IN_SERVER} stayed "
                "as it was; list each command there until its answer, or leave the field out",
            )
        self.may_have_queued.update(self.servers[:2])  # no field announces periodic work, such as compaction
        self.settle()
        self.expect(
            len(set(commands)) == len(commands),
            f"two commands are both {show(commands[:1])} in the log; put the event's number into the command, and the "
            f"command into `log`",
        )
        if self.stepper.has_replies and "sessions" not in self.features and len(commands) == 2:
            self._find_numbers(commands)
        executed = self.first.executed
        self.expect(
            executed == (0, 1) or (executed is None and "sessions" not in self.features),
            f"the commands 0 and 1 are applied, but `executed` {IN_SERVER} is {show(executed)}; it must list the "
            "numbers of the commands that have taken effect",
        )
        self.beat_until(lambda: {0, 1} <= {answer.number for answer in self.answers_to("command")})  # a call may poll
        confirmed = [answer.number for answer in self.answers_to("command")]
        if len(confirmed) > len({*confirmed}):  # the server answers, beside the adapter
            self.shown.add("reply")
        self.expect(
            set(confirmed) == {0, 1},
            f"the commands 0 and 1 are applied, but the replies confirm {confirmed}; the server must output a reply, "
            f'and reply= must turn it into {{"command": number}}, or else reply(number, result) must accept the '
            "result of a Python node's call",
        )

    def _find_numbers(self, commands: Sequence[object]) -> None:
        """Learn where a command shows its number. Only further numbers tell that place from a counter or an id."""
        samples, sent, answers = dict(enumerate(commands)), [*self.sent], [*self.answers]

        def give_more() -> None:
            with suppress(Found):
                for number in (251, 97):
                    if self.beat_until(partial(self.run.fire_event, 0, Local("command", number))):
                        samples.update((number, entry.command) for entry in self.first.log.entries[-1:])

        if not differ_only_in_number(*commands):
            self.try_feature("commands", give_more)
            self.sent, self.answers = sent, answers
            if len(samples) < 4:
                return
        self.command_pattern = number_pattern(samples)

    def _check_commit(self, last: int) -> None:
        def has_reached(field: str, name: str) -> bool:  # each heartbeat may append a further entry
            return attrgetter(field)(self.view(name)) in range(last, self.first.log.last_index + 1)

        def is_everywhere(field: str) -> bool:
            return self.beat_until(lambda: all(has_reached(field, name) for name in self.names))

        self.expect(
            is_everywhere("log.last_index"),
            f"the followers do not get the entries of s1: the last index is {self.values('log.last_index')}",
        )
        for name in ("commit", "applied"):
            # If only a follower lags, the field is read rightly, and the Raft is wrong.
            if not (getattr(self.first, name) is None or is_everywhere(name) or has_reached(name, "s1")):
                hint = {
                    last - 1: "if the first entry of a log has the index 0, write first_index=0; if you have done so, "
                    f"either `{name}` is one too low, or the Raft never gets to its last entry",
                    last + 1: "`log` lacks an entry at its beginning, or first_index is wrong",
                }.get(getattr(self.first, name), f"`{name}` {IN_SERVER} is the index of the last such entry")
                raise self.wrong(
                    f"every log has {last} entries, but `{name}` is not that of the last one: it is "
                    f"{self.values(name)}; {hint}"
                )
        views = [*map(self.view, self.names)]
        logs = [view.log for view in views]
        self.expect(
            all(log.starts_with(logs[0]) for log in logs),
            f"the logs differ{self.first_difference()}; a command in `log` must be the same on every server, without "
            "callbacks or local flags",
        )
        self.expect(
            len({view.data for view in views if (view.commit, view.applied) == (views[0].commit, views[0].applied)})
            == 1,
            f"`data` differs between servers that have applied the same entries: it is {self.values('data')}; either "
            "the state machine is not deterministic (a clock, a random number, map order), or `data` has local state",
        )

    def check_messages(self) -> None:
        for kind in (APPEND, APPENDED):
            self.expect(
                kind in self.types,
                f"entries were committed without a {kind}; {_MUST_GIVE} that `type`, not {_listed(self.types)}",
            )
        for kind in (VOTE, APPENDED):
            self.expect(
                self.grants(kind),
                f"no {kind} has `grant` True, although the servers agreed; check `grant` {IN_MESSAGE}",
            )
        last = self.first.log.last_index
        indexes = [view.index for view in self.grants(APPENDED) if view.index is not None]
        self.expect(
            max(indexes, default=last) == last,
            f"the followers have stored index {last}, but acknowledge {max(indexes, default=0)}; `index` of an "
            f"{APPENDED} "
            f"is the last index that matches, not the next one. Leave it out if the message has none",
        )
        carried = [view for view, _, _ in self.sent if view.type == APPEND and view.entries and view.index is not None]
        end = max(((view.index or 0) + (view.entries or 0) for view in carried), default=last)
        self.expect(
            end == last,
            f"the last entry has the index {last}, but `index` plus `entries` of its {APPEND} is {end}; `index` is "
            "that of the entry before the new ones",
        )
        self._check_fields()

    def _check_fields(self) -> None:
        for message, before, after in self.sent:
            if message.type in (REQUEST_VOTE, VOTE, APPEND, APPENDED) and message.grant is not False:  # it may echo one
                self.expect(
                    message.term is None or before.term <= message.term <= after.term,  # a poll may pass several
                    f"a server in term {after.term} sent {message}; check `term` {IN_MESSAGE} and {IN_SERVER}",
                )
            if message.type == APPEND:
                self.expect(
                    (message.commit or 0) <= after.commit,
                    f"a leader with commit index {after.commit} sent {message}; check `commit` {IN_MESSAGE}",
                )
                self.expect(
                    message.index is None
                    or message.log_term is None
                    or message.index <= after.log.base_index
                    or after.log.has(message.index, message.log_term),
                    f"a leader whose log has the terms {list(after.log.terms)} sent {message}; `index` and `log_term` "
                    "are those of the entry before the new ones",
                )

    def check_reads(self) -> None:
        self.take("s1", "read")
        self.has_lease = bool(self.answers_to("read"))
        self.beat_until(lambda: bool(self.answers_to("read")))
        reads = self.answers_to("read")
        self.expect(
            reads[:1] == [Confirmation("read", 0, 1)],
            f'read 0 must be answered by {{"read": 0, "value": 1}}, since command 1 is the last one, but the '
            f"answers are {[*map(str, reads)]}; check the event 'read' and reply=",
        )

    def check_features(self) -> None:
        if "snapshots" in self.features:
            before = self.first.log
            self.take("s1", "compact")
            self.settle()
            log = self.first.log
            self.expect(
                log.last_index == before.last_index and log.base_index > before.base_index and log.starts_with(before),
                f"after the event 'compact', the log of s1 has the indexes {log.base_index + 1} to {log.last_index}; "
                f"it must drop a prefix and still end at {before.last_index}. `snapshot` {IN_SERVER} is the index and "
                "the term of the entry before the log's first one",
            )
        self.expect(
            "membership" not in self.features or self.first.members == tuple(sorted(self.names)),
            f"features has 'membership', so `members` {IN_SERVER} must list the voters, the server itself included: "
            f"{_listed(self.names)}, not {_listed(self.first.members or ())}",
        )

    def check_learners(self) -> None:
        """Make the last server a learner, and a voter again."""
        name, everybody = self.names[-1], tuple(sorted(self.names))
        self.take("s1", f"learner {name}")
        self.expect(
            self.beat_until(lambda: self.first.learners == (name,)) and name not in (self.first.members or ()),
            f"after the event 'demote' for {name}, `learners` {IN_SERVER} must list it, and `members` only the voters; "
            f"they are {self.first.learners} and {self.first.members}",
        )
        self._await_commit()
        self.take("s1", f"add {name}")
        self.expect(
            self.beat_until(lambda: self.first.members == everybody),
            f"the event 'add' must make the learner {name} a voter again, but `members` is {self.first.members}",
        )
        self._await_commit()

    def check_joint_change(self) -> None:
        """Remove the last server in a joint change."""
        others = self.names[:-1]
        self.take("s1", f"voters {' '.join(others)}")
        self.expect(
            self.beat_until(lambda: self.first.members == tuple(sorted(others))),
            f"after the event 'change_voters' with the number {2 ** len(others) - 1:#b}, `members` {IN_SERVER} must be "
            f"{', '.join(others)}, not {_listed(self.first.members or ())}: the number has a bit for each new "
            "voter, the lowest one for the first actor",
        )
        self._await_commit()
        self.expect(
            self.was_joint,
            f"a joint change has happened, but `outgoing_voters` {IN_SERVER} never showed the old voters",
        )

    def _await_commit(self) -> None:
        self.beat_until(lambda: all(self.view(one).commit == self.first.log.last_index for one in self.names))

    def try_failover(self) -> None:
        self.has_read_all = True
        if len(self.names) > 2:
            self.isolated, elects = "s1", partial(self.elects, "s2", self.names[2:])
            self.sticks = not elects(voters_stand=False) and elects(voters_stand=True)

    def elects(self, candidate: str, voters: Collection[str], *, voters_stand: bool) -> bool:
        """Check whether *candidate* is elected. The *voters* wait, or campaign once themselves and are not heard."""
        for name in voters if voters_stand else ():
            self.take(name, "timeout")
            self.run.take_sent()
        for _ in range(MOST_ROUNDS):
            for name in voters:
                self.expire_silently(name)
            self.take(candidate, "timeout")
            self.settle()
            if self.stepper.fails_calls and self.view(candidate).role != LEADER:
                self.take(candidate, FAIL_CALL)
                self.settle()
            if self.view(candidate).role == LEADER:
                return True
        return False

    def expire_silently(self, name: str) -> None:
        before, checkpoint, kind = self.server(name), self.checkpoint(), self.stepper.expiry(EXPIRE_LEADER)
        if kind is None or not self.take(name, kind):
            return
        if self.view(name).term != before.view.term:
            self.restore(checkpoint)
        elif self.run.can_fork or kind not in self.stepper.events:
            self.forgets |= self.server(name) != before
        elif not self.forgets:  # only saved states show whether the user's own event has changed anything
            cluster = first_leader(self.stepper, background=[kind for kind in self.background if kind in self.worked])
            before = cluster.server(name)
            self.forgets = cluster.take(name, kind) and cluster.server(name) != before

    def check_restart(self) -> None:
        for name in reversed(self.names):  # One server may not have stored yet. The search finds out if that matters.
            before, first, event = self.view(name), self.stepper.initial(name).view, self.stepper.events["restart"]
            self.expect(self.take(name, "restart"), f"the event {event!r} is impossible at {name}")
            if (self.view(name).term, self.view(name).log) != (first.term, first.log):
                return
        loses_power = "power_failure" in self.stepper.events.values()
        syncing = ' and sync them (or write without=["power_failures"])' if loses_power else ""
        raise self.wrong(
            f"{name} has lost its term and its whole log in a restart: it had term {before.term} and last index "
            f"{before.log.last_index}, and has {first.term} and {first.log.last_index}. "
            f"Let it store them in files{syncing}, or if this Raft "
            f'keeps nothing on disk, write events={{"restart": None}}',
        )


# --- probes -----------------------------------------------------------------------------------------------------------


class _DiskProbe(Trial):
    has_written = False

    def _on_disk(self, name: str, server: AdaptedServer) -> object:
        return [(view.term, view.vote, view.log) for _, view in self.stepper.stored(name, server)[:1]]

    def try_work(self, server: int, kind: str) -> bool:
        name = self.names[server]
        before = self.server(name)
        has_worked = super().try_work(server, kind)
        if has_worked and not self.has_written and kind != "timer":
            self.has_written = self._on_disk(name, before) != self._on_disk(name, self.server(name))
        return has_worked


class _ElectionProbe(Trial):
    """Delivers what the verb `elect s1` does."""

    def deliver(self, packet: Packet) -> bool:
        is_wanted = self.stepper.reader.message(packet.message).type in (*VOTE_TYPES, OTHER)
        return is_wanted and 0 in packet.link and super().deliver(packet)


def _probe(*, on_error: bool, kind: type[Trial] = Trial) -> Callable[[Callable[[Trial], bool]], Probe]:
    """Give a probe a new cluster, on live nodes if they can tell. A scenario or a run will show an error."""

    def decorate(ask: Callable[[Trial], bool]) -> Probe:
        @wraps(ask)
        def probe(stepper: Stepper) -> bool:
            with suppress(Exception), FORWARD:
                if stepper.make_live and (nodes := stepper.make_live(stepper.facts.original)):
                    with suppress(StaleState), closing(nodes):
                        return ask(kind(stepper, live=nodes))
                return ask(kind(stepper))
            return on_error

        return probe

    return decorate


@_probe(on_error=False, kind=_ElectionProbe)
def needs_greetings(cluster: Trial) -> bool:
    """Check whether nobody is elected until all servers have exchanged the messages of their start."""
    return not cluster.elects("s1", cluster.names[1:], voters_stand=False)


@_probe(on_error=False)
def grants_a_vote(cluster: Trial) -> bool:
    """Check whether the messages of a first election are read well enough to show a granted vote."""
    with suppress(Exception):  # the votes before an error count
        cluster.settle()
        cluster.elect_first()
    return bool(cluster.grants(VOTE))


@_probe(on_error=False)
def answers_at_once(cluster: Trial) -> bool:
    """Check whether a server answers a candidate in the step of its request, and not with a later timer."""
    cluster.take("s1", "timeout")
    return any(map(cluster.deliver, cluster.run.take_sent()[:1])) and bool(cluster.run.sent)


@_probe(on_error=False)
def votes_at_once(cluster: Trial) -> bool:
    """Check whether all servers vote without any time passing, both after their start and just after a heartbeat."""
    for candidate in cluster.names[:2]:
        for kind in ("timeout", "heartbeat"):
            cluster.take(candidate, kind)
            cluster.settle()
    return len(cluster.grants(VOTE)) == 2 * len(cluster.names[1:])


def writes_in_background(stepper: Stepper) -> bool:
    """Check whether background work changes the term, the vote or the log that a restart finds."""
    if "restart" not in stepper.events or not stepper.untimed_kinds:
        return False
    probe = _DiskProbe(stepper)  # on saved states, since it restarts a copy of the server after each write
    with suppress(Exception):  # a file will show it
        probe.elect_and_commit()
    return probe.has_written


@_probe(on_error=True)
def sends_snapshots(cluster: Trial) -> bool:
    """Return False if a follower that has missed compacted entries gets them all the same, as entries."""
    late = cluster.names[-1]
    cluster.elect_first()
    cluster.isolated, base = late, cluster.view(late).log.base_index
    cluster.commit()
    cluster.commit()
    cluster.take("s1", "compact")
    cluster.settle()
    cluster.isolated = ""
    has_all = cluster.beat_until(lambda: cluster.view(late).commit == cluster.first.commit)
    return not has_all or cluster.view(late).log.base_index > base


@_probe(on_error=True)
def awaits_responses(cluster: Trial) -> bool:
    """Return False if a leader only writes to connections that it keeps open. Then no call of it can fail."""
    cluster.elect_and_commit()
    cluster.take("s1", "heartbeat")
    has_streams = any(type(packet.message) is Segment for packet in cluster.run.sent)
    return not has_streams or cluster.take("s1", FAIL_CALL)


@_probe(on_error=True)
def overlaps_commands(cluster: Trial) -> bool:
    """Return False if a leader takes no command while it replicates another one."""
    cluster.elect_and_commit()
    return not cluster.take("s1", "command") or cluster.take("s1", "command")


def _shown(view: ServerView | MessageView) -> list[str]:
    return [field.name for field in fields(type(view)) if getattr(view, field.name) is not None]


def _listed(names: Collection[object]) -> str:
    return ", ".join(sorted(map(str, names))) or "none"
