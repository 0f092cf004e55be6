"""The same search on several machines: each state belongs to one worker process, and the workers send messages to each
other.

The *coordinator* is the process that called `check`. It alone has the system and runs its code. It sends the resulting
tables to the *owners*, the worker processes. So a number means the same everywhere, and a worker machine needs
raftframe but not the checked system. The space of fingerprints is divided into *shards*. Each owner has some of them,
with their part of the visited set, the rows of two levels, and the links.

The search goes level by level. A level consists of *passes*, and a pass of *supersteps* (bulk-synchronous parallel). In
a superstep each owner handles the mail of the superstep before and writes new mail to each of the others:

    superstep t      expand a batch of states            -> offers: fingerprints, to the owners of the successors
    superstep t + 1  claim what was offered              -> answers: one bit for each, 1 if it was new
    superstep t + 2  build the rows of the new states    -> states: row, parent and action, to their owners
    superstep t + 3  put them into the next level

Batches overlap: each superstep does all four for different batches. So a pass of B batches takes B + 2 supersteps, and
the first superstep of the next pass handles its last mail. A successor costs 8 bytes and a bit on the network, and a
new state its row, once. An owner does not offer the same fingerprint again shortly afterwards.

At the end of a pass the coordinator fills the table entries that owners missed, and sends them the changes. The next
pass expands the states that had misses. Tuples of views that an owner has not seen before go to the coordinator, which
checks the properties.

The result does not depend on the number of owners. There are always `SHARDS` shards. Batches take equally many states
of each shard, offers are claimed in the order of the shards that they come from, and misses are filled in the order of
their numbers. So numbers, fingerprints and parents are the same for one owner and for a hundred, and so are the counts
and the counterexample.

Owners keep no tables or checkpoints of their own. Otherwise they would have to agree on the numbers of states, and on a
consistent snapshot.
"""
