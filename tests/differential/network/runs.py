"""Takes the nodes of a system forward, with a network that loses and delays nothing."""

from collections import deque

from checker.model.system import Deliver, Local


class Run:
    """Live nodes, and the messages between them. `lines` describes those that were sent."""

    def __init__(self, system, nodes=None):
        self.system, self.nodes = system, nodes or system.live()
        assert self.nodes is not None, [system.initial(actor) for actor in system.actors]
        self.states, self.flight, self.lines = dict(self.nodes.begin(0)), deque(), []
        self.kinds = {kind.name for kind in system.local_kinds}

    def __enter__(self):
        for actor in self.states:
            self.take(actor, "start")
        self.settle()
        return self

    def __exit__(self, *_error):
        self.nodes.close()

    def take(self, actor, event, choice=""):
        """Return whether the event was possible. A text is the name of a local one."""
        if isinstance(event, str) and event not in self.kinds:
            return False
        [step] = self.nodes.take([(0, actor, Local(event) if isinstance(event, str) else event, choice)])
        if isinstance(step, Exception):
            raise step
        if step is not None:
            self.states[actor] = step.state
            self.flight += [(actor, send) for send in step.sends]
            self.lines += [self.system.describe_message(send.message) for send in step.sends]
        return step is not None

    def deliver(self):
        source, send = self.flight.popleft()
        self.take(send.target, Deliver(source, send.message))

    def settle(self):
        """Deliver all messages, and finish all work."""
        for _ in range(10_000):
            if self.flight:
                self.deliver()
            elif not any(self.take(actor, "loop_turn") for actor in self.states):
                return
        raise AssertionError("the nodes never come to rest")

    def finish(self, actor, is_done):
        """Let deadlines pass and timers fire, until is_done(object of *actor*)."""
        for _ in range(100):
            self.settle()
            if self.read(actor, is_done):
                return
            assert any(self.take(one, kind) for kind in ("deadline", "timer") for one in self.states), self.lines
        raise AssertionError(f"{actor} never ends: {self.lines}")

    def read(self, actor, question):
        return self.system.read(self.states[actor], question)
