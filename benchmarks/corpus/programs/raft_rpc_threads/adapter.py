from checker import ObjectSystem, RaftAdapter


def cluster(names):
    return ObjectSystem(
        names,
        make=lambda name, node: node.run_program(f"python node.py {name} {','.join(names)}"),
        events={"command": lambda program, number: program.node.submit(number)},
    )


def server(program):
    s = program.node
    return {"role": s.role, "term": s.term, "vote": s.vote, "commit": s.commit, "log": [tuple(e) for e in s.log]}


raft = RaftAdapter(cluster, server=server, network="tcp", habits=["calls"])
