"""Chooses the moves of a run by following a plan. Its steps call the same operations as the verbs of a scenario."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from functools import partial
from itertools import product
from typing import Final

from checker.model.faults.write_faults import CRASH
from checker.raft.adapter.faults import MISDIRECTED, MISDIRECTED_COMMAND
from checker.raft.operations import elections, progress, timers
from checker.raft.operations.control import OperationLimits
from checker.raft.simulation.guide import UP_TO_A_COMMAND
from checker.raft.simulation.hints import RaftHints
from checker.raft.simulation.plans.conditions import PlanConditions
from checker.raft.simulation.plans.control import PacketFilter, PlanControl, PlanRequest, StepAbandoned
from checker.raft.simulation.plans.plan import PlanStep, RunPlan, Servers
from checker.raft.simulation.strategy import RaftStrategy
from checker.raft.view import APPEND
from checker.runs.run import Packet, Run
from checker.simulation.recovery import FaultEnding
from checker.simulation.strategy import MOST_OLD

PLAIN_LIMITS: Final = OperationLimits(rounds=50, messages=1_000)
RANDOMIZED_LIMITS: Final = OperationLimits(elections=4, idle_rounds=3, rounds=12, waiting_rounds=8, messages=200)
"""A perturbation often makes later steps impossible, and their attempts show nothing."""
MOST_RESENT: Final = 40
EAGER_RATE: Final = 0.5  # of randomized runs, in which background work follows each message
PLAIN_OUTCOMES_RATE: Final = 0.6  # of randomized runs; a step with a random outcome often derails the plan
STAYS_AWAY_RATE: Final = 0.3  # of randomized runs; the cluster must recover without the server that is absent
LATE_ONLY_RATE: Final = 0.5  # of the deliveries of stale messages, which then include no duplicate
_OPENING_VERBS: Final = ("elect", "command", "exchange", "run_until")  # most plans begin so, and repeat each other
_REPLAYING_VERBS: Final = ("resend", "resend_reversed", "deliver_stale", "read_at_deposed")  # they use old heartbeats


class PlanRunner(RaftStrategy):
    """Follows *plan*. Each method below "Verbs" takes one kind of step, as far as the run allows it.

    A step without servers is about all of them, or for an event about the newest leader. Unless the run
    *is_randomized*, background work waits and steps take their plain outcome, as they do in a scenario.
    """

    is_brief = True

    def __init__(self, guide: RaftHints, run: Run, *, plan: RunPlan, is_randomized: bool) -> None:
        super().__init__(guide, run)
        self._plan, self._is_randomized = plan, is_randomized
        limits = RANDOMIZED_LIMITS if is_randomized else PLAIN_LIMITS
        self._control = PlanControl(guide, run, limits, is_eager=is_randomized and self.chance(EAGER_RATE))
        self._control.wakes_removed = not is_randomized
        self._requests: dict[str, PlanRequest] = {}
        self._conditions = PlanConditions(self._control, self._requests)
        self._skips_until = ""  # the verb that ends a block which is left out
        self._skips_idle_heartbeats = not any(step.verb in _REPLAYING_VERBS for step in plan.steps)
        self.write_faults = self._control.write_faults
        self.slow = set()  # only the plan holds background work
        if not is_randomized or self.chance(PLAIN_OUTCOMES_RATE):
            run.choice_rate = 0.0

    def sample_fault_phases(self) -> Sequence[int]:
        """Test recovery once, after the whole plan."""
        return (len(self._plan.steps),)

    def take_phases(self, count: int) -> None:
        """Take the first *count* steps of the plan."""
        if self._plan.size > len(self.actors):  # the system cannot be made in the size of the plan
            return
        self._take(self._plan.steps[:count])

    def _take(self, steps: Iterable[PlanStep]) -> None:
        control = self._control
        with self.run.observed_by(control.observe):
            for step in steps:
                if self._skips_until in ("", step.verb):
                    self._skips_until = ""
                    self._skips_idle_heartbeats &= step.verb in _OPENING_VERBS
                    with suppress(StepAbandoned):
                        getattr(self, step.verb)(step)
                    if control.has_crashed:
                        self._skips_until = "end_sweep"

    def adjust_ending(self, ending: FaultEnding) -> FaultEnding:
        """Demand at least what `call recover` does. A single server that the plan leaves down or cut off stays away."""
        if not self._is_randomized or self.chance(STAYS_AWAY_RATE):
            absent = [
                server for server in self.actors if not (self.view(server).is_up and self._reaches_majority(server))
            ]
            gone = absent[0] if len(absent) == 1 else None
            if gone is not None or ending.gone is not None:
                ending = ending._replace(
                    gone=gone, keeps_faults=gone is not None and not self.guide.knows_voters(self.run)
                )
        return ending._replace(demands=max(ending.demands, UP_TO_A_COMMAND))

    def finish(self) -> None:
        """End the faults and replicate a command, which brings diverged logs to light."""
        self._control.set_cut(())
        self._control.holds.clear()
        self.run.heal()
        self._take([PlanStep("command"), PlanStep("exchange")])

    def _group(self, servers: Servers) -> Sequence[int]:
        """Return *servers*, or all. Each server beyond the plan's size accompanies one other than the first.

        A majority of three thus remains a majority of five.
        """
        if not servers:
            return self.actors
        size = self._plan.size
        return [*servers, *(extra for extra in self.actors[size:] if size - 1 - extra % size in servers)]

    def _filter(self, step: PlanStep) -> PacketFilter:
        """Select the messages from the servers to the peers. The argument may list their types."""
        return PacketFilter({*product(self._group(step.servers), self._group(step.peers))}, step.argument or ())

    def _subjects(self, step: PlanStep) -> Servers:
        return step.servers or self.leaders()[-1:]

    def _fire(self, server: int, meaning: str, about: int | None = None) -> bool:
        kinds = self.guide.kinds_of(meaning, about) or (meaning,)
        prefix = f"{MISDIRECTED} " if meaning == "transfer" and self._is_misdirected(server) else ""
        return self._control.force(server, prefix + self.random.choice(kinds))

    def _is_misdirected(self, server: int) -> bool:
        return "any_role" in self._plan.requires and not self.leads(server)

    def _reaches_majority(self, server: int) -> bool:
        return self._control.has_majority(server, self._control.peers_of(server, self.actors))

    def _test(self, condition: Sequence[object]) -> Callable[[], bool]:
        return partial(self._conditions.holds, condition)

    def _waiting(self, wanted: PacketFilter) -> list[Packet]:
        return [packet for packet in self._control.waiting() if self._control.matches(wanted, packet)]

    def _unheld(self, step: PlanStep) -> list[Packet]:
        return [packet for packet in self._waiting(self._filter(step)) if not self._control.is_held(packet)]

    # Verbs: blocks

    def when(self, step: PlanStep) -> None:
        """Leave out the steps up to `end_when`, unless the condition in the argument holds."""
        self._skips_until = "" if self._conditions.holds(step.argument) else "end_when"

    def end_when(self, _step: PlanStep) -> None:
        """Mark the end of that block."""

    def aim(self, step: PlanStep) -> None:
        """Aim the fault in the argument at one of the next writes of the server. A crash skips to `end_sweep`."""
        self._control.swept = step.servers[0] if step.argument == CRASH else None
        self.write_faults.aim(step.servers[0], step.argument, restarts=False)

    def end_sweep(self, step: PlanStep) -> None:
        """Leave the server down if it has crashed, and cancel a fault that still waits."""
        control, has_crashed = self._control, self._control.has_crashed
        control.swept, control.has_crashed = None, False
        self.write_faults.cancel(step.servers[0])
        if has_crashed:
            self.run.fire(step.servers[0], "crash")

    # Verbs: Raft's operations

    def _voters(self, step: PlanStep) -> list[int] | None:
        """Return the peers that the server reaches, or None if it cannot campaign."""
        control, server = self._control, step.servers[0]
        voters = elections.voters_of(control, server, self._group(step.peers))
        if control.leads(server) and not self._is_randomized and server not in control.restarted_leaders:
            return None
        return voters if control.is_up(server) and elections.step_down(control, server, voters) else None

    def elect(self, step: PlanStep) -> None:
        """Elect the server by the peers. The argument says that they are expected to refuse it."""
        if (voters := self._voters(step)) is not None:
            elections.elect(self._control, step.servers[0], voters, is_refused=bool(step.argument))

    def campaign(self, step: PlanStep) -> None:
        """Make the server a candidate of a new term, with the pre-votes of the peers."""
        if (voters := self._voters(step)) is not None:
            elections.campaign(self._control, step.servers[0], voters)

    def settle(self, step: PlanStep) -> None:
        """Deliver the messages to the servers until none is left."""
        group = self._group(step.servers)
        self._control.settle(group, lambda packet: packet.target in group)

    def exchange(self, step: PlanStep) -> None:
        """Deliver the messages among the servers, with heartbeats while they help. The argument may be a condition."""
        group = self._group(step.servers)
        is_announced = self._skips_idle_heartbeats and self._is_announced(group)
        progress.exchange(self._control, group, step.argument and self._test(step.argument), is_announced=is_announced)

    def _is_announced(self, group: Servers) -> bool:
        """Check whether all other servers of *group* have heard of the only leader, or are about to."""
        appends, leaders = self._waiting(PacketFilter({*product(group, group)}, (APPEND,))), self.leaders()
        informed = {*leaders, *self._control.heard_leader, *(packet.target for packet in appends)}
        return len(leaders) == 1 and informed >= {*group}

    def run_until(self, step: PlanStep) -> None:
        """Run the fair scheduler until the condition in the argument holds."""
        self._control.run_until(self._test(step.argument))

    def advance_clocks(self, step: PlanStep) -> None:
        """Let time pass at the servers. The argument has the election timeouts, and a condition that ends it."""
        timeouts, until = step.argument[0], self._test(step.argument[1])
        if (lengths := self._control.traits.tick_lengths()) is None:
            self._control.run_until(until)
        else:
            timers.RaftTicks(self._control, lengths, self._group(step.servers)).wait(timeouts, until)

    def expire(self, step: PlanStep) -> None:
        """Let the timer in the argument expire at the servers, or else each timer of their role."""
        for server in step.servers:
            timers.expire(self._control, server, step.argument)

    def expire_lease(self, step: PlanStep) -> None:
        """Let the read lease of the servers expire, if this Raft has one."""
        if self._control.traits.has_lease():
            self.expire(step)

    # Verbs: single messages

    def deliver(self, step: PlanStep) -> None:
        """Deliver the oldest waiting message that the step selects. The step's name may be that of an outcome."""
        self._deliver_each(self._unheld(step)[:1], step.name)

    def deliver_all(self, step: PlanStep) -> None:
        """Deliver the waiting messages that the step selects, but not the responses."""
        self._deliver_each(self._unheld(step))

    def resend(self, step: PlanStep) -> None:
        """Deliver the selected messages in the order of sending, whether they have arrived, wait or were lost."""
        self._deliver_each(self._history(self._filter(step))[-MOST_RESENT:])

    def resend_reversed(self, step: PlanStep) -> None:
        """Resend the selected messages, the newest first."""
        self._deliver_each(reversed(self._history(self._filter(step))[:MOST_RESENT]))

    def _history(self, wanted: PacketFilter) -> list[Packet]:
        packets = (packet for packet in (*self.run.arrived, *self.run.flight) if self._control.matches(wanted, packet))
        return sorted(packets, key=lambda packet: packet.cause)

    def _deliver_each(self, packets: Iterable[Packet], choice: str = "") -> None:
        for packet in packets:
            if packet.link not in self.run.cut:
                self._control.deliver(packet, choice)

    def drop(self, step: PlanStep) -> None:
        """Lose the waiting messages that the step selects."""
        for packet in self._waiting(self._filter(step)):
            self._control.drop(packet)

    def hold(self, step: PlanStep) -> None:
        """Keep the selected messages back until their release."""
        self._control.holds[step.name or str(len(self._control.holds))] = self._filter(step)

    def release(self, step: PlanStep) -> None:
        """End the hold with the step's name, or all holds."""
        holds = self._control.holds
        self._control.holds = {name: hold for name, hold in holds.items() if step.name not in ("", name)}

    # Verbs: faults

    def cut(self, step: PlanStep) -> None:
        """Cut the links from the servers to the peers."""
        links = {(source, target) for source, target in self._filter(step).links if source != target}
        self._control.set_cut(self.run.cut | links)

    def heal(self, step: PlanStep) -> None:
        """Restore the links from the servers to the peers."""
        self._control.set_cut({*self.run.cut}.difference(self._filter(step).links))

    def isolate(self, step: PlanStep) -> None:
        """Cut the links between the servers and all others."""
        self._control.set_cut({*self.run.cut, *self.links_around(self._group(step.servers))})

    def partition(self, step: PlanStep) -> None:
        """Cut exactly the links between the groups in the argument."""
        self._control.set_cut({link for group in step.argument for link in self.links_around(self._group(group))})

    def restart(self, step: PlanStep) -> None:
        """Start the servers. One that is running crashes first."""
        for server in step.servers if "restart" in self.run.rules.kinds else ():
            self.run.fire(server, "crash")
            self.run.fire(server, "restart")

    def stall(self, step: PlanStep, *, is_held: bool = True) -> None:
        """Stop the background work of the servers, or only the kind in the argument."""
        for server in step.servers:
            if step.argument:
                self.run.set_hold((server, step.argument), is_held=is_held)
            else:
                self._control.hold_disk(server, is_held=is_held)

    def resume(self, step: PlanStep) -> None:
        """Let that work continue."""
        self.stall(step, is_held=False)

    def work_once(self, step: PlanStep) -> None:
        """Let each kind of that work happen once at the servers, even if it is stalled."""
        for server, kind in product(step.servers, [step.argument] if step.argument else self._control.disk_work()):
            self._control.force(server, kind)

    # Verbs: local events

    def event(self, step: PlanStep) -> None:
        """Let the event in the argument happen at the servers. It may be about a peer, as a transfer is."""
        for server in self._subjects(step):
            self._fire(server, step.argument, *step.peers)

    def command(self, step: PlanStep) -> None:
        """Give a command to the server, or else to a stable leader.

        With the argument `waits`, the client waits until the leader takes it. With `append`, a no-op can stand for it.
        """
        self._submit(step, partial(self._send_command, step.name))

    def retry(self, step: PlanStep) -> None:
        """Repeat the command with the step's name."""
        self._submit(step, partial(self._send_retry, step.name))

    def read(self, step: PlanStep) -> None:
        """Give a read to the server."""
        for server in self._subjects(step):
            if self._send(step.name, server, "read"):
                self._control.reads.append(self._requests[step.name])

    def _submit(self, step: PlanStep, send: Callable[[int], bool]) -> None:
        control, is_taken, refused_in = self._control, False, None

        def accepts(server: int) -> bool:
            nonlocal is_taken, refused_in
            if not is_taken and self.run.states[server] is not refused_in:
                is_taken, refused_in = send(server), self.run.states[server]
            return is_taken

        server = step.servers[0] if step.servers else progress.await_leader(control)
        if server is not None and (step.argument == "waits" or not step.servers):
            server = progress.await_acceptance(control, server, accepts, follows=not step.servers)
        if server is None:
            return
        if step.argument == "append" and progress.awaits_own_entry(control, server, accepts):
            self._requests[step.name] = PlanRequest("command", -1, server, 0, self.view(server).log_end)
            return
        progress.fail_calls_until_accepted(control, server, accepts)
        accepts(server)

    def _send_command(self, name: str, server: int) -> bool:
        if self._is_misdirected(server):
            return self._control.fire(server, MISDIRECTED_COMMAND)
        return self._send(name, server, "command")

    def _send_retry(self, name: str, server: int) -> bool:
        first, outputs = self._requests.get(name), len(self.run.outputs)
        if first is None or not self._control.fire(server, f"retry {self.run.used.get('commands', 0) - first.number}"):
            return self._send_command(name, server)
        self._requests[name] = first._replace(server=server, outputs=outputs)
        return True

    def _send(self, name: str, server: int, meaning: str) -> bool:
        kind = self.random.choice(self.guide.kinds_of(meaning) or [meaning])
        run, before = self.run, self.view(server).log
        self._requests.pop(name, None)
        if kind not in run.rules.kinds:
            return False
        request = PlanRequest(kind, run.next_event(run.rules.kinds[kind]).number, server, len(run.outputs))
        if not self._control.fire(server, kind):
            return False
        view = self.view(server)
        self._requests[name] = request._replace(entry=None if view.log == before else view.log_end)
        return True

    def change_voters(self, step: PlanStep) -> None:
        """Ask the server for a joint change that adds the peers and removes those in the argument, or else for any."""
        for server in self._subjects(step):
            voters = {*self.guide.electorates(self.view(server))[0], *step.peers}.difference(step.argument or ())
            kind = " ".join(["voters", *(self.guide.reader.names[voter] for voter in sorted(voters))])
            self._fire(server, kind if kind in self.run.rules.kinds else "change_voters")

    # Verbs that only sampled plans have

    def random_event(self, step: PlanStep) -> None:
        """Let an event of the budget in the argument happen: at the server if it can, or else at the newest leader."""
        for server in (*step.servers, *self.leaders()[-1:]):
            if self.begin_at(server, self.refine(self.random.choice(self.guide.budgets[step.argument]))):
                return

    def aim_anywhere(self, _step: PlanStep) -> None:
        """Aim a crash or a failure at one of the next writes of a random server. A restart follows a crash."""
        self.write_faults.aim_anywhere()

    def hop(self, step: PlanStep) -> None:
        """Deliver the waiting messages and their responses, as many hops far as the argument says. Delay the rest."""
        everything = PlanStep("drop")
        for _ in range(step.argument):
            self._control.work_once(self.actors)
            self.deliver_all(everything)
        self._control.work_once(self.actors)
        self.drop(everything)

    def deliver_stale(self, step: PlanStep) -> None:
        """Deliver a random stretch of old messages to each of the servers."""
        for server in step.servers:
            packets = self._stale_messages(server)
            if self.chance(LATE_ONLY_RATE):
                packets = [packet for packet in packets if packet in self.run.flight]
            for packet in packets[self.random.randint(0, max(0, len(packets) - MOST_OLD // 2)) :][:MOST_OLD]:
                self._deliver_late(packet)

    def read_at_deposed(self, _step: PlanStep) -> None:
        """Read at each leader that has missed a commit, and deliver old messages that might confirm the read."""
        commit = max(self.view(server).commit for server in self.actors)
        for leader in self.leaders():
            if self.view(leader).commit < commit and self._fire(leader, "read"):
                for packet in self._stale_messages(leader)[-2 * MOST_OLD :]:
                    self._control.work_once([leader])
                    self._deliver_late(packet)

    def _deliver_late(self, packet: Packet) -> None:
        """Deliver *packet* even if its link is cut: it has passed that link before."""
        was_cut = self.run.set_link(*packet.link, is_cut=False)
        self.run.deliver(packet)
        self.run.set_link(*packet.link, is_cut=was_cut)

    def _stale_messages(self, server: int) -> list[Packet]:
        """Return the late and the delivered messages that would not tell *server* of a later term."""
        term, packets = self.view(server).term, self._history(PacketFilter({*product(self.actors, [server])}))
        return [packet for packet in packets if self.guide.view(packet.sender).term <= term]
