"""Takes random steps on an adapted Raft."""

from random import Random

KINDS = ["timeout", "heartbeat", "heartbeat", "command", "command", "command", "expire"]


def walk(run, kinds=KINDS, steps=120):
    """Make random moves, and yield after each."""
    random = Random(1)
    for _ in range(steps):
        if run.flight and random.random() < 0.6:
            run.deliver(next(iter(run.flight)))
        else:
            run.fire(random.choice([0, 0, 0, 0, 1, 2]), random.choice(kinds))
        yield
