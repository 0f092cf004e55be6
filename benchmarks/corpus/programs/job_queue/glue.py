from jobs import Broker, Producer, Worker

from checker import ObjectSystem


class Mailer:
    """Stand for the effect of a job, which outlives its worker."""

    def __init__(self):
        self.sent = set()

    def __call__(self, body):
        self.sent.add(body)


MAILERS = {"w1": Mailer(), "w2": Mailer()}


def make(name, node):
    if name in MAILERS:
        return Worker(node.send, MAILERS[name])
    return Broker(node.send) if name == "broker" else Producer(node.send)


system = ObjectSystem(
    ["broker", "app", *MAILERS],
    make,
    Broker.on_message,
    events={"submit": Producer.submit, "tick": Worker.tick},
    edition="0.6",
)


def every_job_ran(nodes):
    return set(nodes["app"].accepted) <= {*nodes["w1"].handler.sent, *nodes["w2"].handler.sent}
