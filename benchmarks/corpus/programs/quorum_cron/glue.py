from checker import ObjectSystem

NAMES = ["a", "b", "c"]

crons = ObjectSystem(NAMES, lambda name, node: node.run_program(f"python crond.py {name} a,b,c"))


def runs_start_once(nodes):
    started = [run for program in nodes.values() for run in program.daemon.started]
    assert len(started) == len(set(started)), f"a run started twice: {sorted(started)}"
