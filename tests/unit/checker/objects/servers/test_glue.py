"""Usual glue for an application on a database is accepted."""

import subprocess
import sys
import threading

import pytest
import redis
from sqlalchemy import Integer
from sqlalchemy.orm import DeclarativeBase, mapped_column

from checker import ObjectSystem, Redis, Unbounded, UsageError, check
from checker.model.support.own_code import ROOT
from checker.model.system import Local, as_steps
from checker.workloads import Service, UniqueIds, Workload

from .applications import Stock


class Forwarding(type):
    def __getattr__(cls, name):
        return True if name.isupper() else type.__getattribute__(cls, name)


class Actor(metaclass=Forwarding):
    calls = 0


def count(_node):
    Actor.calls += 1


def test_a_class_whose_metaclass_answers_any_name_belongs_to_each_node():
    check(ObjectSystem(["a"], lambda *_: None, events={"count": count}), strategy=Unbounded(runs=2, workers=1))

    assert Actor.calls == 0


def test_the_caches_of_a_model_are_no_state_of_a_node():
    system = ObjectSystem(["a"], lambda *_: None, events={"make": lambda _node: Stock(id=1)})

    places = [place.way.text for place in system.runner.control.finder.places]

    assert "Stock" in places
    assert not [text for text in places if text.startswith("Stock.") and "_sa_class_manager" in text]


def test_a_lock_that_an_orm_takes_only_once_is_no_nondeterminism():
    class Base(DeclarativeBase):
        pass

    class Seat(Base):  # Its first use configures the mappers, under a global lock.
        __tablename__ = "seat"
        id = mapped_column(Integer, primary_key=True)

    def book(_node):
        with threading.Lock():
            Seat(id=1)

    system = ObjectSystem(["a"], lambda *_: None, events={"book": book}, interleave="lines")
    state = system.initial("a")

    first, second = ([step.choice for step in as_steps(system.step("a", state, Local("book")))] for _ in range(2))

    assert first == second and len(first) > 1


def test_a_plain_workload_accepts_every_result():
    system = ObjectSystem(["a"], lambda *_: None, without=["failed_calls"])
    service = Service(system, Workload(["join ann", "leave ann"]), start=lambda _node, request: request.ok(request.id))

    report = check(service, strategy=Unbounded(runs=5, workers=1))

    assert report.verdict == "pass" and "linearizable" not in report.properties


def test_a_socket_does_not_time_out_early_within_a_bound_on_delays():
    def start(client, request):
        request.ok(client.incr("n"))

    nodes = ObjectSystem(
        ["a"],
        lambda *_: redis.Redis(socket_timeout=5, socket_connect_timeout=5),
        servers={"db": Redis()},
        max_delay_s=0.2,
        without=["disconnects", "unreachable_hosts"],
    )

    report = check(Service(nodes, UniqueIds(), start=start, faults_at=[]), strategy=Unbounded(runs=30, workers=1))

    assert report.verdict == "pass"


def test_a_subclass_of_workload_must_judge_the_results():
    class Misspelt(Workload):
        def problems_with(self, calls, last):
            return "wrong"

    with pytest.raises(UsageError, match="Misspelt would accept every result: give it the method `problem_with`"):
        Misspelt(["join ann"])


def test_a_symbolic_link_to_raftframe_makes_none_of_its_lines_the_users(tmp_path):
    (tmp_path / "link").symlink_to(ROOT)
    code = "from checker.model.describing import tracebacks as t; assert t.__file__.startswith(t.OUR_FOLDERS)"

    done = subprocess.run(
        [sys.executable, "-c", f"import sys; sys.path.insert(0, 'link'); {code}"], cwd=tmp_path, check=False
    )

    assert done.returncode == 0
