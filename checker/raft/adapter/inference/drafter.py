"""Starts the servers, watches an election and two commands, and guesses the adapter from them."""

from __future__ import annotations

import inspect
import os
import re
import signal
import time
from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from platform import python_version
from typing import Any, ClassVar, Final, cast

from attrs import evolve, frozen

from checker.errors import CheckerError, UsageError
from checker.model.abilities import abilities_of
from checker.model.caveats import Caveat
from checker.model.describing.description import shorten, show
from checker.model.describing.tracebacks import explanation_of
from checker.model.determinism.second_process import SWITCH
from checker.model.forward import FORWARD
from checker.model.introspection import is_main_thread
from checker.model.live import LiveNodes
from checker.model.preemption import MERGING, PREEMPTION
from checker.model.step_runner import describe_error
from checker.model.support.activity import ACTIVITY, CommandPhase
from checker.model.system import Local, kinds_by_name
from checker.objects.ground.redirects import RUNNING
from checker.objects.runtimes.base import TIMER
from checker.objects.steps.driver import RESTART
from checker.objects.system import ObjectSystem
from checker.objects.world.guard import GUARD, StepInterrupted
from checker.objects.world.network.packets import Segment
from checker.objects.world.node import Node
from checker.objects.world.output import OUTPUT
from checker.raft.adapter.errors import AdapterError
from checker.raft.adapter.events import find_events
from checker.raft.adapter.inference.commands import (
    Candidate,
    command_calls,
    methods_of,
    required_parameters,
    success_test,
)
from checker.raft.adapter.inference.guesses import (
    NO_ROLE,
    NO_TERM,
    Guess,
    Observation,
    ServerGuess,
    awaits_role,
    grown_lists,
    guess_role,
    guess_server,
    has_replicated,
    roles_in,
    shows_leader,
)
from checker.raft.adapter.inference.messages import sample_of
from checker.raft.adapter.inference.source import NO_COMMAND, AdapterSource
from checker.raft.adapter.inference.values import Values, hinted_path, literal, values_of
from checker.raft.adapter.inference.watching import MOST_TICKS, UnknownServers
from checker.raft.adapter.ordinary import blocked_request, is_refusal, refusal_wrappers, watch_result
from checker.raft.adapter.programs import LEAST_SERVERS, RaftProgram
from checker.raft.adapter.reading.spellings import plain_name
from checker.raft.view import APPEND, REQUEST_VOTE

START_CPU_S: Final = 6.0  # for starting servers in which no role and no term is recognised
BLIND_CPU_S: Final = 3.0  # for an election in which no role and no message is recognised
CALLS_CPU_S: Final = 6.0  # since the start; only the likeliest call is tried then, so that the draft appears soon
COMMAND_CPU_S: Final = 1.5  # for each of the two commands of a tried call, so that the last trial ends in time too
BLOCKED_CPU_S: Final = 3.0  # for a command whose call has not returned; threads may pile up behind its lock
_MOST_CALLS: Final = 12  # that are tried
_MOST_CANDIDATES: Final = 6  # that are printed
_NUMBERS: Final = (7309, 7411)  # of guessed commands; no index, term or usual port has these digits
_MOST_ROUNDS: Final = 40  # timers that send, until an election or a commit
LARGEST_CLUSTER: Final = 9  # of the conformance suite
_MANY_POLLS: Final = 10  # timers before an election
_MOST_SLEEPS: Final = 4  # in the start of a program
_FEW_ROUNDS: Final = 3
_METHODS: Final = {
    "on_message": r"(on|handle|process)?(receive|recv|deliver|dispatch|step)?(message|msg|rpc)?(received)?",
    "tick": r"(on|handle|do)?(tick|poll|checktimers?|checktimeouts?)",
    "timeout": r"(on|handle)?(election)?time(out|r)|(start|begin|run)election|campaign|becomecandidate",
    "heartbeat": r"(on|handle|send|broadcast)?(heartbeats?(timeout|timer)?)|broadcastappendentries",
}
_CONFIGURATION: Final = re.compile(r"conf|setting|cluster|peers|nodes|servers|hosts|\.(ini|cfg|toml|ya?ml|env)$")
_UNHEARD: Final = (
    "it sent nothing, although its term rose. Check the addresses of its peers: each host must be 127.0.0.1, a "
    "server's name such as s2, or the host that the peer binds. If it connects to them only later, raise start_wait_s"
)
_SILENT: Final = (
    f"it sent nothing, and kept its term. If it polls more than {MOST_TICKS:,} times before its election, skip that "
    "time with start_wait_s, or let it poll less often. If it has no timer of its own, write tick(s)"
)
_LEADS_AT_START: Final = "it leads from its start. If that is intended, give the adapter trial=False"
_SLOW_START: Final = "the servers start slowly, and have shown no role and no term; the hint server(s) lifts this limit"
_TIMERS: Final = ("tick", "timeout", "heartbeat")


@contextmanager
def _after_cpu_time(limit_s: float, act: Callable[[], None]) -> Iterator[None]:
    """Call *act* repeatedly when the code within this context has used *limit_s*, unless that is 0."""
    if not limit_s or not hasattr(signal, "setitimer") or not is_main_thread():
        yield
        return
    before = signal.signal(signal.SIGPROF, lambda *_: act())
    signal.setitimer(signal.ITIMER_PROF, limit_s, 0.05)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)
        signal.signal(signal.SIGPROF, before)


@contextmanager
def _without_second_process() -> Iterator[None]:
    """Leave the determinism checks to validation. Each system that is made here would fork for them."""
    before = os.environ.get(SWITCH)
    os.environ[SWITCH] = "off"
    try:
        yield
    finally:
        del os.environ[SWITCH]
        if before is not None:
            os.environ[SWITCH] = before


class Drafter:
    """Fills *source* with guesses. If it only *infers*, it reads nothing but the user's fields, and guesses no limit.

    missing_guard: what a follower does instead of refusing a command, or nothing.
    """

    def __init__(self, source: AdapterSource, progress: Callable[[str], None], *, infers: bool = False) -> None:
        self.source, self.progress, self.infers = source, progress, infers
        self.counts_servers = bool(source.program and not source.program.has_any_size and not source.size_reason)
        self.timeout = self.heartbeat = TIMER  # the system's names for these events
        self.command, self.missing_guard = "command", ""
        self.commits_alone = self.has_started = self.has_seen_election = False
        self.make_cluster: Callable[..., UnknownServers] = UnknownServers
        self._has_seen_raft, self._is_overdue = bool(source.hint("server")), False
        self._latest: ObjectSystem | None = None  # even if it has not started, it knows the files that it missed
        self._live: LiveNodes | None = None  # only a draft tries calls, and so has to fork
        if not infers and "reply" not in source.hinted_options:
            source.doubtful_reply = Guess("lambda number, result: ...", "no client call was seen to return")
        self._calls_end_s = time.process_time() + CALLS_CPU_S

    def watch(self) -> None:
        """Guess the events, elect a server, give it two commands, and guess the fields."""
        with OUTPUT.discarded(), FORWARD, PREEMPTION.only_if(False), MERGING.only_if(False), _without_second_process():
            try:
                with ACTIVITY.during(CommandPhase.INFERENCE):
                    self._watch()
            finally:
                if self._live is not None:
                    self._live.close()

    def _watch(self) -> None:
        source, calls = self.source, {}
        self.progress("starting the servers")
        with _after_cpu_time(0 if self._has_seen_raft else START_CPU_S, self._end_blind_start):
            system = self._first_start() if source.arguments > 1 else self._system(source)
            if source.arguments > 1 and not self.infers:
                calls = self._guess_handlers(system)
                system = self._system_with(calls)
        self.has_started = True
        self.progress("watching an election")
        cluster, start = self._elect(system)
        if self.counts_servers and LEAST_SERVERS <= len(cluster.reached) < source.size:
            source.size, source.size_reason = len(cluster.reached), "the leader sent to no other server"
            cluster, start = self._elect(self._system_with(calls))
        elected = cluster.everybody()
        source.messages.keep_samples(cluster.contents)
        self._guess_fields(cluster, start, elected)
        self._guess_network(cluster)
        if "command" in kinds_by_name(cluster.system):
            self._commit(cluster, "command", (0, 1))
        elif source.arguments > 1:
            cluster = self._try_commands(cluster, calls)
        source.messages.guess_aliases(cluster.contents)
        server = self._guess_fields(cluster, start, elected)
        if has_fields := cluster.is_bootstrapped or all(guess.code for guess in source.fields.values()):
            self.missing_guard = _missing_guard(cluster, self.command, server.log_path)
            self._guess_timer_work(cluster)
        if self.timeout == TIMER:
            with suppress(UsageError):  # a run will show it
                cluster.time_follower()
        spare = cluster if self.infers else cluster.fork()
        source.messages.learn([*cluster.contents], server, partial(self._request_of_follower, spare))
        if has_fields and not self.infers:
            self._guess_reply(cluster, server.commit_path)
            with suppress(UsageError):
                commit = cluster.values_after(0, Local(self.command, 2)).get(server.commit_path)
                self.commits_alone = commit != cluster.history[-1].get(server.commit_path)
            self._guess_habits()
            self._guess_disk(cluster, start[-1], (server.term_path, server.log_path))

    def _guess_network(self, cluster: UnknownServers) -> None:
        if any(type(message) is Segment for message in cluster.messages):
            self.source.options["network"] = Guess('"tcp"', "the servers use streams")
        elif cluster.system.runner.driver.listens_at_start:
            self.source.options["network"] = Guess('"tcp"', "a server listens on a TCP port")

    # --- starting -----------------------------------------------------------------------------------------------------

    def _end_blind_start(self) -> None:
        self._is_overdue = not self._has_seen_raft
        if self._is_overdue and not GUARD.is_paused:
            StepInterrupted(_SLOW_START)  # the user's next line raises it

    def _system_with(self, calls: Mapping[str, Candidate]) -> ObjectSystem:
        events = {kind: Guess(_as_event(call), "") for kind, call in calls.items() if call.is_complete}
        return self._system(evolve(self.source, handlers=self.source.handlers | events))

    def _system(self, source: AdapterSource, probed_size: int = 0) -> ObjectSystem:
        if self._is_overdue:
            raise UsageError(_SLOW_START)
        try:
            system = source.cluster(probed_size or source.size)
            if not isinstance(system, ObjectSystem):
                raise UsageError(f"{source.name}(names) returned {shorten(show(system))}; return an ObjectSystem")
            self._latest = system
            if self.infers:  # as in the adapter, which tells its own errors from those of the Raft
                system.wrap_events(refusal_wrappers({}))
            else:
                calls = (kind for kind in kinds_by_name(system) if re.fullmatch(r"command|call_\d+", kind))
                system.wrap_events(dict.fromkeys(calls, _output_result))
            if probed_size and source.program:  # after a failure, `initial` starts all programs again for each server
                system.made_state(system.actors[-1])
                return system
            states = [*map(system.initial, system.actors)]
            self._has_seen_raft = self._has_seen_raft or system.read(states[0], _has_role_or_term)
        except CheckerError:
            raise
        except Exception as error:
            name = "the program" if source.program else source.name
            has_function = source.hint("files") or (source.program and callable(source.program.files))
            name += " or the function files(names)" if has_function else ""
            version = f"; it runs on raftframe's Python {python_version()}" if isinstance(error, SyntaxError) else ""
            raise UsageError(f"{name} raised {describe_error(error)}{version}{explanation_of(error)}") from error
        return system

    def _first_start(self) -> ObjectSystem:
        """Return a system that has the real files that it needs, and find out how many servers start."""
        source = self.source
        while True:
            try:
                system = self._system(source)
            except UsageError:
                if self._add_files(self._wanted_files()):
                    continue
                if not (self.counts_servers and self._count_servers(has_started=False)):
                    raise
            else:  # any other file may be the state of an earlier run
                wanted = self._wanted_files()
                if not self._add_files([name for name in wanted if _CONFIGURATION.search(Path(name).name.lower())]):
                    break
        if source.program and source.program.start_wait_s is None:
            system = self._await_program(source.program, system)
        if self.counts_servers:
            self._count_servers(has_started=True)
        return system

    def _count_servers(self, *, has_started: bool) -> bool:
        """Let the cluster end before the first server that does not start. Check whether it has grown.

        Too few servers may not start either, because they call the others.
        """
        source, before = self.source, self.source.size
        if not source.size_reason:
            source.size_reason = "the command line names no peers, so the program decides"
            if self._starts(LARGEST_CLUSTER):
                source.size = LARGEST_CLUSTER
            for size in range(source.size + 1, LARGEST_CLUSTER):
                if self._starts(size):
                    source.size, has_started = size, True
                elif has_started:
                    break
        return source.size > before

    def _await_program(self, program: RaftProgram, first: ObjectSystem) -> ObjectSystem:
        """Let the start include the sleeps before the program listens and has a server, if a few suffice.

        If its role is unassigned then, the start also includes the sleeps before the first role.
        """
        system, source, wait_ms = first, self.source, 0
        hint, chosen = source.hint("server") if self.infers else None, None
        with suppress(UsageError):  # the election will show it
            for _ in range(_MOST_SLEEPS):
                state = system.initial(system.actors[0])
                if system.read(state, partial(_is_ready, hint)):
                    has_role = not awaits_role(system.read(state, partial(values_of, hint=hint, walks=not hint)))
                    if has_role or chosen is None:
                        chosen = system, source.program, wait_ms
                    if has_role:
                        break
                timers = cast(Any, abilities_of(system)._pending_timers)(state)
                wait_ms += 1 + min((timer.left_ms for timer in timers), default=0)
                source = evolve(source, program=evolve(program, start_wait_s=wait_ms / 1000))
                system = self._system(source)
        system, self.source.program, wait_ms = chosen or (first, program, 0)
        self.source.start_reasons += [f"start_wait_s={wait_ms / 1000}: it sleeps first"] * bool(wait_ms)
        return system

    def _starts(self, size: int) -> bool:
        try:
            return len(self._system(self.source, size).actors) == size
        except UsageError:
            return False

    def _wanted_files(self) -> list[str]:
        gaps = map(Caveat, self._latest.runner.driver.gaps) if self._latest else ()
        return [gap.path for gap in gaps if Path(gap.path).is_file()]

    def _add_files(self, names: Sequence[str]) -> bool:
        source = self.source
        is_given = source.hint("files") or (source.program and source.program.files not in (None, source.files))
        if is_given or not (new := sorted({*names} - {*source.files})):
            return False
        source.files = source.files + new
        source.start_reasons += [f"files has {name}: the servers read it at their start" for name in new]
        source.program = source.program and evolve(source.program, files=source.files)
        return True

    def _guess_handlers(self, system: ObjectSystem) -> dict[str, Candidate]:
        """Guess all handlers but that of commands. Return the candidates for that one, each with an event's name."""
        source, state = self.source, system.initial(system.actors[0])
        if not source.program:
            self._guess_methods(system)
        for kind in (*(_TIMERS if source.program else _METHODS), "command"):
            if inspect.isfunction(source.namespace.get(kind)):
                source.handlers[kind] = Guess(kind, "")
        calls = [] if "command" in source.handlers else system.read(state, command_calls)[:_MOST_CALLS]
        source.candidates = [Guess(_as_event(call), "not tried") for call in calls[:_MOST_CANDIDATES]]
        return {f"call_{number}": call for number, call in enumerate(calls)}

    def _guess_methods(self, system: ObjectSystem) -> None:
        state, handlers = system.initial(system.actors[0]), self.source.handlers
        methods = system.read(state, _parameters_of_methods)
        found = {kind: [m for m in methods if re.fullmatch(_METHODS[kind], plain_name(m) or "?")] for kind in _METHODS}
        timers = {kind: [name for name in found[kind] if not methods[name]] for kind in _METHODS}
        kinds = ["tick"] if timers["tick"] else ["timeout", "heartbeat"]
        if not system.pending_timers(state):
            handlers |= {
                kind: Guess(f"lambda s: s.{timers[kind][0]}()", "by its name") for kind in kinds if timers[kind]
            }
        receiver = next((name for name in found["on_message"] if len(methods[name]) in (1, 2)), None)
        if receiver and self.source.arguments == 3:
            is_sender_last = re.search("send|from|src|source|peer|addr", methods[receiver][-1].lower())
            given = "m" if len(methods[receiver]) == 1 else "m, sender" if is_sender_last else "sender, m"
            handlers["on_message"] = Guess(f"lambda s, sender, m: s.{receiver}({given})", "by its name")

    # --- watching -----------------------------------------------------------------------------------------------------

    def _elect(self, system: ObjectSystem, *, is_retry: bool = False) -> tuple[UnknownServers, list[Values]]:
        """Return a cluster whose first server leads, and the values at its start.

        If the election fails, it is tried once more on a new cluster, whose voters time out first.
        """
        source = self.source
        self._find_timers(system)
        read = partial(values_of, hint=source.hint("server"))
        self._live = self._live if is_retry or not self.infers else system.live()
        cluster = self.make_cluster(system, partial(read, walks=not self.infers), self._live)
        start = [cluster.read(place, read) for place in range(len(system.actors))]  # with the names of the servers
        if self.infers:
            _check_fields(cluster.read(0, source.namespace["server"]))
        end_s = time.process_time() + BLIND_CPU_S
        cluster.gives_up = lambda: time.process_time() > end_s and self._is_blind(cluster)

        def leads() -> bool:
            if APPEND in source.messages.known(cluster.contents) or guess_role(cluster.history).code:
                return True
            new = {path: value for path, value in cluster.history[-1].items() if path not in start[0]}
            return cluster.is_bootstrapped or shows_leader(new)

        try:
            if is_retry:
                cluster.time_out_voters(self.timeout)
            self._run_until(cluster, self.timeout, lambda: leads() or not cluster.is_quiet, _MOST_ROUNDS)
            if leads():
                self.has_seen_election = True
                self._run_until(cluster, self.heartbeat, bool, max(_FEW_ROUNDS, source.size))
                return cluster, start
            if cluster.contents and not any(cluster.by_timer) and cluster.is_flooded():
                last = sample_of(cluster.contents[-1])
                raise UsageError(f"the servers never stop sending, before any timer of s1; the last message was {last}")
            if cluster.contents and self._is_blind(cluster):  # the draft asks for hints
                return cluster, start
            if is_retry or not cluster.contents:
                sent = _UNHEARD if cluster.has_new_term else _SILENT
                sent = f"the last message was {sample_of(cluster.contents[-1])}" if cluster.contents else sent
                sent = _LEADS_AT_START if shows_leader(start[0]) else sent
                is_certain = not cluster.contents or roles_in(cluster.history[-1:])
                result = "was not elected by" if is_certain else "showed no known role and no AppendEntries after"
                raise UsageError(f"s1 {result} the event {self.timeout!r}; {sent}")
        except UsageError:
            self._guess_network(cluster)
            self._guess_fields(cluster, start, cluster.everybody())
            source.messages.guess_aliases(cluster.contents)
            source.messages.keep_samples(cluster.contents)
            source.fields = {name: source.fields[name] for name in ("role", "term") if name in source.fields}
            for path, roles in [*roles_in(cluster.history).items()][:1]:
                seen = f"{path} was {', '.join(roles)}"
                source.fields["role"] = Guess(path, seen) if self.has_seen_election else Guess(None, seen)
            raise
        return self._elect(system, is_retry=True)

    def _is_blind(self, cluster: UnknownServers) -> bool:
        """Check whether no role and no message has been recognised."""
        has_role = roles_in(cluster.history[-1:]) or guess_role(cluster.history).code
        return not has_role and not self.source.messages.known(cluster.contents)

    def _find_timers(self, system: ObjectSystem) -> None:
        kinds, events = kinds_by_name(system), {}
        with suppress(AdapterError):
            events = find_events(system, {} if "command" in kinds else {"command": None}, ())
        timeout = events.get("timeout") or next((kind for kind in ("timeout", "tick", TIMER) if kind in kinds), None)
        if timeout is None:
            raise UsageError("the servers have no timer: define tick(s), or timeout(s) and heartbeat(s), in your file")
        self.timeout = timeout
        self.heartbeat = events.get("heartbeat") or ("heartbeat" if "heartbeat" in kinds else timeout)

    def _run_until(self, cluster: UnknownServers, kind: str, holds: Callable[[], bool], rounds: int) -> bool:
        return cluster.run_until(kind, holds, rounds, polls=self.timeout == self.heartbeat)

    def _try_commands(self, elected: UnknownServers, calls: Mapping[str, Candidate]) -> UnknownServers:
        """Choose the first of *calls* that works, and return the cluster after it. The others stay candidates."""
        source, chosen, others = self.source, elected, []
        likeliest = next((call for call in calls.values() if call.is_complete), None)
        for kind, call in calls.items():
            # A slow start must not cost the call that nearly always works.
            is_late = call is not likeliest and time.process_time() > self._calls_end_s
            if not call.is_complete:
                reason = "fill in the arguments"
            elif chosen is not elected or is_late or self._is_blind(elected):
                reason = "not tried"
            elif not (reason := self._try_command(cluster := elected.fork(), kind, call)):
                source.handlers["command"] = Guess(_as_event(call), "the number reached the logs")
                self.command, chosen = kind, cluster
                continue
            others.append(Guess(_as_event(call), reason))
        source.handlers.setdefault("command", Guess(None, NO_COMMAND))
        source.candidates = others[:_MOST_CANDIDATES]
        return chosen

    def _try_command(self, cluster: UnknownServers, kind: str, call: Candidate) -> str:
        """Give *call* to the leader twice, and once to a follower. Return why it is no client call, or nothing."""
        before = cluster.everybody()
        self.progress(f"trying {call.code}")
        try:
            self._commit(cluster, kind, _NUMBERS)
        except UsageError as error:  # a wrong call may raise
            return str(error).splitlines()[0]
        if not has_replicated(before, cluster.everybody(), _NUMBERS):
            return "the number did not reach the logs"
        if guard := _missing_guard(cluster, kind, grown_lists(before[0], cluster.history[-1], 2)[0]):
            return (
                f'the number reached the logs, but it may be internal: {guard}; it needs habits=["unguarded_commands"]'
            )
        return ""

    def _commit(self, cluster: UnknownServers, kind: str, numbers: Sequence[int]) -> None:
        """Give commands with *numbers* to the leader. Give up early on a guessed call that appends nothing.

        A wrong guess may append an entry that is never committed, so each of its commands has a time limit. That limit
        rejects no call, because the commit index of a correct Raft may have a name that is not recognised.
        """
        gives_up = cluster.gives_up

        def has_appended() -> bool:
            return kind == "command" or bool(grown_lists(before, cluster.history[-1], 1))

        def has_committed() -> bool:
            now = cluster.history[-1]
            return any("commit" in path.lower() and now[path] != before.get(path) for path in now)

        def is_late() -> bool:
            return time.process_time() > begin_s + COMMAND_CPU_S

        def is_hopeless() -> bool:
            is_slow = time.process_time() > begin_s + BLOCKED_CPU_S
            if is_slow and not has_committed() and (place := cluster.read(0, blocked_request)):
                raise UsageError(
                    f"s1 commits no command, and the call of command= is still blocked at {place}. It holds a lock "
                    "there. If the commit needs that lock, the program has a deadlock: fix that first"
                )
            return gives_up()

        for number in numbers:
            before, begin_s = cluster.history[-1], time.process_time()
            cluster.gives_up = is_hopeless if kind == "command" else is_late
            cluster.take(cluster.first, Local(kind, number))
            if not self._run_until(cluster, self.heartbeat, has_appended, 1):
                break
            self._run_until(cluster, self.heartbeat, has_committed, _MOST_ROUNDS)
            self._run_until(cluster, self.heartbeat, bool, _FEW_ROUNDS)
        cluster.gives_up = gives_up

    def _guess_fields(self, cluster: UnknownServers, start: list[Values], elected: list[Values]) -> ServerGuess:
        source = self.source
        ends = ((source.messages.last_index(content), values) for content, values in cluster.sent_by_first)
        appends = [(end, values) for end, values in ends if end is not None]
        seen = Observation(start, elected, cluster.everybody(), cluster.history, appends, cluster.of_others())
        server = guess_server(seen, source.hinted_options.get("first_index"), has_fixed_size=bool(source.size_reason))
        source.options.pop("first_index", None)
        if server.first_index == 0:  # already after the election, since a command may make a server raise
            source.options["first_index"] = Guess("0", "the commit index of the first entry is 0")
        if not (self.has_seen_election or self.infers):  # other variables change too, so a guess would mislead
            server.fields.update(role=NO_ROLE, term=NO_TERM)

        def is_hinted(name: str) -> bool:
            return any(hinted_path(name) in path for path in start[0])

        source.fields = {name: guess for name, guess in server.fields.items() if self.infers or not is_hinted(name)}
        return server

    def _request_of_follower(self, cluster: UnknownServers) -> dict[str, Any] | None:
        """Let the second server campaign, and return the fields of its RequestVote, or None."""
        cluster.first, seen = cluster.system.actors[1], len(cluster.contents)

        def request() -> dict[str, Any] | None:
            return self.source.messages.known(cluster.contents[seen:]).get(REQUEST_VOTE)

        with suppress(UsageError):  # the suite reports an exception
            cluster.run_until(self.timeout, lambda: request() is not None, _MOST_ROUNDS, polls=False)
        return request()

    def _guess_timer_work(self, cluster: UnknownServers) -> None:
        """Tell the adapter when a polling server has work. Otherwise it polls up to an election after each message."""
        history, fields = cluster.history, self.source.fields
        victory = bisect_left(range(len(history)), True, key=lambda n: bool(guess_role(history[: n + 1]).code))
        polls = sum(cluster.by_timer[:victory])
        if (
            cluster.late_answers
            or polls < _MANY_POLLS
            or victory == len(history)
            or (self.source.hint("server") and not self.infers)
        ):
            return
        # A candidate counts too, although this one may have won at once: with a silent voter, it may await a timeout.
        code = f'"follower" not in repr({fields["role"].code}).lower()'
        if "applied" in fields:
            code += f" or ({fields['applied'].code}) < ({fields['commit'].code})"
        self.source.options["has_timer_work"] = Guess(f"lambda s: {code}", "the servers poll, but answer at once")

    def _guess_reply(self, cluster: UnknownServers, commit: str) -> None:
        """Take the result of the client call as its answer, if that reports a success and has waited for the commit."""
        results = [pair for pair in cluster.outputs if type(pair[0]) is _CallResult]
        if not (results and self.source.doubtful_reply):
            return
        result, values = results[-1]
        test, shown = result.test, result.shown
        code = f"lambda number, result: {test or '...'}"
        has_waited = values.get(commit) == cluster.history[-1].get(commit)
        seen = f"the call returned {shown} {'after' if has_waited else 'before'} the commit"
        if test and has_waited:
            self.source.options["reply"], self.source.doubtful_reply = Guess(code, seen), None
        else:
            way_out = "say which result is a success" if has_waited else "let the command wait for its client's answer"
            self.source.doubtful_reply = Guess(code, f"{seen}. To check the answers, {way_out}")

    # --- limits, which make the suite skip scenarios ------------------------------------------------------------------

    def _guess_habits(self) -> None:
        source, habits = self.source, {"unguarded_commands": self.missing_guard} if self.missing_guard else {}
        if not source.program:  # the suite leaves out the sizes at which a program does not start
            for size in (2, LARGEST_CLUSTER):
                if not source.size_reason and not self._starts(size):
                    source.size_reason = f"a cluster of {size} does not start"
            if not source.size_reason and not self._starts(1):
                habits["no_single_server"] = "a single server does not start"
        if habits:
            source.options["habits"] = Guess(literal([*habits]), "; ".join(habits.values()))

    def _guess_disk(self, cluster: UnknownServers, start: Values, paths: Sequence[str]) -> None:
        """Turn restarts off if the last server loses its term and its log, which are at *paths*, and syncs no file."""
        with suppress(UsageError):
            after, system = cluster.values_after(-1, Local(RESTART)), cluster.system
            if any(after.get(path) != start.get(path) for path in paths):
                return
            if cluster.read(-1, _synced_data) <= system.read(system.initial(system.actors[-1]), _synced_data):
                self.source.options["events"] = Guess('{"restart": None}', "a restart lost the term and the log")


@frozen
class _CallResult:
    """The result of a client call: the Python that recognises a success like it, if any, and its text."""

    test: str
    shown: str
    IS_DATA: ClassVar[bool] = True  # a snapshot compares it by its fields


def _output_result(node: Node, act: Callable[[], Any]) -> Any:
    return watch_result(lambda _, result: node.reply(_CallResult(success_test(result), shorten(show(result)))), act)


def _as_event(call: Candidate) -> str:
    return f"lambda s, number: {call.code}"


def _check_fields(fields: Mapping[str, Any]) -> None:
    for name in ("role", "term", "log", "commit"):
        if name not in fields:
            raise UsageError(f"server= returns no {name!r}, only {', '.join(fields)}; add it under that name")


def _missing_guard(cluster: UnknownServers, kind: str, log: str) -> str:
    """Return what a follower does instead of refusing the command *kind*, or nothing."""
    try:
        if log in grown_lists(cluster.everybody()[1], cluster.values_after(1, Local(kind, 2)), 1):
            return "a follower appended a command"
    except AdapterError:
        raise
    except UsageError as error:
        if not (isinstance(error.__cause__, Exception) and is_refusal(error.__cause__)):
            return f"on a command, the follower {str(error).splitlines()[0]}"
    return ""


def _synced_data(_server: Any) -> set[bytes]:
    return {file.synced for file in RUNNING.node.memory.files.values() if file is not None and file.synced}


def _has_role_or_term(server: Any) -> bool:
    values = values_of(server)
    return bool(roles_in([values])) or any(path.rstrip('"]').lower().endswith("term") for path in values)


def _is_ready(server: Callable[[Any], Any] | None, program: Any) -> bool:
    """Check whether *program* listens, and has the fields of *server*, or else a role or a term."""
    sockets = RUNNING.node.memory.sockets
    listens = sockets.endpoints or sockets.servers or ("calls" in vars(sockets) and sockets.calls.servers)
    with suppress(Exception):  # its variables may be unassigned yet
        return bool(listens and (server or _has_role_or_term)(program))
    return False


def _parameters_of_methods(server: Any) -> dict[str, list[str]]:
    return {name: [each.name for each in required_parameters(method)] for name, method in methods_of(server).items()}
