from raft import Raft

from checker import ObjectSystem, RaftAdapter


def cluster(names):
    return ObjectSystem(names, make=lambda name, node: Raft.start(name, names), events={"command": Raft.submit})


def server(s):
    journal = s.journal
    return {"role": s.role, "term": journal.term, "vote": journal.vote, "commit": s.commit, "log": journal.entries}


raft = RaftAdapter(cluster, server=server)
