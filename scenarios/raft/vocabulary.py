"""The vocabularies of Raft: `ANY_RAFT` works for every implementation, `BUILT_IN_RAFT` for the one of this project."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from attrs import evolve

from raftframe.marks import Mark
from scenarios.language.vocabulary import NETWORK_BUDGETS, Vocabulary
from scenarios.raft import catalogue, checks, words
from scenarios.raft.hints import ADVICE, COMMAND_REWRITES, OTHER_LINES, REWRITES, SYNONYMS
from scenarios.raft.reader import RaftLineReader
from scenarios.raft.verb_table import ONLY_BUILT_IN, VERBS

ANY_RAFT: Final = Vocabulary(
    verbs={name: verb for name, verb in VERBS.items() if name not in ONLY_BUILT_IN},
    grammar=Path(__file__).with_name("raft.lark").read_text(encoding="utf-8"),
    reader=RaftLineReader,
    checks=(checks.check_operations, checks.check_conditions, checks.check_timeouts),
    default_servers=3,
    name_patterns={"server": r"s[1-9]\d{0,3}", "client": r"c[1-9]\d{0,3}"},
    role_selectors=words.ROLE_SELECTORS,
    roles=words.ROLES,
    budgets={"timeout": "timeouts", "heartbeat": "heartbeats", "client": "commands", **NETWORK_BUDGETS},
    limits=("terms", "log"),
    invariants=words.INVARIANTS,
    facets=("state", "log", "messages", "timers", "clients"),
    headers=("covers", "section", "source", "options", "settings"),
    features=words.FEATURES,
    option_values=words.OPTION_VALUES,
    catalogue=catalogue.entries,
    synonyms=SYNONYMS,
    other_lines=OTHER_LINES,
    rewrites=REWRITES,
    advice=ADVICE,
    conditions=words.CONDITIONS,
    patterns=words.PATTERNS,
)

BUILT_IN_RAFT: Final = evolve(
    ANY_RAFT,
    verbs={name: verb for name, verb in VERBS.items() if name not in ("event", "disconnect")}
    | {"restart": evolve(VERBS["restart"], syntax="restart n [empty]", rule="start")},
    checks=(*ANY_RAFT.checks, checks.check_words, checks.check_given, checks.check_commands),
    needs_of=checks.needs_of,
    fields={**words.FIELDS, "vote": None},
    budgets=words.BUDGETS,
    limits=(*ANY_RAFT.limits, "reads", "retries"),
    message_types=words.MESSAGE_TYPES,
    message_fields=("term", "entries", "index", "commit", "last", "prev", "round", "part", "grant", "log_term"),
    message_words=("grant", "reject", "transfer", "done"),
    marks=frozenset(mark.value for mark in Mark),
    facets=words.FACETS,
    headers=(*ANY_RAFT.headers, "app", "state_map"),
    built=frozenset(words.FEATURES) - {"failing_calls", "late_requests", "partial_writes", "forwarding", "answers"},
    rewrites=(*REWRITES, *COMMAND_REWRITES),
    options=words.OPTIONS,
    option_needs={"reads=lease": "lease_reads"},
)
