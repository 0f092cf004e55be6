"""The compiled search: explores a state space without running Python in its inner loops.

A global state is a row of small integers. Each integer names an interned value: the local state of one actor, the
content of one channel, the remaining budgets, or the state of one monitor. The system's code runs once for each
distinct pair of local state and event. Its answers are kept in tables. Every later step is a table look-up in machine
code.

One level of a breadth-first search goes through these modules:

1. `search` lists the states of the level and hands them out in `chunks`.
2. `workers` run the loops of `rounds` and `kernel` on the chunks, in parallel. The loops list all successors.
3. If a loop needs a table entry that does not exist yet, it notes a miss (`kernel_notes`). `tables/` then runs the
   system's code and fills the entry.
4. `store/` keeps the successors that were not visited before. They are the next level.
5. `property_checks` checks the properties on these new states.
6. `watchdog` ends the search at a limit and reports progress.

`interface` and `discoveries` define what every search offers, the reduced and the distributed one included. `layout`
defines the arrays that Python and machine code share: read it before `kernel`. `native/` turns the loops into machine
code and caches it on disk. `walks` is the same search along random paths. `graph` offers the explored state graph to
users.

The system's own code runs in one thread, since the interpreter would run only one at a time anyway.

The semantics are defined in `checker/model/state_space.py`, in plain Python. `tests/differential` compares this package
with it.
"""
