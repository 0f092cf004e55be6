"""Analyses a state graph: after which events does two-phase commit leave a participant waiting in every run?

A property would find one such run. The graph shows every transition after which all runs block.
"""

import networkx

from checker import Bounds, ExactStates, Full, check
from examples.two_phase_commit import Phase, TwoPhaseCommit


def nobody_waits(actors):
    return all(actor.phase != Phase.PREPARED for name, actor in actors.items() if name != "c")


def blocking_events():
    bounds = Bounds({"transactions": 1, "crashes": 1})
    report = check(TwoPhaseCommit(), bounds=bounds, strategy=Full(ExactStates(graph=True)))
    graph = report.graph.to_networkx(objects=True)
    ends = [state for state in graph if graph.out_degree(state) == 0]
    good_ends = {state for state in ends if nobody_waits(graph.nodes[state]["states"])}
    hopeful = good_ends.union(*(networkx.ancestors(graph, end) for end in good_ends))
    return {event for before, after, event in graph.edges(data="event") if before in hopeful and after not in hopeful}
