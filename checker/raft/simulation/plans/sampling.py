"""Samples plans: a series of leader terms, as most scenarios have, with a few perturbations.

A perturbation applies at every step where it fits, as in "compact after each exchange". A single random step seldom
lands in the one place where it matters. Each constant named `_RATE` is a probability.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from random import Random
from typing import Final, TypeAlias

from checker.raft.simulation.plans.plan import PlanStep, RunPlan
from checker.raft.view import APPEND, REQUEST_VOTE

TERMS: Final = (1, 2, 2, 3, 4)
COMMITS: Final = (0, 1, 1, 2, 3)  # in one term
STRANDED_COMMANDS: Final = (0, 0, 1, 3)  # that a leader gets after it is cut off
ANNOUNCE_RATE: Final = 0.7  # the followers hear of a new leader before its first command
HEAL_RATE: Final = 0.4  # the partition ends before a command
LAGGARD_RATE: Final = 0.5  # one follower is then cut off
PARTIAL_REPLICATION_RATE: Final = 0.3  # the last entry of a term reaches only one follower
UNANNOUNCED_COMMIT_RATE: Final = 0.5  # no follower knows of the last commit of a term, and its client does
LAST_LEADER_STAYS_RATE: Final = 0.5

PERTURBATIONS: Final = (1, 2, 2, 3)  # of one plan
PERTURBATION_RATES: Final = (0.3, 1.0)  # a perturbation applies at a step where it fits
REPLACE_COMMAND_RATE: Final = 0.5  # an operator's request takes the place of a command
HOPS: Final = (0, 1, 1, 2)  # that a request travels before a fault
LONGEST_BURST: Final = 4
OPERATOR_BUDGETS: Final = ("changes", "changes", "changes", "transfers", "reports")  # a change has the most forms

_EXCHANGE, _HEAL = PlanStep("exchange"), PlanStep("heal")
_ELECTIONS: Final = ("elect", "campaign")
_FAULTS: Final = ("isolate", "partition", "cut", "restart", *_ELECTIONS)
_DELIVERIES: Final = ("exchange", "settle", "run_until", "advance_clocks", *_ELECTIONS)
Rewrite: TypeAlias = Callable[["_Perturbation", PlanStep], Sequence[PlanStep]]


def sample_plan(random: Random, size: int, voters: int) -> RunPlan:
    """Return a plan in which leaders commit entries, strand others, and are replaced. The first *voters* may lead."""
    steps: list[PlanStep] = []
    leader = 0
    for terms_left in reversed(range(random.choice(TERMS))):
        followers = random.sample([server for server in range(voters) if server != leader], voters - 1)
        followers = followers or [(leader + 1) % size]
        steps += _term(random, leader, followers)
        if terms_left or random.random() >= LAST_LEADER_STAYS_RATE:
            # A further commit in each term would rule out Figure 8, which needs terms without any.
            if steps[-2:] == [PlanStep("command", [leader]), _EXCHANGE] and random.random() < UNANNOUNCED_COMMIT_RATE:
                steps[-2:] = _unannounced(steps[-2])
            steps += _end_of_term(random, leader, followers)
        leader = followers[-1]
    return RunPlan("", size, size - voters, (), steps)


def diverging_plan(random: Random, size: int, voters: int) -> RunPlan:
    """Return a plan in which the voters lead in turn. Each gets a command while it or its predecessor is cut off."""
    steps: list[PlanStep] = []
    for term in range(random.randint(2, max(TERMS))):
        leader = term % voters
        command = PlanStep("command", [leader])
        commit = _unannounced(command) if random.random() < UNANNOUNCED_COMMIT_RATE else (command, _EXCHANGE)
        steps += PlanStep("elect", [leader]), *commit, _only_apart(leader), command, PlanStep("settle")
    return RunPlan("", size, size - voters, (), steps)


def _term(random: Random, leader: int, followers: Sequence[int]) -> Iterator[PlanStep]:
    yield PlanStep("elect", [leader])
    if random.random() < ANNOUNCE_RATE:
        yield _EXCHANGE
    for _ in range(random.choice(COMMITS)):
        if random.random() < HEAL_RATE:
            yield _only_apart(followers[0]) if random.random() < LAGGARD_RATE else _HEAL
        yield from (PlanStep("command", [leader]), _EXCHANGE)


def _end_of_term(random: Random, leader: int, followers: Sequence[int]) -> Iterator[PlanStep]:
    command = PlanStep("command", [leader])
    if random.random() < PARTIAL_REPLICATION_RATE:
        yield _only_apart(leader, random.choice(followers))
        yield from (command, PlanStep("hop", argument=random.randint(1, 2)))
    yield _only_apart(leader, *followers[: random.randrange(len(followers) // 2 or 1)])
    yield from [command] * random.choice(STRANDED_COMMANDS)
    yield PlanStep("settle")


def _unannounced(command: PlanStep) -> Sequence[PlanStep]:
    return command._replace(name="last"), _EXCHANGE._replace(argument=["answered", "last"])


def _only_apart(*servers: int) -> PlanStep:
    return PlanStep("partition", argument=[servers])


def perturb(plan: RunPlan, random: Random, budgets: Sequence[str]) -> RunPlan:
    """Return *plan* with a few perturbations. *budgets* are those whose events the run may use."""
    rewrites = [rewrite for rewrite, needed in _REWRITES if not needed or any(name in budgets for name in needed)]
    steps = plan.steps
    for rewrite in random.sample(rewrites, random.choice(PERTURBATIONS)) if budgets else ():
        perturbation = _Perturbation(random, plan.size, budgets, len(steps))
        steps = [*steps[:1], *(new for step in steps[1:] for new in rewrite(perturbation, step))]
    return plan._replace(steps=steps)


class _Perturbation:
    """The random parameters of one perturbation. Each public method returns the steps that replace a step."""

    def __init__(self, random: Random, size: int, budgets: Sequence[str], length: int) -> None:
        self._random, self._size = random, size
        self._rate = random.choice(PERTURBATION_RATES)
        self._victim = self._any_server()
        self._group = random.choice((self._victim, [*range(size)]))
        self._budget = random.choice(budgets)
        self._requests = random.choices([name for name in OPERATOR_BUDGETS if name in budgets] or budgets, k=2)
        self._position = 0
        self._start, self._end = sorted((random.randrange(length + 1), random.randrange(2 * length + 1)))

    def _any_server(self) -> list[int]:
        return [self._random.randrange(self._size)]

    def _is_due(self, step: PlanStep, verbs: Sequence[str]) -> bool:
        return step.verb in verbs and self._random.random() < self._rate

    def _request(self, servers: Sequence[int] = ()) -> PlanStep:
        return PlanStep("random_event", servers, argument=self._random.choice(self._requests))

    def _interrupted(self, step: PlanStep, request: PlanStep) -> list[PlanStep]:
        if not self._is_due(step, _FAULTS):
            return [step]
        requests = request, PlanStep("event", argument="heartbeat"), PlanStep("event", argument="command")
        return [self._random.choice(requests), PlanStep("hop", argument=self._random.choice(HOPS)), step]

    def _after_delivery(self, step: PlanStep, added: PlanStep) -> list[PlanStep]:
        return [step, added] if self._is_due(step, _DELIVERIES) else [step]

    def _for_a_while(self, step: PlanStep, begin: PlanStep, end: PlanStep) -> list[PlanStep]:
        position, self._position = self._position, self._position + 1
        return [begin, step] if position == self._start else [end, step] if position == self._end else [step]

    def interrupt_requests(self, step: PlanStep) -> list[PlanStep]:
        """Let each fault meet a request that is under way."""
        return self._interrupted(step, self._request())

    def read(self, step: PlanStep) -> list[PlanStep]:
        """Read before faults, at random servers, and wherever the answer would be stale."""
        read = PlanStep("event", self._random.choice(([], self._any_server())), argument="read")
        steps = self._interrupted(step, read)
        if self._group is self._victim and self._is_due(step, _DELIVERIES):
            steps.append(read)
        return [*steps, PlanStep("read_at_deposed")] if step.verb in _DELIVERIES else steps

    def delay_sender(self, step: PlanStep) -> list[PlanStep]:
        """Hold the messages of one server for a while."""
        return self._for_a_while(step, PlanStep("hold", self._victim, name="out"), PlanStep("release", name="out"))

    def delay_receiver(self, step: PlanStep) -> list[PlanStep]:
        """Hold the messages to one server for a while."""
        return self._for_a_while(step, PlanStep("hold", (), self._victim, name="in"), PlanStep("release", name="in"))

    def stall(self, step: PlanStep) -> list[PlanStep]:
        """Stop the background work of one server for a while."""
        return self._for_a_while(step, PlanStep("stall", self._victim), PlanStep("resume", self._victim))

    def contest_elections(self, step: PlanStep) -> list[PlanStep]:
        """Let a rival campaign before each election, and get its responses late."""
        rival = self._victim
        if step.verb != "elect":
            return self._after_delivery(step, PlanStep("deliver_stale", rival))
        steps = [PlanStep("campaign", rival), PlanStep("hop", argument=1)]
        if self._is_due(step, _ELECTIONS):
            steps.append(PlanStep("hold", (), rival, (APPEND, REQUEST_VOTE), "rival"))
        return [*steps, step]

    def deliver_stale(self, step: PlanStep) -> list[PlanStep]:
        """Deliver old messages to candidates, to new leaders, and after exchanges."""
        stale = PlanStep("deliver_stale", step.servers if step.verb in _ELECTIONS else self._any_server())
        if self._is_due(step, _DELIVERIES):
            return [step, stale]
        return [step._replace(verb="campaign"), stale, PlanStep("settle")] if step.verb == "elect" else [step]

    def burst(self, step: PlanStep) -> list[PlanStep]:
        """Send several commands at once."""
        return [step] * self._random.randint(2, LONGEST_BURST) if self._is_due(step, ["command"]) else [step]

    def operate(self, step: PlanStep) -> list[PlanStep]:
        """Send an operator's request with each command, or in its place."""
        if not self._is_due(step, ["command"]):
            return [step]
        request = self._request(step.servers)
        return [request] if self._random.random() < REPLACE_COMMAND_RATE else [request, step]

    def compact(self, step: PlanStep) -> list[PlanStep]:
        """Compact logs after each exchange."""
        return self._after_delivery(step, PlanStep("event", self._group, argument="compact"))

    def restart(self, step: PlanStep) -> list[PlanStep]:
        """Restart servers after each exchange."""
        return self._after_delivery(step, PlanStep("restart_followers", self._group))

    def break_writes(self, step: PlanStep) -> list[PlanStep]:
        """Aim a fault at the writes that a vote or a command causes."""
        return [PlanStep("aim_anywhere"), step] if self._is_due(step, ("command", *_ELECTIONS)) else [step]

    def repeat_event(self, step: PlanStep) -> list[PlanStep]:
        """Add events of any one budget. This covers the events that only some Rafts have."""
        event = PlanStep("random_event", [self._random.choice(self._group)], argument=self._budget)
        return [step, event] if self._is_due(step, ("command", *_DELIVERIES)) else [step]


_REWRITES: Final[Sequence[tuple[Rewrite, Sequence[str]]]] = (  # each needs one of its budgets, if it lists any
    (_Perturbation.interrupt_requests, ()),
    (_Perturbation.read, ["reads"]),
    (_Perturbation.delay_sender, ()),
    (_Perturbation.delay_receiver, ()),
    (_Perturbation.stall, ()),
    (_Perturbation.contest_elections, ()),
    (_Perturbation.deliver_stale, ()),
    (_Perturbation.burst, ()),
    (_Perturbation.compact, ["snapshots"]),
    (_Perturbation.restart, ["restarts"]),
    (_Perturbation.break_writes, ["restarts"]),
    *[(_Perturbation.operate, OPERATOR_BUDGETS), (_Perturbation.repeat_event, ())] * 2,  # each covers many events
)
