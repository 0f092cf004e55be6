"""The words of an adapted Raft: those of any Raft, with the events and the rules of an adapter."""

from __future__ import annotations

from typing import Final

from attrs import evolve

from checker.raft.features import PARTIAL_EVENTS, RULES_ABOUT_CRASHES, TICKS
from scenarios.language.terms import InvariantHolds, Node
from scenarios.raft import checks, words
from scenarios.raft.adapter.replacements import SWITCHES, check_features, check_portability, lint_replacements
from scenarios.raft.hints import BANK_LINES, OTHER_LINES, READS, WRITES
from scenarios.raft.verb_table import ONLY_BUILT_IN
from scenarios.raft.vocabulary import ANY_RAFT

RULE_NAMES: Final = (
    *("current_term", "one_vote", "election_restriction", "majority_of_votes", "consistency_check", "truncation"),
    *("follower_commit", "leader_commit", "applying", *RULES_ABOUT_CRASHES),
)
"""The step rules of figure 2. `lint` imports no adapter, so they are spelled out."""

_EVENTS: Final = ("command", "read", "compact", "timer", "fail_call")
_FEATURE_OF: Final = {"expire": None, "forget": None, "unreachable": "reports", "snapshot_failed": "reports"}


def _needs_of(node: Node) -> set[str | None]:
    if isinstance(node, InvariantHolds) and node.name in RULES_ABOUT_CRASHES:
        return {node.name}
    return {*checks.needs_of(node)} & {"progress", "joint", "learners"}


ADAPTED_RAFT: Final = evolve(
    ANY_RAFT,
    verbs={
        name: evolve(verb, feature=_FEATURE_OF.get(name, verb.feature), adds_servers=False)
        for name, verb in ANY_RAFT.verbs.items()
        if name not in _EVENTS
    },
    checks=(*ANY_RAFT.checks, checks.check_store_commands, check_portability, check_features),
    lints=(lint_replacements,),
    needs_of=_needs_of,
    events=_EVENTS,
    invariants=(*ANY_RAFT.invariants, "applied_once", *RULE_NAMES),
    facets=("state", "log", "messages", "clients"),
    headers=(*ANY_RAFT.headers, "app", "network", "eventually", "fairness"),
    built=frozenset(words.FEATURES),
    options=dict.fromkeys(words.OPTIONS),
    option_needs={f"{option}=on": feature for option, feature in SWITCHES.items()},
    advice=(
        *((rf"^{verb} ", f"it needs the built-in Raft; {way}") for verb, way in ONLY_BUILT_IN.items()),
        (r"^restart .* empty", f"it needs the built-in Raft; {ONLY_BUILT_IN['wipe']}"),
        (r"^compact .* to ", "indexes differ between Rafts; write `compact s1` when s1 has applied the right commands"),
        *ANY_RAFT.advice,
    ),
    other_lines={
        "client c1 write to s1": WRITES,
        "client c1 read to s1": READS,
        **{line: verbs for line, verbs in OTHER_LINES.items() if line not in BANK_LINES},
    },
)


_RETRIES: Final = tuple(f"retry {back}" for back in range(1, 7))
_MISDIRECTED: Final = ("misdirected command", *(f"misdirected transfer to s{number}" for number in (1, 2, 3)))
NAMED_RAFT: Final = evolve(
    ADAPTED_RAFT, events=(*_EVENTS, *_RETRIES, *_MISDIRECTED, "pass time", *TICKS[1:], *PARTIAL_EVENTS)
)
"""The words of an adapter of three servers with every feature, without an import of one."""
