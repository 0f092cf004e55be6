"""A system for the network `tcp`."""

from __future__ import annotations

from attrs import frozen

from checker.model.system import ActorId, Deliver, Disconnected, Event, EventKind, Local, Send, State, Step


@frozen
class Talkers:
    """Each remembers the words that it heard, and numbers its own. It hears "lost" when a connection is lost."""

    actors: tuple[str, ...] = ("a", "b")
    local_kinds: tuple[EventKind, ...] = (EventKind("say", "words"), EventKind("crash", "crashes"))

    def initial(self, actor: ActorId) -> State:
        """Nothing was said."""
        return 0, ()

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        """See the class."""
        assert isinstance(state, tuple)
        said, heard = state
        match event:
            case Deliver(_, word):
                return Step((said, (*heard, word)))
            case Disconnected():
                return Step((said, (*heard, "lost")))
            case Local("crash"):
                return Step((said, ("crashed",)), disconnects=True)
        return Step((said + 1, heard), (Send("b" if actor == "a" else "a", said + 1),))
