"""Searches the state graph of a full search for runs that never end, and on which a condition never holds.

`events` says which event is on each edge, and how fair it is. `conditions` finds the states in which a condition holds.
`fair_graph` finds the parts in which a fair run can stay for ever, with the loops of `kernel`. `lasso` finds a short
run into such a part. `checker/search/liveness.py` asks for all of this, and reports the runs.
"""
