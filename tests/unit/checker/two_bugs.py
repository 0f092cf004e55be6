"""Systems that have two bugs behind one property."""

from checker import EventKind, ObjectSystem, RaftAdapter, Step
from examples.small_raft import Server, cluster, server


def withdraw(count):
    return {1: 0, 2: 1, 3: 2}[count]


def share(count):
    return 1 // (count - 3)


class Counter:
    """`withdraw` raises at 0, which is how a run begins, and `share` raises at 3."""

    actors = ("a",)
    local_kinds = tuple(EventKind(name, name) for name in ("add", "withdraw", "share"))

    def initial(self, actor):
        return 0

    def step(self, actor, count, event):
        if event.kind == "share":
            share(count)
            return None
        return Step(min(count + 1, 3) if event.kind == "add" else withdraw(count))


class LiveCounter:
    def __init__(self, name, node):
        self.count = 0

    def add(self):
        self.count = min(self.count + 1, 3)

    def withdraw(self):
        self.count = withdraw(self.count)

    def share(self):
        share(self.count)


class TwoLeaders(Server):
    """s2 leads without votes, and every server votes twice."""

    def is_majority(self, count):
        return (self.name, self.role) == ("s2", "candidate") or super().is_majority(count)

    def on_request_vote(self, sender, index, log_term):
        self.vote = None if self.is_up_to_date(index, log_term) else self.vote
        super().on_request_vote(sender, index, log_term)


class Boastful(Server):
    """Every campaign breaks a rule, but does no harm: candidates claim one entry too many, and voters subtract it.

    Two bugs come later in a run: s2 takes a rival's request for a vote, and the others vote twice.
    """

    def tell(self, peer, kind, **fields):
        super().tell(peer, kind, **fields | ({"index": fields["index"] + 1} if kind == "request_vote" else {}))

    def on_request_vote(self, sender, index, log_term):
        if self.name == "s2":
            self.on_vote_reply(sender, grant=True)
        elif self.is_up_to_date(index - 1, log_term):
            self.vote = None
        super().on_request_vote(sender, index - 1, log_term)


EXCEPTIONS = ["no_handler_error [KeyError in withdraw]", "no_handler_error [ZeroDivisionError in share]"]
ELECTIONS = {"election_safety [after majority_of_votes]", "election_safety [after one_vote]"}
BOASTFUL_ELECTIONS = {signature.replace("after", "after election_restriction and") for signature in ELECTIONS}
plain = Counter()
live = ObjectSystem(
    ["a"], LiveCounter, events={kind.name: getattr(LiveCounter, kind.name) for kind in plain.local_kinds}
)
raft = RaftAdapter(lambda names: cluster(names, TwoLeaders), server=server, servers=3)
boastful = RaftAdapter(lambda names: cluster(names, Boastful), server=server, servers=3)
