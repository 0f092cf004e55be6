"""Samples plans: a series of leader terms, as most scenarios have, with a few perturbations.

A perturbation applies at every step where it fits, as in "a request before each fault". A single random step seldom
lands in the one place where it matters. Each constant named `_RATE` is a probability.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from random import Random
from typing import Final, TypeAlias

from checker.raft.simulation.plans.plan import PlanStep, RunPlan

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
HOPS: Final = (0, 1, 1, 2)  # that a request travels before a fault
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
    rewrites = [rewrite for rewrite, needed in _REWRITES if not needed or needed in budgets]
    steps = plan.steps
    for rewrite in random.sample(rewrites, random.choice(PERTURBATIONS)) if budgets else ():
        perturbation = _Perturbation(random, plan.size, budgets)
        steps = [*steps[:1], *(new for step in steps[1:] for new in rewrite(perturbation, step))]
    return plan._replace(steps=steps)


class _Perturbation:
    """The random parameters of one perturbation. Each public method returns the steps that replace a step."""

    def __init__(self, random: Random, size: int, budgets: Sequence[str]) -> None:
        self._random, self._size = random, size
        self._rate = random.choice(PERTURBATION_RATES)
        self._victim = self._any_server()
        self._group = random.choice((self._victim, [*range(size)]))
        self._requests = random.choices([name for name in OPERATOR_BUDGETS if name in budgets] or budgets, k=2)
        self._budget = random.choice((random.choice(budgets), self._requests[0]))

    def _any_server(self) -> list[int]:
        return [self._random.randrange(self._size)]

    def _is_due(self, step: PlanStep, verbs: Sequence[str]) -> bool:
        return step.verb in verbs and self._random.random() < self._rate

    def _interrupted(self, step: PlanStep, request: PlanStep) -> list[PlanStep]:
        if not self._is_due(step, _FAULTS):
            return [step]
        requests = request, PlanStep("event", argument="heartbeat"), PlanStep("event", argument="command")
        return [self._random.choice(requests), PlanStep("hop", argument=self._random.choice(HOPS)), step]

    def interrupt_requests(self, step: PlanStep) -> list[PlanStep]:
        """Let each fault meet a request that is under way."""
        return self._interrupted(step, PlanStep("random_event", argument=self._random.choice(self._requests)))

    def read(self, step: PlanStep) -> list[PlanStep]:
        """Read before faults, at random servers, and wherever the answer would be stale."""
        read = PlanStep("event", self._random.choice(([], self._any_server())), argument="read")
        steps = self._interrupted(step, read)
        if self._group is self._victim and self._is_due(step, _DELIVERIES):
            steps.append(read)
        return [*steps, PlanStep("read_at_deposed")] if step.verb in _DELIVERIES else steps

    def break_writes(self, step: PlanStep) -> list[PlanStep]:
        """Aim a fault at the writes that a vote or a command causes."""
        return [PlanStep("aim_anywhere"), step] if self._is_due(step, ("command", *_ELECTIONS)) else [step]

    def repeat_event(self, step: PlanStep) -> list[PlanStep]:
        """Add an operator's requests, or events of any one budget. That covers the events that only some Rafts have."""
        event = PlanStep("random_event", [self._random.choice(self._group)], argument=self._budget)
        return [step, event] if self._is_due(step, ("command", *_DELIVERIES)) else [step]


_REWRITES: Final[Sequence[tuple[Rewrite, str]]] = (  # each with the budget that it needs
    (_Perturbation.interrupt_requests, ""),
    (_Perturbation.read, "reads"),
    (_Perturbation.break_writes, "restarts"),
    *[(_Perturbation.repeat_event, "")] * 3,  # it covers many events
)
