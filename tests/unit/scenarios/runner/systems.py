"""Small systems for scenarios, with the names and messages that users have."""

from __future__ import annotations

from enum import Enum

from attrs import evolve, frozen

from checker import Deliver, EventKind, ObjectSystem, Send, Step


class Phase(Enum):
    IDLE = 1
    BUSY = 2


@frozen
class Job:
    number: int
    tags: tuple[str, ...] = ()


@frozen
class Worker:
    phase: Phase = Phase.IDLE
    done: tuple[int, ...] = ()
    is_up: bool = True


class Dispatcher:
    """The actor `to` hands numbered jobs to one of two workers, whose names need quotes or look like numbers."""

    actors = ("to", 7, "10.0.0.1:80")
    local_kinds = (
        EventKind("hand out", "jobs", numbered=True),
        EventKind("release"),
        EventKind("crash", "crashes"),
        EventKind("restart", "restarts"),
    )

    def initial(self, actor):
        return Worker()

    def step(self, actor, state, event):
        if isinstance(event, Deliver):
            if event.message.number == 3:
                raise KeyError("three")
            return Step(
                evolve(state, phase=Phase.BUSY, done=(*state.done, event.message.number)) if state.is_up else state
            )
        if event.kind in ("crash", "restart"):
            return Step(Worker(is_up=not state.is_up)) if state.is_up == (event.kind == "crash") else None
        if event.kind == "release":
            return Step(evolve(state, phase=Phase.IDLE), marks=("set free",)) if state.phase is Phase.BUSY else None
        if actor != "to":
            return None
        return tuple(
            Step(state, (Send(one, Job(event.number, ("a", "b"))),), choice=f"to {one}") for one in self.actors[1:]
        )


dispatcher = Dispatcher()


def in_order(states):
    for actor, state in states.items():
        assert list(state.done) == sorted(state.done), f"{actor} did {state.done}"


def never_busy(states):
    assert all(state.phase is Phase.IDLE for state in states.values())


def served(states):
    return bool(states[7].done)


class Holder:
    def __init__(self, name, node):
        self.send, self.holds_lock, self.peer = node.send, name == "ann", "bob" if name == "ann" else "ann"
        self.seen = {"a b": [1, {"c": -2.5}]}

    def pass_on(self):
        if not self.holds_lock:
            return False
        self.holds_lock = False
        self.send(self.peer, "lock")
        return True

    def on_message(self, _sender, _message):
        self.holds_lock = True


workers = ObjectSystem(("ann", "bob"), make=Holder, on_message=Holder.on_message, events={"pass_on": Holder.pass_on})


def mutual_exclusion(nodes):
    return sum(node.holds_lock for node in nodes.values()) <= 1


class Notebook:
    """Each actor writes down the commands that it gets."""

    actors = ("ann", "to")
    local_kinds = (EventKind("clear", "clears"),)
    takes_commands = True

    def initial(self, actor):
        return ()

    def step(self, actor, state, event):
        return Step((*state, (event.client, event.text)) if event.kind == "client" else ())


notebook = Notebook()


def short(states):
    return all(len(notes) < 2 for notes in states.values())


class Diary:
    def __init__(self, _name, _node):
        self.entries = []

    def write(self, text):
        self.entries.append(text)
        return False  # an answer, which does not make the command impossible


diaries = ObjectSystem(("ann",), make=Diary, on_command=Diary.write)
