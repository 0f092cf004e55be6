import sqlite3

from jobs import Broker, Producer, Worker

from checker import ObjectSystem


class Mailer:
    """Stand for the effect of a job, which outlives its worker."""

    def __init__(self):
        self.db = sqlite3.connect("mail.db")
        self.db.execute("PRAGMA synchronous = EXTRA")
        self.db.execute("CREATE TABLE IF NOT EXISTS sent (body TEXT)")
        self.sent = {body for (body,) in self.db.execute("SELECT body FROM sent")}

    def __call__(self, body):
        with self.db:
            self.db.execute("INSERT INTO sent VALUES (?)", (body,))
        self.sent.add(body)


WORKERS = ["w1", "w2"]


def make(name, node):
    if name in WORKERS:
        return Worker(node.send, Mailer())
    return Broker(node.send) if name == "broker" else Producer(node.send)


system = ObjectSystem(
    ["broker", "app", *WORKERS],
    make,
    Broker.on_message,
    events={"submit": Producer.submit, "tick": Worker.tick},
)


def every_job_ran(nodes):
    return set(nodes["app"].accepted) <= {*nodes["w1"].handler.sent, *nodes["w2"].handler.sent}
