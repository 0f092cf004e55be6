"""The recovery check starts a process again that exits with 0, as its supervisor would."""

import sys
from pathlib import Path

import pytest

from checker import Local, ObjectSystem, Unbounded, check
from checker.workloads import GrowingSet, Service
from scenarios.runner import run_file


class Worker:
    """Exits after each request."""

    is_up = True

    def serve(self, request):
        if request.name == "add":
            Path(str(request.args[0])).touch()
        request.ok(None if request.name == "add" else [int(path.name) for path in Path().iterdir()])
        self.retire()

    def retire(self):
        self.is_up = False
        sys.exit()


workers = ObjectSystem(["a"], lambda *_: Worker())
retiring = Service(workers, GrowingSet(), start=Worker.serve)
watched = Service(workers, GrowingSet(), start=Worker.serve, recovered=lambda nodes: nodes["a"].is_up)
pair = ObjectSystem(["a", "b"], lambda *_: Worker())
spared = Service(pair, GrowingSet(), start=Worker.serve, nodes=["a"], faults_at=["b"])
useless = Service(workers, GrowingSet(), start=lambda worker, _request: worker.retire())


@pytest.mark.parametrize("name", ["retiring", "watched", "spared", "useless"])
def test_a_process_that_exits_during_the_check_recovers_only_if_it_serves(tmp_path, monkeypatch, name):
    monkeypatch.chdir(tmp_path)
    Path("a.scenario").write_text(f"scenario: exits\nsystem: {__name__}:{name}\nrecovers\n")

    failures = run_file(Path("a.scenario")).instances[0].failures

    assert [one.check for one in failures] == ["recovers"] * (name == "useless")


def test_a_node_without_faults_restarts_only_after_an_exit():
    assert spared.step("a", spared.initial("a"), Local("restart")) is None


def test_a_service_without_restarts_says_why_its_node_stays_down():
    service = Service(workers, GrowingSet(), start=Worker.serve, faults_at=[])

    assert "a has exited" in str(check(service, strategy=Unbounded(runs=3, workers=1)))
