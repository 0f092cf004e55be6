"""Runs node.py as a program, and reads its state."""

from checker import RaftAdapter


def server(program):
    node = program.node
    state = {field: getattr(node, field) for field in ("role", "term", "log", "commit", "applied")}
    return {**state, "vote": node.vote and f"s{node.vote - 7000}", "data": node.journal}


raft = RaftAdapter(
    "python node.py 700{number} {all:700{number}}",
    command=lambda program, number: program.node.propose(number),
    server=server,
    features=["prevote", "check_quorum"],
)
