"""An application with a bug, and a run that shows it."""

from pathlib import Path
from tempfile import TemporaryDirectory

from raftframe import Applied
from scenarios import ScenarioSession


class Flight:
    """Has one seat, and books it any number of times. It changes its state in place."""

    def initial_state(self):
        return {"seats": []}

    def problem_with(self, command):
        return None

    def apply(self, state, command):
        verb, _, name = command.partition(" ")
        if verb == "book":
            state["seats"].append(name)
        if verb == "crash":
            raise KeyError(name)
        return Applied(state, len(state["seats"]))


def one_seat(states):
    for state in states.values():
        assert len(state["seats"]) <= 1


def run(lines, header=f"app: {__name__}:Flight"):
    """Return the trace of a scenario in which s1 is elected first."""
    with TemporaryDirectory() as folder:
        path = Path(folder, "flight.scenario")
        path.write_text(f"scenario: a flight\n{header}\nelect s1\n{lines}\n")
        session = ScenarioSession.open(path)
        while session.next_statement is not None:
            session.step()
        return session.result().trace


def overbooked():
    lines = 'client c1 "book <b>ann</b>" => ok 1\nclient c1 count => ok 1\nclient c1 book bob => ok 2'
    return run(lines, f"app: {__name__}:Flight\ninvariant: {__name__}:one_seat")
