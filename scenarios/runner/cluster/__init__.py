"""The cluster that a scenario acts on, in each of the three modes: sim, threads, udp.

A cluster does not run on `StateSpace`. It needs outboxes, holds and time, and adding those there would multiply the
states of every search.

It does not run on `LiveNodes` either. The seed chooses among all outcomes of an event, and `explore`, `sweep` and
reports return to earlier states. So the nodes keep running behind `System.step` (`checker/model/forward.py`), and
repeat their events only for a second step from one state. In the suite, most states of a program have no snapshot, nor
have those of a long scenario's calls.
"""
