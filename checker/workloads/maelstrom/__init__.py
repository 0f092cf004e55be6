"""Tests a Python program that speaks the protocol of Maelstrom (github.com/jepsen-io/maelstrom).

`system.py` makes a `Service` of the program's nodes (`protocol.py`), Maelstrom's own `services.py`, and the clients
of `workloads.py`.

Maelstrom's network is timed: a message arrives after its latency, unless a partition loses it. So no strategy chooses
single deliveries here. `guide.py` samples a *script* of calls, partitions and waits, and `script.py` derives all other
moves from it on the virtual clock. `shrink.py` shortens the script, whose steps are the lines of the saved scenario.
"""

from checker.workloads.maelstrom.system import MaelstromTest

__all__ = ["MaelstromTest"]
