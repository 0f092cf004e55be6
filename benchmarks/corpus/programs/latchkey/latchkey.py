"""A lock that serves only while it has a session with a directory.

The lock pings on each tick. The directory ends a silent session with a timer, and the lock logs in again after a pause.
"""

import asyncio

SESSION_S, PAUSE_S = 30, 2


class Directory:
    def __init__(self, send):
        self.send, self.sessions = send, {}

    def on_message(self, sender, message):
        if message == "login" or sender in self.sessions:
            if timer := self.sessions.get(sender):
                timer.cancel()
            self.sessions[sender] = asyncio.get_running_loop().call_later(SESSION_S, self.expire, sender)
            self.send(sender, "alive")
        else:
            self.send(sender, "expired")

    def expire(self, name):
        self.sessions.pop(name, None)


class Lock:
    def __init__(self, send):
        self.send, self.online, self.pause, self.held = send, False, None, False

    def call(self, operation):
        """Returns the reason for a refusal, or None."""
        if not self.online:
            return "no session"
        if self.held == (operation == "lock"):
            return "it is held" if self.held else "it is free"
        self.held = not self.held
        return None

    def tick(self):
        if self.online:
            self.send("directory", "ping")
        elif self.pause is None:
            self.pause = asyncio.get_running_loop().call_later(PAUSE_S, self.log_in)

    def log_in(self):
        self.pause = None
        self.send("directory", "login")

    def on_message(self, sender, message):
        self.online = message == "alive"
