"""Two ways to talk to a real server without a search."""

from collections import deque

import libvalkey

from checker import ObjectSystem
from checker.model.system import Deliver, Local
from checker.objects.ground.clock import START
from checker.objects.servers import postgres_wire as wire
from checker.objects.servers.lockstep import Input


class Talk:
    """Gives a server inputs, as its node does. Each method returns the texts of the outputs."""

    def __init__(self, server):
        server._prepare()
        self.server, self.moment, self.now, self.sessions = server, server._first, START, {}

    def give(self, kind, client="", data=b""):
        session = self.sessions.setdefault(client, self.moment.depth + 1) if client else 0
        self.moment = self.server._after(self.moment, Input(self.now, kind, session, data))
        names = {number: name for name, number in self.sessions.items()}
        return [f"{names[one.session]}: {one.label.text if one.label else one.kind}" for one in self.moment.outputs]

    def command(self, client, *words):
        return self.give("data", client, libvalkey.pack_command(words))

    def sql(self, client, text):
        if client not in self.sessions:
            self.give("data", client, bytes(wire.PostgresMessage(b"", b"\0\3\0\0user\0postgres\0\0")))
        return self.give("data", client, bytes(wire.PostgresMessage(b"Q", text.encode() + b"\0")))

    def wait(self, seconds):
        self.now += seconds
        return self.give("time")

    def query(self, *words):
        return self.server._read(self.moment, self.now, *words)

    def repeat(self):
        """Let a new process of the server take all inputs again. It raises if an answer differs."""
        self.server._at = None
        self.server._go_to(self.moment, self.now)


class Play:
    """Runs program(results) as an event of the node `app`, and delivers all messages in order."""

    def __init__(self, program, server):
        self.system = ObjectSystem(["app"], lambda name, node: [], events={"go": program}, servers={"db": server})
        self.nodes, self.flight, self.messages = self.system.live(), deque(), []
        self.states = dict(self.nodes.begin(0))

    def __enter__(self):
        self.take("app", Local("go"))
        return self

    def __exit__(self, *_error):
        self.nodes.close()

    def take(self, actor, event):
        if step := self.nodes.step(0, actor, self.states[actor], event, ""):
            self.states[actor] = step.state
            self.flight += [(actor, send) for send in step.sends]
        return step

    def finish(self, timers=0):
        """Return the results, when no message is left, and after so many timers."""
        for _ in range(timers + 1):
            while self.flight or any(self.take(actor, Local("loop_turn")) for actor in self.states):
                if self.flight:
                    source, send = self.flight.popleft()
                    self.messages.append(send.message)
                    self.take(send.target, Deliver(source, send.message))
            if timers:
                any(self.take(actor, Local("timer")) for actor in ("db", "app"))
        return self.system.read(self.states["app"], list)

    @property
    def texts(self):
        """The messages that a report does not fold."""
        labels = [getattr(one, "label", None) or one for one in self.messages if getattr(one, "data", True)]
        return [getattr(one, "text", repr(one)) for one in labels if not getattr(one, "is_routine", False)]
