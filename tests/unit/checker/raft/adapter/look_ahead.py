"""Compares a server's countdown with the timers that it really fires."""

from random import Random

from checker.model.system import Local, as_steps
from checker.runs.run import Run


def compare_with_look_ahead(told, asked, kinds, *, seed, steps):
    """Walk at random, and compare both adapters in each state. Return the answers about pending elections."""
    random, run, answers = Random(seed), Run.of(asked, live=False), set()
    for _ in range(steps):
        place = random.randrange(len(run.states))
        if run.flight and random.random() < 0.7:
            packet = random.choice([*run.flight][:4])
            place = packet.target
            run.deliver(packet)
        else:
            run.fire(place, random.choice(kinds))
        name, server = asked.actors[place], run.states[place]
        if server.is_up:
            answers.add(is_pending := told.stepper.is_election_pending(server))
            assert is_pending == bool(as_steps(asked.step(name, server, Local("timeout"))))
            assert told.probes.ticker.pass_time(name, server) == asked.probes.ticker.pass_time(name, server)
            if asked.stepper.timer is not None:
                assert told.stepper.step(name, server, Local("expire")) == asked.stepper.step(
                    name, server, Local("expire")
                )
    return answers
