"""The values, conditions and statements that Raft adds to the tree of a scenario."""

from __future__ import annotations

from typing import ClassVar, Literal

from attrs import frozen

from scenarios.language.terms import (
    ONE,
    Condition,
    Count,
    FieldRef,
    Node,
    Operator,
    Pattern,
    Selector,
    Selectors,
    Value,
)
from scenarios.language.tree import PausePoint, ServersStatement, Statement, VaryItem


@frozen
class LogTerms(Value):
    """The terms of a log's entries, index 1 first: `[1 1 4]`."""

    terms: tuple[int, ...]


@frozen
class Voters(Value):
    """A set of voters `[s1 s2]`, or a joint configuration `[s1 s2 | s1]` with the *outgoing* voters last."""

    incoming: tuple[str, ...]
    outgoing: tuple[str, ...] | None = None


@frozen
class LeaderCount(Condition):
    """`no leader`, `one leader`, `some leader`: the number of running servers that believe they lead."""

    quantity: Literal["no", "one", "some"]


@frozen
class LogsMatch(Condition):
    """`logs match [servers]`: their logs are equal. Without servers, this is about all running ones."""

    servers: Selectors = ()


@frozen
class CommittedMatch(Condition):
    """`committed match [servers]`: of any two committed logs, one is a prefix of the other."""

    servers: Selectors = ()


@frozen
class ProgressIs(Condition):
    """`progress(s1 -> s2) == probe` or `inflight(s1 -> s2) == 3`: the leader's view of a follower."""

    measure: Literal["progress", "inflight"]
    source: Selector
    target: Selector
    operator: Operator
    value: Value


@frozen
class OutcomeIs(Condition):
    """`op1 is [not] ok`."""

    operation: str
    outcome: str
    negated: bool = False


@frozen
class Elect(ServersStatement):
    """Let the servers campaign among *voters*, or among all. Without *servers*, the likeliest winner campaigns."""

    refused: bool = False
    voters: Selectors = ()


@frozen
class Timeout(ServersStatement):
    """Fire the election timer."""


@frozen
class Heartbeat(ServersStatement):
    """Fire the heartbeat timer."""


@frozen
class Expire(ServersStatement):
    """Let an election timeout pass without an election. *meaning* selects one of its timers."""

    meaning: ClassVar[str | None] = None


@frozen
class Tick(Statement):
    """Let time pass for these servers only: *count* ticks, heartbeat intervals or election timeouts.

    If *count* is a variable, it holds a number, or one more server as in `tick s1 $other`.
    """

    servers: Selectors
    count: Count = ONE
    unit: Literal["ticks", "heartbeats", "elections"] = "ticks"


@frozen
class Wipe(ServersStatement):
    """Empty the disk of servers that are down."""


@frozen
class Disk(Statement):
    """Make disks fail, slow down, fill up or work again, or hold, release and tear writes.

    *kind* selects the writes (`append`, `apply`) or their completions (`sync`).
    """

    servers: Selectors
    action: Literal["fail", "slow", "full", "ok", "hold", "release", "tear"]
    kind: str | None = None
    count: Count | None = None


@frozen
class Outcome(Node):
    """`=> ok 37`: the outcome that the client must get. The texts of *values* together are the answer."""

    word: str
    values: tuple[Value, ...] = ()


@frozen
class Client(Statement):
    """Submit a command. With an *outcome*, wait for the command to end and check it.

    The client sends it to *target*, or to a server of its choice. With *via*, it follows redirects from there. The
    texts of *words* together are the command. If the client *repeats*, they name an earlier operation. With
    *allows_any_outcome*, it sends the command even to a server that takes none, and does not wait.
    """

    client: str
    words: tuple[Value, ...]
    repeats: bool = False
    target: Selector | None = None
    via: bool = False
    name: str | None = None
    outcome: Outcome | None = None
    allows_any_outcome: bool = False


@frozen
class Await(Statement):
    """Run the fair scheduler until the operation is no longer pending, then check its outcome."""

    operation: str
    outcome: Outcome | None = None


@frozen
class Change(Node):
    """One clause of a reconfiguration."""

    action: Literal["add", "remove", "learner"]
    servers: Selectors


@frozen
class Reconfigure(Statement):
    """Propose a change of members. *leave* says how a joint configuration ends, and needs *style* `joint`."""

    changes: tuple[Change, ...]
    style: Literal["direct", "joint"] | None = None
    leave: Literal["auto", "implicit", "explicit"] | None = None
    target: Selector | None = None
    outcome: Outcome | None = None


@frozen
class LeaveJoint(Statement):
    target: Selector


@frozen
class Recovers(Statement):
    """Check that the cluster would recover if all faults ended, but for the loss of the server *gone*."""

    gone: Selector | None = None
    loses_messages: bool = False
    reads_at_followers: bool = False
    is_strict: bool = False
    keeps_faults: bool = False
    seed: int = 0
    commands: tuple[str, ...] = ()
    is_check: ClassVar[bool] = True


@frozen
class Transfer(Statement):
    """Ask the leader *source* to transfer leadership to *target*, or to the voter with the longest log."""

    source: Selector
    target: Selector | None = None


@frozen
class Snapshot(Statement):
    """Take a snapshot. With a *target*, also send it there."""

    server: Selector
    target: Selector | None = None


@frozen
class Compact(Statement):
    """Take a snapshot, and discard the log up to *index*. Without one, discard everything that the snapshot covers."""

    servers: Selectors
    index: Count | None = None


@frozen
class ForgetLeader(Statement):
    server: Selector


@frozen
class Unreachable(Statement):
    """Tell *source* that *target* could not be reached."""

    source: Selector
    target: Selector


@frozen
class LogLine(Node):
    """`s1: 1 1 4` below `given logs`."""

    server: Selector
    log: LogTerms


@frozen
class GivenLogs(Statement):
    """Set the logs on the servers' disks before they start."""

    lines: tuple[LogLine, ...]


@frozen
class GivenField(Statement):
    """`given all.term = 7`: set a field before the servers start."""

    target: FieldRef
    value: Value


@frozen
class SetField(Statement):
    """`set s2.term = 7`: set a field now. The run is marked *injected*."""

    target: FieldRef
    value: Value


@frozen
class Stop(ServersStatement):
    """Shut servers down properly."""


@frozen
class Start(Statement):
    """Start stopped or new servers. With *empty*, their disks are empty."""

    servers: Selectors
    empty: bool = False


@frozen
class PauseOn(PausePoint):
    """`on role leader`, `on substate X`, `on timer election`, `on commit 3`, `on apply 3`."""

    kind: Literal["role", "substate", "timer", "commit", "apply"]
    value: Value


@frozen
class VaryRequest(VaryItem):
    """`client c1 put 5` below `vary`. *words* and *repeats* are those of `Client`."""

    client: str = "c1"
    words: tuple[Value, ...] = ()
    repeats: bool = False


@frozen
class Campaign(Statement):
    """Make *server* a candidate whose requests for votes are on their way. *voters* give it their pre-votes."""

    server: Selector
    voters: Selectors = ()


@frozen
class Exchange(ServersStatement):
    """Deliver the messages among the servers, and let their leaders send heartbeats."""

    until: Condition | None = None


@frozen
class Resend(Statement):
    """Deliver every message that matches, whether it is on its way, was handled, or was lost."""

    pattern: Pattern
    is_reversed: bool = False
    choice: str | None = None


@frozen
class ExpireLeader(Expire):
    """Let followers stop sticking to their leader."""

    meaning = "expire_leader"


@frozen
class ExpireTransfer(Expire):
    """Let leaders give their transfer up."""

    meaning = "expire_transfer"


@frozen
class ExpireQuorum(Expire):
    """Let leaders miss their quorum."""

    meaning = "expire_quorum"


@frozen
class ExpireLease(Expire):
    """Let the read lease of leaders run out, if the Raft has one."""


@frozen
class FailCall(ServersStatement):
    """End an open RPC with an error. An adapter has an event for that, and the built-in Raft has no RPCs."""


@frozen
class PassTime(ServersStatement):
    """Let nearly the rest of their election timeout pass at followers."""


@frozen
class Elapse(ServersStatement):
    """Let one tick pass at the servers, or run the cluster on their clocks for so many election *timeouts*."""

    timeouts: Count | None = None


@frozen
class Measure(Statement):
    """Advance all clocks until *condition* holds, and judge that time by the limits of *metric*."""

    metric: str
    condition: Condition


@frozen
class SnapshotFailed(Unreachable):
    """Tell *source* that its snapshot has not reached *target*."""


@frozen
class Has(Condition):
    """`s1 has [committed|applied] x y`, or `s1 lacks x y`. *stage* is `stored`, `committed`, `applied` or `lacking`."""

    servers: Selectors
    stage: str
    operations: tuple[str, ...]


@frozen
class TakesCommands(Condition):
    """`s1 takes commands`: it would append a client's command to its log, whatever its role."""

    servers: Selectors
