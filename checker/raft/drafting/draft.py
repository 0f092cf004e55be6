"""Starts the servers, watches an election and two commands, and guesses the adapter from them."""

from __future__ import annotations

import inspect
import math
import os
import re
import signal
import threading
import time
from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from importlib.machinery import PathFinder
from pathlib import Path
from platform import python_version
from typing import Any, Final

from attrs import evolve, frozen

from checker.errors import CannotCheckError, CheckerError, UsageError
from checker.model.describing.description import CARRIERS, shorten, show
from checker.model.describing.tracebacks import explanation_of
from checker.model.determinism.second_process import SWITCH
from checker.model.forward import FORWARD
from checker.model.preemption import PREEMPTION
from checker.model.step_runner import describe_error
from checker.model.system import Local
from checker.objects.ground.installation import is_user_file
from checker.objects.ground.redirects import RUNNING
from checker.objects.runtimes.base import TIMER
from checker.objects.steps.driver import RESTART
from checker.objects.system import ObjectSystem
from checker.objects.world.guard import GUARD, StepInterrupted
from checker.objects.world.network.packets import Segment
from checker.objects.world.output import OUTPUT
from checker.raft.adapter import AdapterError
from checker.raft.adapter.events import find_events
from checker.raft.adapter.ordinary import is_refusal
from checker.raft.adapter.spellings import plain_name, word_of
from checker.raft.drafting.command_lines import (
    LEAST_SERVERS,
    START,
    names_the_cluster,
    start_function,
    with_empty_arguments,
    with_wait,
)
from checker.raft.drafting.commands import command_calls, methods_of, required_parameters
from checker.raft.drafting.guesses import (
    Guess,
    Observation,
    ServerGuess,
    grown_lists,
    guess_role,
    guess_server,
    has_replicated,
    roles_in,
)
from checker.raft.drafting.hints import unused_hints
from checker.raft.drafting.messages import sample_of
from checker.raft.drafting.source import AdapterSource
from checker.raft.drafting.validating import DOUBTFUL_COMMAND, validate
from checker.raft.drafting.values import Values, hinted_path, literal, values_of
from checker.raft.drafting.watching import UnknownServers
from checker.raft.view import APPEND, REQUEST_VOTE

START_CPU_S: Final = 6.0  # for starting servers in which no role and no term is recognised
BLIND_CPU_S: Final = 3.0  # for an election in which no role and no message is recognised
CALLS_CPU_S: Final = 10.0  # for calls that turn out to propose no command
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
_WANTED_FILE: Final = re.compile(r"files=\['([^']+)'\]")
_CONFIGURATION: Final = re.compile(r"conf|setting|cluster|peers|nodes|servers|hosts|\.(ini|cfg|toml|ya?ml|env)$")
_SILENT: Final = "it sent nothing. Check the addresses of its peers. If it has no timer of its own, write tick(s)"
_UNBOUND: Final = "which no node had bound"
_SLOW_START: Final = "the servers start slowly, and have shown no role and no term; the hint server(s) lifts this limit"
_EARLY_COMMIT: Final = "`commit` rose before any follower had the entry: the field is wrong, or the Raft has a bug"
_NO_COMMAND: Final = "lambda s, number: ..., which proposes a command"


@frozen
class Draft:
    """The Python of an adapter. `problem` says why it does not work, and lists the guesses, or is empty."""

    text: str
    problem: str


def draft_adapter(
    namespace: dict[str, Any], start: str | Sequence[str], progress: Callable[[str], None], try_suite: Callable[[], str]
) -> Draft:
    """Return the rest of an adapter. *namespace* has the globals of the user's file.

    *start* is a list of command lines, or the name of a function: cluster(names), which returns an `ObjectSystem`, or
    start(name, names[, node]), which returns one server. try_suite() returns why the suite refuses the adapter `raft`
    in *namespace*, or nothing. Raise UsageError if the servers do not start, or elect nobody.
    """
    if isinstance(start, str):
        source, counts_servers = AdapterSource(namespace, start), False
    else:
        source = AdapterSource(namespace, START, start_function(start))
        counts_servers = len(start) == 1 and not names_the_cluster(start[0]) and not source.hint("files")
        if len(start) > 1:
            source.size, source.size_reason = len(start), "one server for each command line"
    if type(size := namespace.get("servers")) is int:
        if size < LEAST_SERVERS or (source.size_reason and size != source.size):
            raise UsageError(f"servers is {size}; write {LEAST_SERVERS} or more, and give one command line or as many")
        source.size, source.size_reason, counts_servers = size, "the hint `servers`", False
    for warning in [*unused_hints(source), *_copied_libraries(source)]:
        progress(f"warning: {warning}")
    watcher = _Watcher(source, progress, counts_servers=counts_servers)
    try:
        with OUTPUT.discarded(), FORWARD, PREEMPTION.only_if(False), _without_second_process():
            watcher.watch()
    except CheckerError as error:
        raise UsageError(f"{error}\n{source.guesses()}") from error
    guesses = source.handlers | source.fields
    if missing := [name for name, guess in guesses.items() if guess.code is None] + source.messages.missing:
        problem = f"fill in {', '.join(missing)}"
    elif watcher.commits_alone and "commit" not in guesses and source.hinted_options.get("trial", True):
        problem = f"{_EARLY_COMMIT}. If server(s) is right, write the hint adapter_options = dict(trial=False)"
    else:
        progress("validating the adapter")
        problem = validate(source) or try_suite()
        for warning in source.limits() + ([_EARLY_COMMIT] if watcher.commits_alone else []):
            progress(f"warning: {warning}")
    if source.doubts_command:
        progress(f"warning: {DOUBTFUL_COMMAND}")
    return Draft(source.text(), problem and f"{problem}\n{source.guesses()}")


def _copied_libraries(source: AdapterSource) -> list[str]:
    """Return a warning if libraries count as modules of the program."""
    names = [name for name in sorted(CARRIERS) if (spec := PathFinder.find_spec(name)) and is_user_file(spec.origin)]
    text = f"libraries outside of site-packages make each start slow: {', '.join(names)}"
    return [text] if names and source.start_lines else []


@contextmanager
def _after_cpu_time(limit_s: float, act: Callable[[], None]) -> Iterator[None]:
    """Call *act* repeatedly when the code within this context has used *limit_s*, if there is a timer for that."""
    if not hasattr(signal, "setitimer") or threading.current_thread() is not threading.main_thread():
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


class _Watcher:
    """Fills *source* with guesses. With *counts_servers*, the program's own configuration decides the cluster size."""

    def __init__(self, source: AdapterSource, progress: Callable[[str], None], *, counts_servers: bool) -> None:
        self.source, self.progress, self.counts_servers = source, progress, counts_servers
        self.timeout = self.heartbeat = TIMER  # the system's names for these events
        self.command = "command"
        self.commits_alone = False
        self._has_seen_raft, self._is_overdue = bool(source.hint("server")), False
        self._latest: ObjectSystem | None = None  # even if it has not started, it knows the files that it missed

    def watch(self) -> None:
        """Guess the events, elect a server, give it two commands, and guess the fields."""
        source, calls = self.source, {}
        self.progress("starting the servers")
        with _after_cpu_time(START_CPU_S, self._end_blind_start):
            if source.arguments > 1:
                calls = self._guess_handlers(self._first_start())
            system = self._system_with(calls)
        self.progress("watching an election")
        cluster, start = self._elect(system)
        if self.counts_servers and LEAST_SERVERS <= len(cluster.reached) < source.size:
            source.size, source.size_reason = len(cluster.reached), "the leader sent to no other server"
            cluster, start = self._elect(self._system_with(calls))
        elected = cluster.everybody()
        source.messages.keep_samples(cluster.contents)
        self._guess_fields(cluster, start, elected)
        if any(kind.name == "command" for kind in cluster.system.local_kinds):
            self._commit(cluster, "command")
        elif source.arguments > 1:
            cluster = self._try_commands(cluster, {} if self._is_blind(cluster) else calls)
        source.messages.guess_aliases(cluster.contents)
        server = self._guess_fields(cluster, start, elected)
        if server.first_index == 0:
            source.options["first_index"] = Guess("0", "the commit index of the first entry is 0")
        if any(type(message) is Segment for message in cluster.messages):
            source.options["network"] = Guess('"tcp"', "the servers use streams")
        elif cluster.system.runner.driver.listens_at_start:
            source.options["network"] = Guess('"tcp"', "a server listens on a TCP port")
        source.messages.learn([*cluster.contents], server, partial(self._request_of_follower, cluster.fork()))
        if all(guess.code for guess in source.fields.values()):
            with suppress(UsageError):
                commit = cluster.values_after(0, Local(self.command, 2)).get(server.commit_path)
                self.commits_alone = commit != cluster.history[-1].get(server.commit_path)
            self._guess_habits(cluster, server.log_path)
            self._guess_disk(cluster, start[-1], (server.term_path, server.log_path))
            self._guess_timer_work(cluster)

    # --- starting -----------------------------------------------------------------------------------------------------

    def _end_blind_start(self) -> None:
        self._is_overdue = not self._has_seen_raft
        if self._is_overdue and not GUARD.is_paused:
            StepInterrupted(_SLOW_START)  # the user's next line raises it

    def _system_with(self, calls: Mapping[str, Guess]) -> ObjectSystem:
        return self._system(evolve(self.source, handlers={**self.source.handlers, **calls}), self.source.size)

    def _system(self, source: AdapterSource, size: int, *, is_probe: bool = False) -> ObjectSystem:
        if self._is_overdue:
            raise UsageError(_SLOW_START)
        try:
            system = source.cluster(size)
            if not isinstance(system, ObjectSystem):
                raise UsageError(f"{source.name}(names) returned {shorten(show(system))}; return an ObjectSystem")
            self._latest = system
            if is_probe and source.start_lines:  # after a failure, `initial` starts all programs again for each server
                system._made(system.actors[-1])
                return system
            states = [*map(system.initial, system.actors)]
            self._has_seen_raft = self._has_seen_raft or system.read(states[0], _has_role_or_term)
        except CheckerError:
            raise
        except Exception as error:
            name = "the program" if source.start_lines else source.name
            name += " or the hint files(names)" if source.hint("files") else ""
            version = f"; it runs on raftframe's Python {python_version()}" if isinstance(error, SyntaxError) else ""
            raise UsageError(f"{name} raised {describe_error(error)}{version}{explanation_of(error)}") from error
        return system

    def _first_start(self) -> ObjectSystem:
        """Return a system that has the real files that it needs, and find out how many servers start."""
        source = self.source
        while True:
            try:
                system = self._system(source, source.size)
            except UsageError as error:
                if self._add_files(self._wanted_files(str(error))):
                    continue
                if not (self.counts_servers and _UNBOUND in str(error) and self._count_servers()):
                    raise
            else:  # any other file may be the state of an earlier run
                wanted = self._wanted_files("")
                if not self._add_files([name for name in wanted if _CONFIGURATION.search(Path(name).name.lower())]):
                    break
        if source.start_lines:
            system = self._await_program(system)
        if self.counts_servers:
            self._count_servers()
        return system

    def _count_servers(self) -> bool:
        """Let the cluster end before the first server that does not start. Check whether it has grown."""
        source, before = self.source, self.source.size
        if not source.size_reason:
            source.size_reason = "the command line names no peers, so the program decides"
            if self._starts(LARGEST_CLUSTER):
                source.size = LARGEST_CLUSTER
            for size in range(source.size + 1, LARGEST_CLUSTER):
                try:
                    source.size = len(self._system(source, size, is_probe=True).actors)
                except UsageError as error:
                    if _UNBOUND not in str(error):
                        break
        return source.size > before

    def _await_program(self, first: ObjectSystem) -> ObjectSystem:
        """Let the start include the sleeps before the program listens and has a server, if a few suffice."""
        if (wait_s := self.source.namespace.get("start_wait_s")) is not None:
            if type(wait_s) not in (int, float) or not 0 <= wait_s < math.inf:
                raise UsageError(f"start_wait_s is {wait_s!r}; write a number of seconds, or 0")
            self.source.start_lines = with_wait(self.source.start_lines, "time.sleep(start_wait_s)")
            return self._system(self.source, self.source.size)
        system, source, wait_ms = first, self.source, 0
        with suppress(UsageError):  # the election will show it
            for _ in range(_MOST_SLEEPS):
                state = system.initial(system.actors[0])
                if system.read(state, _is_ready):
                    self.source.start_lines = source.start_lines
                    return system
                wait_ms += 1 + min((timer.left_ms for timer in system._pending_timers(state)), default=0)
                wait = f"time.sleep({wait_ms / 1000})  # guess: the program sleeps before it is ready"
                source = evolve(source, start_lines=with_wait(self.source.start_lines, wait))
                system = self._system(source, source.size)
        return first

    def _starts(self, size: int) -> bool:
        try:
            return len(self._system(self.source, size, is_probe=True).actors) == size
        except UsageError:
            return False

    def _wanted_files(self, error: str) -> list[str]:
        gaps = sorted(self._latest.runner.driver.gaps) if self._latest else []
        return [name for name in _WANTED_FILE.findall(" ".join([error, *gaps])) if Path(name).is_file()]

    def _add_files(self, names: Sequence[str]) -> bool:
        new = [] if self.source.hint("files") else sorted({*names} - {*self.source.files})
        self.source.files += new
        return bool(new)

    def _guess_handlers(self, system: ObjectSystem) -> dict[str, Guess]:
        """Guess all handlers but that of commands. Return the candidates for that one, each as an event."""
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
        for kind in (*_METHODS, "command"):
            if inspect.isfunction(self.source.namespace.get(kind)):
                handlers[kind] = Guess(kind, "")
        calls = [] if "command" in handlers else command_calls(partial(system.read, state))
        return {f"call_{n}": Guess(f"lambda s, number: {call}", "the log grew") for n, call in enumerate(calls)}

    # --- watching -----------------------------------------------------------------------------------------------------

    def _elect(self, system: ObjectSystem) -> tuple[UnknownServers, list[Values]]:
        """Return a cluster whose first server leads, and the values at its start."""
        source = self.source
        self._find_timers(system)
        cluster = UnknownServers(system, partial(values_of, hint=source.hint("server")))
        start, end_s = cluster.everybody(), time.process_time() + BLIND_CPU_S
        cluster.gives_up = lambda: time.process_time() > end_s and self._is_blind(cluster)

        def leads() -> bool:
            if APPEND in source.messages.known(cluster.contents) or guess_role(cluster.history).code:
                return True
            new = {path: value for path, value in cluster.history[-1].items() if path not in start[0]}
            return any(plain_name(role) == "leader" for (role,) in roles_in([new]).values())

        try:
            if self._run_until(cluster, self.timeout, leads, _MOST_ROUNDS):
                self._run_until(cluster, self.heartbeat, bool, max(_FEW_ROUNDS, source.size))
            elif not (cluster.contents and self._is_blind(cluster)):  # otherwise the draft asks for hints
                sent = f"the last message was {sample_of(cluster.contents[-1])}" if cluster.contents else _SILENT
                is_certain = not cluster.contents or roles_in(cluster.history[-1:])
                result = "was not elected by" if is_certain else "showed no known role and no AppendEntries after"
                raise UsageError(f"s1 {result} the event {self.timeout!r}; {sent}")
        except UsageError:
            self._guess_fields(cluster, start, cluster.everybody())
            source.messages.guess_aliases(cluster.contents)
            source.messages.keep_samples(cluster.contents)
            source.fields = {name: source.fields[name] for name in ("role", "term") if name in source.fields}
            for path, roles in [*roles_in(cluster.history).items()][:1]:
                source.fields["role"] = Guess(f"{path}, which was {', '.join(roles)}", "by its values")
            raise
        return cluster, start

    def _is_blind(self, cluster: UnknownServers) -> bool:
        """Check whether no role and no message has been recognised."""
        has_role = roles_in(cluster.history[-1:]) or guess_role(cluster.history).code
        return not has_role and not self.source.messages.known(cluster.contents)

    def _find_timers(self, system: ObjectSystem) -> None:
        kinds, events = {kind.name for kind in system.local_kinds}, {}
        with suppress(AdapterError):
            events = find_events(system, {} if "command" in kinds else {"command": None}, ())
        timeout = events.get("timeout") or next((kind for kind in ("timeout", "tick", TIMER) if kind in kinds), None)
        if timeout is None:
            raise UsageError("the servers have no timer: define tick(s), or timeout(s) and heartbeat(s), in your file")
        self.timeout = timeout
        self.heartbeat = events.get("heartbeat") or ("heartbeat" if "heartbeat" in kinds else timeout)

    def _run_until(self, cluster: UnknownServers, kind: str, holds: Callable[[], bool], rounds: int) -> bool:
        return cluster.run_until(kind, holds, rounds, polls=self.timeout == self.heartbeat)

    def _try_commands(self, elected: UnknownServers, calls: Mapping[str, Guess]) -> UnknownServers:
        """Choose one of *calls* whose commands reach a follower's log, and return the cluster after it.

        The first one that a follower refuses wins. Any other may be an internal part of the client call.
        """
        before, raised, end_s = elected.everybody(), "", time.process_time() + CALLS_CPU_S
        chosen, log = elected, ""
        for kind, guess in calls.items():
            call, cluster = str(guess.code).partition(": ")[2], elected.fork()
            if time.process_time() > end_s:
                raised += f"; there was no time for {call} and less likely calls"
                break
            if log and _missing_guard(elected, kind, log):
                continue
            self.progress(f"trying {call}")
            try:
                self._commit(cluster, kind)
            except UsageError as error:  # a wrong call may raise
                self.progress(f"  dropped: {str(error).splitlines()[0]}")
                if isinstance(error, CannotCheckError) or grown_lists(before[0], cluster.history[-1], 1):
                    raised = raised or f"; after {call}, {str(error).splitlines()[0]}"
                continue
            if has_replicated(before, cluster.everybody()):
                self.source.handlers["command"], self.command, chosen = guess, kind, cluster
                log = grown_lists(before[0], cluster.history[-1], 2)[0]
                self.source.doubts_command = bool(_missing_guard(cluster, kind, log))
                if not self.source.doubts_command:
                    break
        self.source.handlers.setdefault("command", Guess(None, _NO_COMMAND + raised))
        return chosen

    def _commit(self, cluster: UnknownServers, kind: str) -> None:
        """Give two commands to the leader. Give up early on a guessed call that appends nothing."""

        def has_appended() -> bool:
            return kind == "command" or bool(grown_lists(before, cluster.history[-1], 1))

        def has_committed() -> bool:
            now = cluster.history[-1]
            return any("commit" in path.lower() and now[path] != before.get(path) for path in now)

        for number in (0, 1):
            before = cluster.history[-1]
            cluster.take(cluster.first, Local(kind, number))
            if not self._run_until(cluster, self.heartbeat, has_appended, 1):
                return
            self._run_until(cluster, self.heartbeat, has_committed, _MOST_ROUNDS)
            self._run_until(cluster, self.heartbeat, bool, _FEW_ROUNDS)

    def _guess_fields(self, cluster: UnknownServers, start: list[Values], elected: list[Values]) -> ServerGuess:
        source = self.source
        ends = ((source.messages.last_index(content), values) for content, values in cluster.sent_by_first)
        appends = [(end, values) for end, values in ends if end is not None]
        seen = Observation(start, elected, cluster.everybody(), cluster.history, appends)
        server = guess_server(seen, source.hinted_options.get("first_index"), has_fixed_size=bool(source.size_reason))
        source.fields = {name: guess for name, guess in server.fields.items() if hinted_path(name) not in start[0]}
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
        sleeping_starts = self.source.size - 1 if "events" in self.source.options else 0  # these never recur
        if (
            cluster.late_answers > sleeping_starts
            or polls < _MANY_POLLS
            or victory == len(history)
            or self.source.hint("server")
        ):
            return
        role = f"repr({fields['role'].code}).lower()"
        code = f'"follower" not in {role}' if cluster.by_timer[victory] else f'"leader" in {role}'
        if "applied" in fields:
            code += f" or ({fields['applied'].code}) < ({fields['commit'].code})"
        self.source.options["has_timer_work"] = Guess(f"lambda s: {code}", "the servers poll, but answer at once")

    # --- limits, which make the suite skip scenarios ------------------------------------------------------------------

    def _guess_habits(self, cluster: UnknownServers, log: str) -> None:
        source, habits = self.source, {}
        if reason := _missing_guard(cluster, self.command, log):
            habits["unguarded_commands"] = reason
        for size in (2, LARGEST_CLUSTER):
            if not source.size_reason and not self._starts(size):
                source.size_reason = f"a cluster of {size} does not start"
        if not source.size_reason and not self._starts(1) and not self._try_empty_arguments():
            habits["no_single_server"] = "a single server does not start"
        if habits:
            source.options["habits"] = Guess(literal([*habits]), "; ".join(habits.values()))

    def _try_empty_arguments(self) -> bool:
        """Pass no peers as an empty argument if a single server then leads. It might take that for a peer's name."""
        source = evolve(self.source, start_lines=with_empty_arguments(self.source.start_lines))
        with suppress(Exception):
            cluster, fields = UnknownServers(self._system(source, 1)), source.field_reader()
            leads = partial(cluster.read, 0, lambda server: "leader" in word_of(fields(server)["role"]).lower())
            cluster.gives_up = lambda: cluster.read(0, lambda server: fields(server)["term"] > _FEW_ROUNDS)
            if self._run_until(cluster, self.timeout, leads, _FEW_ROUNDS):
                self.source.start_lines = source.start_lines
                return True
        return False

    def _guess_disk(self, cluster: UnknownServers, start: Values, paths: Sequence[str]) -> None:
        """Turn restarts off if the last server loses its term and its log, which are at *paths*, and syncs no file."""
        with suppress(UsageError):
            after, system = cluster.values_after(-1, Local(RESTART)), cluster.system
            if any(after.get(path) != start.get(path) for path in paths):
                return
            if cluster.read(-1, _synced_data) <= system.read(system.initial(system.actors[-1]), _synced_data):
                self.source.options["events"] = Guess('{"restart": None}', "a restart lost the term and the log")


def _missing_guard(cluster: UnknownServers, kind: str, log: str) -> str:
    """Return what a follower does instead of refusing the command *kind*, or nothing."""
    try:
        if cluster.values_after(1, Local(kind, 2)).get(log) != cluster.everybody()[1].get(log):
            return "a follower appended a command"
    except UsageError as error:
        if not (isinstance(error.__cause__, Exception) and is_refusal(error.__cause__)):
            return f"on a command, the follower {str(error).splitlines()[0]}"
    return ""


def _synced_data(_server: Any) -> set[bytes]:
    return {file.synced for file in RUNNING.node.memory.files.values() if file is not None and file.synced}


def _has_role_or_term(server: Any) -> bool:
    values = values_of(server)
    return bool(roles_in([values])) or any(path.rstrip('"]').lower().endswith("term") for path in values)


def _is_ready(program: Any) -> bool:
    sockets = RUNNING.node.memory.sockets
    listens = sockets.endpoints or sockets.servers or ("calls" in vars(sockets) and sockets.calls.servers)
    return bool(listens) and _has_role_or_term(program)


def _parameters_of_methods(server: Any) -> dict[str, list[str]]:
    return {name: [each.name for each in required_parameters(method)] for name, method in methods_of(server).items()}
