"""The adapter for node.py."""

from checker import RaftAdapter


def server(program):
    node = program.node
    return {
        "role": node.role,
        "term": node.term,
        "vote": node.vote and f"s{node.vote - 8000}",
        "log": node.log,
        "commit": node.commit,
        "applied": node.applied,
        "data": node.journal,
    }


raft = RaftAdapter(
    "python node.py 800{number} {all:800{number}}",
    command=lambda program, number: program.node.propose(number),
    server=server,
)
