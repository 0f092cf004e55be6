"""The verb table: the statements that work for every system. A dialect adds its own rows.

The parser, the mode check, `raftframe help`, the hints of error messages and `docs/reference/scenarios.md` read this
table. To add a verb, add its row here, its grammar rule to `scenario.lark`, its class to `tree.py` and its handler to
`scenarios/runner/verbs`. The examples are about `examples/mutex.py`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Literal, TypeAlias

from attrs import evolve, field, frozen

from scenarios.language import tree
from scenarios.language.tree import Statement

SIM = ("sim",)
IN_PROCESS = ("sim", "threads")
ALL = ("sim", "threads", "udp")

BlockKind: TypeAlias = Literal["none", "statements", "options", "rows", "golden"]
Place: TypeAlias = Literal["statement", "option", "both"]


@frozen
class Verb:
    """One row of the table.

    The grammar's *rule* reads the line and makes a *node*; it has the name of the verb, unless given. The *example*
    loads without errors, or does so below `explore` if *place* is "option". *block* names the
    kind of lines that may be indented below. With `rows`, the rule `row` reads them, and *table* is the node.
    """

    syntax: str
    node: type[Statement]
    example: str
    help: str
    name: str = field(init=False)
    rule: str = field(kw_only=True)
    group: str = field(default="", kw_only=True)
    modes: tuple[str, ...] = field(default=ALL, kw_only=True)
    feature: str | None = field(default=None, kw_only=True)
    block: BlockKind = field(default="none", kw_only=True)
    place: Place = field(default="statement", kw_only=True)
    adds_servers: bool = field(default=False, kw_only=True)  # it may name servers that the header lacks
    table: type[Statement] | None = field(default=None, kw_only=True)

    @name.default
    def _first_word(self) -> str:
        return self.syntax.split()[0]

    @rule.default
    def _rule_of_the_same_name(self) -> str:
        return self.name


GROUPS: Mapping[str, tuple[Verb, ...]] = {
    "events, time": (
        Verb(
            "event KIND n [(choice)]",
            tree.Event,
            "event want ann",
            "let a local event of your system happen at n; `KIND n` is the short form",
        ),
        Verb(
            "advance 500ms",
            tree.Advance,
            "advance 500ms",
            "run the scheduler for this time",
        ),
        Verb(
            "elapse for 2s|k ticks",
            tree.ElapseFor,
            "elapse for 2s",
            "let time pass in a plain system or a service: timers fire when due, "
            "and a tick comes every `tick_period_s` (default 10 ms)",
            rule="elapse_for",
            modes=SIM,
        ),
        Verb("step [k]", tree.Step, "step 10", "let the scheduler choose and take k steps", modes=SIM),
    ),
    "messages": (
        Verb(
            "deliver P [all] [(choice)]",
            tree.Deliver,
            "deliver ask ann -> bob",
            "deliver and handle the oldest matching message, or all of them; a node that polls does so at a poll",
        ),
        Verb(
            "drop P",
            tree.Drop,
            "drop ask to bob at>0",
            "lose every matching message",
            rule="one_pattern",
        ),
        Verb(
            "duplicate P",
            tree.Duplicate,
            "duplicate ok from bob",
            "put a second copy of the oldest matching message on the wire",
            rule="one_pattern",
        ),
        Verb(
            "delay P by k steps|ticks|500ms",
            tree.Delay,
            "delay ask ann -> bob by 3 steps",
            "stop the matching messages for this long",
        ),
        Verb(
            "reorder P as 3, 1, 2",
            tree.Reorder,
            "reorder ask to bob as 2, 1",
            "change the order of the matching messages",
            modes=SIM,
        ),
        Verb(
            "hold P [as name]",
            tree.Hold,
            "hold ask to bob as late",
            "stop every matching message, now and later, until it is released",
        ),
        Verb("release name|all", tree.Release, "hold any as late\nrelease late", "end the named hold, or all"),
        Verb(
            "settle [servers]",
            tree.Settle,
            "settle ann bob",
            "deliver and handle messages until nothing changes",
            rule="maybe_servers",
        ),
        Verb("flush n", tree.Flush, "flush ann", "send the messages in n's outbox", rule="servers"),
    ),
    "flow": (
        Verb(
            "run until C [within N steps|ticks|2s]",
            tree.RunUntil,
            "run until ann.holding == true within 2s",
            "run the fair scheduler until C holds",
        ),
        Verb(
            "pause [n] [on P | before|after sending|receiving|handling P | when C]",
            tree.Pause,
            "pause bob before handling ask",
            "freeze n (default: all servers) now, or at the moment that the line describes; `resume` ends the pause",
        ),
        Verb(
            "resume [n]",
            tree.Resume,
            "resume bob",
            "let the paused server n continue (default: all paused servers)",
            rule="maybe_servers",
        ),
    ),
    "faults": (
        Verb(
            "crash n",
            tree.Crash,
            "crash ann",
            "kill n: its outbox and inbox are lost, its disk is not",
            rule="actors",
        ),
        Verb(
            "restart n",
            tree.Restart,
            "restart ann",
            "start a crashed server again",
            rule="actors",
        ),
        Verb(
            "sweep crash|power_failure|fail n [at k]",
            tree.Sweep,
            "sweep crash ann\n  want ann",
            "run the scenario once for each write that n makes in the block, and inject the fault at that write",
            modes=SIM,
            block="statements",
        ),
        Verb(
            "partition A | B, partition A -> B",
            tree.Partition,
            "partition ann | bob cy",
            "cut every link between different groups; with ->, only from A to B",
            rule="groups",
        ),
        Verb("isolate n", tree.Isolate, "isolate ann", "cut every link of n", rule="servers"),
        Verb(
            "cut A | B, cut A -> B",
            tree.Cut,
            "cut ann -> bob",
            "cut the links between A and B, and leave all others as they are",
            rule="groups",
        ),
        Verb(
            "disconnect n m",
            tree.Disconnect,
            "disconnect ann bob",
            "on the network tcp, reset the connection between n and m, and lose its messages",
            modes=SIM,
        ),
        Verb(
            "heal [A | B]",
            tree.Heal,
            "heal ann | bob",
            "restore every link, or those between A and B",
            rule="maybe_groups",
        ),
    ),
    "white box": (
        Verb(
            "show [n] [state messages ...]",
            tree.Show,
            "show ann state",
            "print the state; if the next lines begin with |, check that the output equals them",
            block="golden",
        ),
    ),
    "checks": (
        Verb(
            'expect C [because "..."]',
            tree.Expect,
            'expect ann.clock == 2 because "it has asked twice"',
            "check that C holds now",
        ),
        Verb(
            'premise C [because "..."]',
            tree.Premise,
            "premise ann.holding == true and received(ask bob -> ann)",
            "state the situation under test; if C is false now, the scenario is reported as `not exercised`",
            rule="expect",
        ),
        Verb(
            'eventually [always] C [within N steps|ticks|2s] [because "..."]',
            tree.Eventually,
            "eventually ann.holding == true",
            "run the fair scheduler, and check that C becomes true; with `always`, C must also stay true",
            place="both",
        ),
        Verb(
            "always C [until C]",
            tree.Always,
            "always all.clock < 9 until quiet",
            "check that C holds after every later step; the check ends when the condition after `until` holds",
            rule="watch",
            place="both",
        ),
        Verb(
            "never C [until C]",
            tree.Never,
            "never ann.holding == true and bob.holding == true",
            "check that C is false after every later step; the check ends when the condition after `until` holds",
            rule="watch",
            place="both",
        ),
        Verb(
            "ignore invariant X",
            tree.IgnoreInvariant,
            "ignore invariant no_handler_error",
            "stop checking the invariant X; the report lists it as ignored",
        ),
    ),
    "structure": (
        Verb(
            'section "..."',
            tree.Section,
            'section "both ask"',
            "begin a section of the report and the trace",
            rule="quoted",
        ),
        Verb(
            'note "..."',
            tree.Note,
            'note "bob has not heard of it"',
            "add a remark to the report and the trace",
            rule="quoted",
        ),
        Verb("let name = value", tree.Let, "let before = ann.clock", "store the current value in $name"),
        Verb(
            "repeat k|forever",
            tree.Repeat,
            "repeat 3\n  want ann",
            "run the block k times, or forever; only `eventually` may follow an endless block",
            block="statements",
        ),
        Verb(
            "for x in a, b",
            tree.For,
            "for x in ann, bob\n  want $x",
            "run the block once for each item, with that item in $x",
            block="statements",
        ),
        Verb(
            "when C",
            tree.When,
            "when ann.holding == true\n  free ann",
            "run the block if C holds now",
            block="statements",
        ),
        Verb(
            'case "..."',
            tree.Case,
            'case "ann is first"\n  want ann',
            "give one of several alternative blocks; the scenario runs once for each",
            rule="quoted",
            block="statements",
        ),
        Verb(
            "define name $a $b",
            Statement,
            "define served $who\n  want $who\n  settle",
            "give a block a name, so that `call` can run it",
            block="statements",
        ),
        Verb(
            "call name a 3",
            tree.Call,
            "define served $who\n  want $who\n\ncall served ann",
            "run the `define` block of this name, with these arguments",
        ),
        Verb(
            'use "file"', Statement, 'use "lib/common.scenario"', "load another file's `define` blocks", rule="quoted"
        ),
    ),
    "search": (
        Verb(
            "explore [name]",
            tree.Explore,
            "explore the race\n  vary deliver, want\n  sometimes ann.holding == true",
            "search every order of events from here",
            modes=SIM,
            block="options",
        ),
        Verb(
            "reach C [within N steps]",
            tree.Reach,
            "reach bob.holding == true within 100 steps\n  vary deliver, want",
            "search for a state in which C holds, and continue from it",
            modes=SIM,
            block="options",
        ),
    ),
    "search options": (
        Verb(
            "vary deliver, KIND [n], drop",
            tree.Vary,
            "vary deliver, want ann bob",
            "choose the events that the search tries",
            place="option",
        ),
        Verb(
            "limit depth 24, crashes 1",
            tree.Limit,
            "limit want 2, depth 24, time 10s",
            "limit the size of the search, or how often one kind of event occurs in a run",
            place="option",
        ),
        Verb(
            "sometimes C, C",
            tree.Sometimes,
            "sometimes ann.holding == true, bob.holding == true",
            "check that each C holds in some state",
            rule="conditions",
            place="option",
        ),
        Verb(
            'whenever C eventually C [because "..."]',
            tree.Whenever,
            "whenever ann.clock > 0 eventually ann.holding == true",
            "each time the first condition holds, check that the second one holds then or later",
            place="option",
        ),
        Verb(
            "prune C",
            tree.Prune,
            "prune cy.clock > 3",
            "do not continue from states in which C holds",
            rule="conditions",
            place="option",
        ),
        Verb(
            'on violation [write "dir/"] [minimise]',
            tree.OnViolation,
            'on violation write "counterexamples/" minimise',
            "write a counterexample to a file, and shorten it",
            place="option",
        ),
    ),
}

CLIENTS: Mapping[str, tuple[Verb, ...]] = {
    "clients": (
        Verb(
            "client c1 COMMAND to n [(choice)]",
            tree.Command,
            "client c1 put x 5 to ann",
            "give n the text of a command, if the system takes commands",
            rule="client_command",
        ),
    ),
}
"""The rows for a system whose dialect has no clients of its own."""


def by_name(groups: Mapping[str, Iterable[Verb]]) -> dict[str, Verb]:
    """Return the verbs of *groups* by their names, each with its group."""
    return {verb.name: evolve(verb, group=group) for group, verbs in groups.items() for verb in verbs}
