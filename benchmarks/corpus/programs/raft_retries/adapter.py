from checker import RaftAdapter


def server(s):
    return {name: getattr(s.node, name) for name in ("role", "term", "vote", "log", "commit", "applied", "data")}


def adapt(**options):
    return RaftAdapter(
        "python node.py 800{number} '{peers:800{number}}'",
        command=lambda s, number: s.node.handle({"type": "Put", "key": "x", "value": number}),
        server=server,
        **options,
    )


raft = adapt()
with_delayed_data = adapt(interleave="all")  # `raft` can only hold a thread, which a scenario names by its line
