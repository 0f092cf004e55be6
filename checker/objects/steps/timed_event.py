"""An event that moves a node's clocks first, and tells how long it took. No search makes one."""

from __future__ import annotations

from collections.abc import Callable

from attrs import frozen

from checker.model.system import Local
from checker.objects.world.node import Node


@frozen
class TimedEvent(Local):
    """The clocks move by `shift_s`, which may be negative. Then the event `kind` happens, unless `kind` is empty.

    The last output of the step is the number of seconds that this event has taken.
    """

    shift_s: float = 0.0

    def happen(self, node: Node, handle: Callable[[], bool]) -> bool:
        """Let *node* *handle* the event at the shifted time. Return False if that is impossible."""
        node.now += self.shift_s
        node.memory.jumped_s = round(node.memory.jumped_s + self.shift_s, 6)
        begin = node.now
        if self.kind and not handle():
            return False
        node.replies.append(round(node.now - begin, 6))
        return True
