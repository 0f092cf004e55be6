"""The library for Rust passes the transcripts, and tells where tasks wait. Its other tests are in sdk/rust/tests."""

import re

import pytest

from checker import Bounds, PipeSystem, Unbounded, build_program, check
from checker.traces.hangs import waiting_lines
from checker.workloads import Service
from tests.contract.pipes import TRANSCRIPTS, first_difference
from tests.rafts.tools import run
from tests.tidy.repository import ROOT


def test_the_transcripts_pass():
    tally = build_program(ROOT / "sdk" / "rust", "--example=tally", "--all-features")

    assert [first_difference([str(tally)], file) for file in TRANSCRIPTS] == [None] * len(TRANSCRIPTS)


@pytest.mark.parametrize("sharing", ["CARGO_TARGET_DIR", "target-dir", "build-dir", "link", "flag"])
def test_checkouts_that_share_a_target_folder_get_their_own_programs(sharing, tmp_path, monkeypatch):
    shared, package = tmp_path / "shared", '[package]\nversion = "0.1.0"\nedition = "2021"\n'
    shared.mkdir()
    monkeypatch.delenv("CARGO_TARGET_DIR", raising=False)
    if sharing == "CARGO_TARGET_DIR":
        monkeypatch.setenv(sharing, str(shared))
    for checkout in "ab":
        files = {
            "Cargo.toml": f'{package}name = "server"\n[dependencies]\nstore = {{ path = "store" }}\n',
            "src/main.rs": f'fn main() {{ print!("{checkout}{{}}", store::NAME); }}',
            "store/Cargo.toml": f'{package}name = "store"\n',
            "store/src/lib.rs": f'pub const NAME: &str = "{checkout}";',
            ".cargo/config.toml": f'[build]\n{sharing} = "{shared}"\n' if sharing.endswith("-dir") else "",
        }
        for name, text in files.items():
            (tmp_path / checkout / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / checkout / name).write_text(text)
        if sharing == "link":
            (tmp_path / checkout / "target").symlink_to(shared)
    flags = ["--target-dir", str(shared)] if sharing == "flag" else []

    printed = [run(tmp_path, build_program(tmp_path / checkout, *flags)) for checkout in "ab"]

    assert printed == ["aa", "bb"]


CALL = 'let ticket = self.host.call("office", "sell", 0).await;'


def office(row):
    return PipeSystem([build_program(ROOT / "tests" / "rafts" / "world" / "rust"), "plain", row])


def waits_when(condition, row, **settings):
    """Return the nodes that wait at each line, as soon as the ticket office of test_world.py meets *condition*."""
    program = office(row)
    bounds = Bounds({kind.budget: 0 for kind in program.local_kinds if kind.budget} | {"buy": 1})

    report = check(program.with_settings(settings), properties=[lambda nodes: not condition(nodes)], bounds=bounds)

    return {line.text: nodes for line, nodes in waiting_lines(report.violations[0].trace).items()}


@pytest.mark.parametrize("order", ["fixed", "drawn"])
def test_a_waiting_task_has_the_line_of_its_innermost_await(order):
    waits = waits_when(lambda nodes: nodes["office"]["pending_writes"], "fail_stop", slow_disk=True, order=order)

    assert waits == {
        CALL: ["ann"],
        "let write = async move { disk.try_write(|sold| *sold = ticket).await };": ["office"],
    }


def test_a_task_that_waits_for_a_channel_of_tokio_has_its_line():
    waits = waits_when(lambda nodes: nodes["ann"]["open_calls"], "late_response")

    assert any("receiver.recv()" in text for text in waits), waits


def test_a_paused_task_has_no_line_that_it_has_not_reached():
    assert waits_when(lambda nodes: nodes["ann"]["paused_tasks"], "fail_stop", order="paused", seed=1) == {}


def test_a_hang_names_the_lock_that_a_task_takes_twice():
    service = Service(
        office("deadlock"), recovered=lambda nodes: bool(nodes["ann"]["tickets"]), timers=["buy"], recovery_rounds=3
    )

    report = check(service, strategy=Unbounded(seed=0, runs=1, workers=1))

    assert re.search(r"office waits at main.rs:\d+ .* drop\(self.sold.lock\(\).await\)", str(report)), report
