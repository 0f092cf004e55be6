"""The dialect of a `RaftAdapter`: how scenarios read its servers and messages."""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Iterator, Sequence
from typing import Any, ClassVar, Final

from attrs import evolve

from checker.errors import UsageError
from checker.model.faults.write_faults import SHORTEN_WRITES
from checker.model.preemption import LOOP_TURN
from checker.model.properties import Property
from checker.model.state_space import initial_state
from checker.model.system import Bounds, EventKind, Message, State, System
from checker.raft.adapter import RaftAdapter
from checker.raft.adapter.faults import counts_writes, write_kinds
from checker.raft.adapter.properties import server_of
from checker.raft.adapter.settings import OUTSIDERS, required_settings
from checker.raft.adapter.tick_lengths import why_untimed
from checker.raft.adapter.trial import awaits_responses, overlaps_commands, sends_snapshots, writes_in_background
from checker.raft.features import EVENTS, PARTIAL_EVENTS, PASS_TIME, SIZES, TICKS
from checker.raft.habits import HABITS
from checker.raft.operations.connects import PendingConnects, UnansweredRequests
from scenarios.language import terms, tree
from scenarios.language.loaded import Header, UnmetRequirement
from scenarios.language.text import name_in_line
from scenarios.language.vocabulary import ORIGINAL_VERBS, Vocabulary
from scenarios.raft.adapter import verbs
from scenarios.raft.adapter.cluster import READ_FEATURES, AdaptedCluster
from scenarios.raft.adapter.portable import CONFORMANCE_TAG, OtherSize, is_conformance, is_in_suite, short_name
from scenarios.raft.adapter.replacements import SWITCHES
from scenarios.raft.adapter.replay import AdaptedReplayer
from scenarios.raft.adapter.vocabulary import ADAPTED_RAFT
from scenarios.raft.dialect import RaftDialect
from scenarios.raft.verb_table import VERBS
from scenarios.raft.vocabulary import ANY_RAFT
from scenarios.raft.words import BEHAVIOURS
from scenarios.runner.cluster.values import Plain
from scenarios.runner.cluster.write_faults import ArmedFault, PendingWriteFault, WriteFault
from scenarios.runner.dialect import Handlers
from scenarios.runner.errors import ActionError, SetupError

_VOLATILE_FIELDS: Final = frozenset(
    {"commit", "applied", "executed", "members", "config", "learners", "leader", "votes", "match_index", "next_index"}
)


class AdaptedRaft(RaftDialect):
    """A `RaftAdapter` in scenarios. Raft's properties and figure 2 are checked after every step."""

    system: RaftAdapter
    handlers: ClassVar[Handlers] = verbs.HANDLERS
    cluster_class = AdaptedCluster
    replayer_class = AdaptedReplayer
    changing_classes = (*RaftDialect.changing_classes, PendingConnects, UnansweredRequests)

    def __init__(self, system: System, header: Header, needs: Collection[str] = ()) -> None:
        """Choose the settings that meet *needs*, unless the header has chosen others."""
        assert isinstance(system, RaftAdapter)
        wanted = required_settings(
            system.settings, system.variant.habits, needs, len(system.actors), fails_calls=system.stepper.fails_calls
        )
        for option, text in header.options:
            if option not in SWITCHES or text not in ("on", "off"):
                way_out = f"any Raft takes {', '.join(SWITCHES)} as on or off, and its own `settings:`"
                raise SetupError.about("options", f"{option}={text} needs the built-in Raft; {way_out}")
            wanted[option] = text == "on"
        wanted = {feature: True for feature in SWITCHES.values() if feature in needs} | wanted
        for name, value in wanted.items():
            if name not in system.arguments.chosen_settings and repr(value) in map(repr, system.settings.get(name, ())):
                system = system.with_settings({name: value})
                header = evolve(header, settings=(*header.settings, (name, str(value).lower())))
        super().__init__(system, header, needs)
        self.kinds = {**self.kinds, PASS_TIME: EventKind(PASS_TIME, PASS_TIME)}
        self.has_store = not header.app
        self._parse: Callable[[str], Hashable] = str
        if header.app:
            from scenarios.raft.builtin.setup import find_application  # other files need none of the built-in Raft

            self.application, self._parse = find_application(header.app)
            self.headers |= {"requires": "reads"} if READ_FEATURES & {*needs} else {}
            self.headers |= {"app": header.app}

    def parse(self, text: str) -> Hashable:
        return self._parse(text)

    def why_untimed(self) -> str | None:
        return why_untimed(self.system)

    @classmethod
    def size_for(cls, system: Any, servers: int | None, path: str) -> int | None:
        """The conformance suite demands five servers. An adapter may have no ports or names for more.

        A command line promises no size at all. For example, its list of peers may not be empty.
        """
        if servers is not None and (servers > max(SIZES) or system.arguments.is_program) and is_in_suite(path):
            try:
                other = system.with_servers(servers)
                initial_state(other, other.actors[-1])
            except UsageError:
                return None
        return servers

    @classmethod
    def vocabulary_of(cls, system: System) -> Vocabulary:
        assert isinstance(system, RaftAdapter)
        own = super().vocabulary_of(system)
        known = [kind for kind, event in system.reader.events.items() if not event.distance]  # these have verbs
        known += ORIGINAL_VERBS & {*own.verbs, "elect", "timeout", "heartbeat", "tick", "await"}
        known += ["elapse"] * ("clock" in system.features)
        events = dict.fromkeys((*ADAPTED_RAFT.events, *(kind for kind in own.events if kind not in known)))
        built = {*system.features, *BEHAVIOURS, *system.variant.habits, "unsynced", "commit_index"}
        built |= {"linearizable_reads"} if "reads" in built else set()
        built |= {"check_quorum"} if any(value is True for value in system.settings.get("check_quorum", ())) else set()
        return evolve(
            ADAPTED_RAFT,
            default_servers=len(own.actors),
            events=(*events, PASS_TIME, *TICKS[1:], *PARTIAL_EVENTS),  # only the verb `event` selects an outcome
            budgets={**ANY_RAFT.budgets, **own.budgets},
            built=frozenset(built),
        ).extended(invariants=(one.name for one in system.properties if one.name not in ADAPTED_RAFT.invariants))

    @classmethod
    def vocabulary_for(cls, system: System, path: str, header: Header) -> Vocabulary:
        """A file of the conformance suite means the verb, even if the Raft has an event of the same name."""
        words = cls.vocabulary_of(system)
        if not is_conformance(path, header):
            return words
        return evolve(words, events=tuple(kind for kind in words.events if kind not in words.verbs))

    @property
    def standard_properties(self) -> tuple[Property, ...]:
        """A Raft that stores too little would fail every scenario. So that rule holds in those about persistence."""
        skipped = {*self.system.rules_about_crashes} - {*self.needs}
        return (*self.system.properties, *(rule for rule in self.system.rules if rule.name not in skipped))

    @property
    def searched_properties(self) -> tuple[Property, ...]:
        """A search checks the rules itself, and first looks for the damage that a broken one does."""
        return self.system.properties

    @property
    def write_kinds(self) -> Sequence[str]:
        return write_kinds(self.system.probes.background_kinds)

    @property
    def write_fault_class(self) -> type[WriteFault]:
        return ArmedFault if counts_writes(self.system.system, self.system.stepper.events) else PendingWriteFault

    def problem_in(self, mode: str) -> str | None:
        reason = super().problem_in(mode)
        if reason is not None:
            way_out = "give RaftAdapter a function of the names"
            way_out += " that can make this many" * ((self.header.server_count or 0) > max(SIZES))
            if self.system.arguments.is_program:
                way_out = "let {peers:...} in the command line, or files=, give the program a cluster of any size"
            return OtherSize.of(reason, way_out) if mode == "sim" else reason
        needs = {*self.needs, *["single_server"] * (len(self.actors) == 1)}
        chosen = self.system.arguments.chosen_settings
        needs -= {"newcomers"} if chosen.get(OUTSIDERS) else set()
        for habit in self.system.variant.habits:
            if HABITS[habit].usual in needs:
                return f"the adapter has the deviation {habit}"
        if self.header.tries_each_setting and OUTSIDERS in chosen and OUTSIDERS not in needs:
            return "its servers all begin as voters"
        return self._unmet(needs)

    def _unmet(self, needs: Collection[str]) -> str | None:
        """Return why the behaviour or the settings of the servers do not meet one of *needs*, or None."""
        probes, chosen = self.system.probes, self.system.arguments.chosen_settings
        if "slow_disks" in needs and not probes.shows(writes_in_background):
            return UnmetRequirement.of("and this system writes nothing in the background", "slow_disks")
        for feature in "check_quorum", "forwarding":
            if feature in needs and chosen.get(feature) is False:
                return UnmetRequirement.of("which a setting has turned off", feature)
        for option, text in self.header.options:
            if chosen.get(option, SWITCHES[option] in self.system.features) != (text == "on"):
                return UnmetRequirement.of("and this system has no such setting", f"{option}={text}")
        if "confirmed_reads" in needs and probes.behaviour.has_lease:
            return UnmetRequirement.of("and this leader answers a read without asking anybody", "confirmed_reads")
        if "sent_snapshots" in needs and not probes.shows(sends_snapshots):
            return UnmetRequirement.of("and this leader still has the entries that it has compacted", "sent_snapshots")
        if "failing_calls" in needs and not probes.shows(awaits_responses):
            return UnmetRequirement.of("and this leader waits for no response to what it writes", "failing_calls")
        if "forgetting" in needs and not probes.behaviour.forgets:
            return UnmetRequirement.of("and no event lets a follower forget its leader within its term", "forgetting")
        if "clock" in needs and (reason := why_untimed(self.system)):
            return UnmetRequirement.of(f"and {reason}", "clock")
        if "ticks" in needs and probes.ticker is None:
            return UnmetRequirement.of("and no event of this system lets a part of an election timeout pass", "ticks")
        return None

    def is_of_type(self, message: Message, text: str, wanted: str) -> bool:
        """A `Heartbeat` is an AppendEntries without entries only if the Raft has no type of its own for it."""
        probes = self.system.probes
        if wanted.startswith("Heartbeat") and any("heartbeat" in kind.lower() for kind in probes.trial.types):
            return self.message_type(message) == wanted
        return super().is_of_type(message, text, wanted)

    def is_background(self, kind: str) -> bool:
        return kind in self.system.probes.background_kinds

    def doubts(self, cluster: Any) -> Iterator[str]:
        control = cluster.control
        blocking = [] if control.ends_connects else control.blocking_connects(control.servers)
        for name, peer in ((cluster.names[server], cluster.names[other]) for server, other in blocking):
            yield f"{name} sends nothing while it connects to {peer}; `disconnect {name} {peer}` refuses that attempt"
        for feature, doubt in self.system.probes.trial.doubts.items():
            if feature in self.needs:
                yield f"the adapter may be the cause; in a run without faults, {doubt}"

    def begin(self, run: Any) -> None:
        """A broken Raft may never recover, and on threads or asyncio each step takes longer than the last."""
        cluster, is_of_suite = run.cluster, is_conformance(run.instance.id, self.header)
        if is_of_suite:
            cluster.gives_up_after_violation = not run.runs_to_end
            cluster.is_asyncio_in_suite = "loop_turn" in self.kinds and not self.system.has_threads
            # Each pause replays its server, which would be most of a search's time. Its random runs have pauses.
            is_searched = CONFORMANCE_TAG in self.header.tags and "late_requests" not in self.needs
            cluster.has_pauses = not (is_searched and LOOP_TURN in self.kinds)
            cluster.spare_replays()
            cluster.control.unanswered = UnansweredRequests()
        # Outside the suite, ending a connect would change the steps of existing scenarios.
        cluster.control.watch_connects(ends_them=is_of_suite)
        if is_of_suite:
            cluster.depose_founder()
            for name in cluster.names if "partial_writes" in self.needs else ():
                cluster.local(name, SHORTEN_WRITES.name)

    def finish(self, run: Any) -> None:
        """Note each line that expects a property which cannot fail on this Raft."""
        super().finish(run)
        statements = [
            one for one in tree.walk_all(run.instance.statements) if isinstance(one, tree.Expect | tree.Always)
        ]
        named = [
            (one, part.name) for one in statements for part in terms.walk(one) if isinstance(part, terms.InvariantHolds)
        ]
        features = self.system.features_to_report(Bounds(), self.standard_properties) if named else ()
        reasons = {one.disables: one.flag for one in features}
        for statement, name in named:
            if name in reasons:
                run.note_untested(f"{name} {reasons[name]}", statement)

    def reason_to_skip(self, run: Any) -> str:
        """A file of the suite may need what only its run shows to be missing."""
        if not is_conformance(run.instance.id, self.header):
            return ""
        was_busy = [(one.check, one.step) for one in run.failures] == [("action", run.cluster.busy_in_step)]
        if was_busy and not self.system.probes.shows(overlaps_commands):
            return "requires a leader that takes a command while another one is pending"
        if run.cluster.has_founder:
            return "requires servers that begin as followers, or that replace the leader with which they begin"
        if run.cluster.has_half_open_connection:
            return "requires a link that works in one direction, where these servers cannot open their connection"
        if run.cluster.control.has_lost_delayed_message:
            return "requires a slow link, and these servers send nothing behind a pending connect"
        if {one.check for one in run.failures} == {"hold"} and self.system.probes.facts.asks_in_turn:
            return "requires a message that these servers have not sent yet, since they call one peer after the other"
        return ""

    def own_state(self, state: State) -> Plain:
        return server_of(state).state

    def name_in_commands(self, instance_id: str) -> str:
        return short_name(instance_id)

    def plan_class(self) -> type[Any]:
        from scenarios.raft.adapter.search import AdaptedPlan

        return AdaptedPlan

    def field(self, name: str, state: State, field: str) -> Plain:
        view = server_of(state).view
        if field in _VOLATILE_FIELDS and not server_of(state).is_up:
            return None
        if field in ("members", "config") and view.members is None:
            if "membership" in self.system.features:
                raise ActionError(f"{name} shows no members; return `members` from the adapter's server=")
            return self.reader.voters(view).voters
        if field == "applied" and view.applied is None:
            return view.commit
        if field == "executed" and (view.executed is not None or not hasattr(state, field)):
            return view.executed
        if field == "open_requests" and view.open_requests is not None:
            return view.open_requests
        if field == "snapshot":
            return view.log.base_index
        if field == "config":
            return (view.members, view.outgoing) if view.outgoing else view.members
        return super().field(name, state, "vote" if field == "voted_for" else field)

    def event_line(self, kind: str, name: str) -> str:
        event = self.reader.events.get(kind)
        if kind == PASS_TIME:
            return f"pass_time {name}"
        if event is None and kind in VERBS.keys() - {"elapse", "fail_call"}:  # the user's own `tick`, and not the verb
            return self.choosing_line(kind, name)
        if event is None or not event.servers:
            return super().event_line(kind, name)
        if EVENTS[event.name].budget != "changes":
            return f"{event.name} {name} -> {event.servers[0]}"
        if event.name == "change_voters":
            others = " ".join(server for server in self.reader.names if server not in event.servers)
            kind = f"add {' '.join(event.servers)}{f' remove {others}' * bool(others)} joint auto"
        return f"reconfigure {kind} to {name}"

    def choosing_line(self, kind: str, name: str) -> str:
        """Write `event`, because Raft's own verbs let the seed select an outcome."""
        return f"event {name_in_line(kind)} {self.name_in_line(name)}"

    def _entry_texts(self, name: str, state: State) -> list[str]:
        log = self.system.log_of(name, state)
        return [f"{index}:{one.term} {one.text}" for index, one in enumerate(log.entries, log.snapshot_index + 1)]
