"""Systems that describe nothing have readable traces: fields in columns, and what changed in each step."""

from __future__ import annotations

import json
import re

import pytest
from attrs import evolve, field, frozen

from checker.model.state_space import Delivery, LocalEvent
from checker.model.system import ActorId, Deliver, Event, EventKind, Local, Send, State, Step
from checker.traces.replay import replay
from checker.traces.trace import Trace
from checker.views import render_html, render_text, to_json


@frozen
class Seat:
    row: int
    buyer: object = None


@frozen
class Office:
    """Six fields: columns show the three that changed last."""

    city: str = "Bonn"
    opened: int = 1990
    prices: tuple[int, ...] = (10, 20)
    seats: tuple[Seat, ...] = field(default=tuple(map(Seat, range(9))))
    requests: int = 0
    sold_out: bool = False


@frozen
class Client:
    seat: object = None


class Tickets:
    """A client buys a seat at an office."""

    actors = ("office", "client")
    local_kinds = (EventKind("buy", "purchases"),)

    def initial(self, actor: ActorId) -> State:
        return Office() if actor == "office" else Client()

    def step(self, actor: ActorId, state: State, event: Event) -> Step | None:
        match state, event:
            case Client(), Local():
                return Step(state, sends=(Send("office", ("buy", 3)),))
            case Office(), Deliver(source, (_, row)):
                seats = tuple(evolve(seat, buyer=source) if seat.row == row else seat for seat in state.seats)
                return Step(evolve(state, seats=seats, requests=state.requests + 1), sends=(Send(source, row),))
            case Client(), Deliver(_, row):
                return Step(Client(row))
        return None


@pytest.fixture(scope="module")
def trace() -> Trace:
    answered = Delivery("client", "office", ("buy", 3)), Delivery("office", "client", 3)
    return replay(Tickets(), [LocalEvent("client", "buy"), *answered]).trace("a seat is bought")


def test_each_step_names_what_changed(trace: Trace) -> None:
    """Nested parts are named by the way to them."""
    text = render_text(trace)

    assert re.search(r"deliver buy client -> office 3  seats\[3\].buyer: None -> client, requests: 0 -> 1  > 3", text)
    assert re.search(r"deliver 3 office -> client  seat: None -> 3$", text, re.MULTILINE)


def test_each_kind_of_actor_has_its_own_columns(trace: Trace) -> None:
    assert "column office: requests · column client: seat" in render_text(trace)


def test_changes_without_room_stand_below_and_are_never_cut(trace: Trace) -> None:
    lines = render_text(trace, width=80).splitlines()

    step = next(number for number, line in enumerate(lines) if "deliver buy" in line)
    assert lines[step + 1].strip() == "seats[3].buyer: None -> client, requests: 0 -> 1"
    assert max(map(len, lines)) <= 80


def test_the_page_and_json_have_the_changes_too(trace: Trace) -> None:
    change = {"actor": "office", "field": "seats[3].buyer", "before": "None", "after": "client"}

    assert json.loads(to_json(trace))["steps"][1]["changes"][0] == change
    assert "office seats[3].buyer: None -&gt; client; office requests: 0 -&gt; 1" in render_html(trace)
