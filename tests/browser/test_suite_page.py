"""The index of `raftframe run`, and the own fields on the page of an adapted Raft, in Chromium."""

from pathlib import Path

import pytest

from checker.traces.trace import Trace
from checker.views import render_html
from scenarios.commands import run
from tests.unit.checker.views.adapted_election import election


def test_the_filters_combine(page, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name, role in ("votes/good", "follower"), ("votes/bad", "leader"), ("<logs>/fine", "follower"):
        Path(name).parent.mkdir(exist_ok=True)
        Path(f"{name}.scenario").write_text(f"scenario: a\n\nexpect s1 is {role}\n")
    run.command.main(["votes", "<logs>", "--html", "index.html"], standalone_mode=False)
    page.goto((tmp_path / "index.html").as_uri())

    def shown_after(label):
        page.locator("label", has_text=label).click()
        rows = page.locator("tbody tr:visible td:nth-child(2)").all_inner_texts()
        return [Path(row).stem for row in rows], page.locator("section:visible").count()

    assert shown_after("votes") == (["bad", "good"], 1)
    assert shown_after("passed") == (["good"], 0)
    assert shown_after("<logs>") == (["fine"], 0)


def test_a_step_shows_the_own_fields_of_its_message_and_what_it_changed(page, tmp_path):
    (tmp_path / "trace.html").write_text(render_html(election()), encoding="utf-8")

    page.goto((tmp_path / "trace.html").as_uri())

    assert "<i>stamp</i>" in page.locator(".own-message").inner_text()
    assert "{s1} → {s1, s2}" in page.locator(".parts tr", has_text="self.votes").inner_text()
    assert page.locator(".cluster ~ .parts", has_text="self.votes").count() == 1
    assert page.locator(".field-table:visible tr", has_text="self.votes").locator(".changed").count() == 1
    assert "self.votes.add(sender)" in page.locator(".source").inner_text()


@pytest.mark.parametrize("link", [".source a:has-text('term changed')", ".field-table tr:has-text('self.term') a"])
def test_a_field_links_to_the_step_that_changed_it_last(link, page, tmp_path):
    (tmp_path / "trace.html").write_text(render_html(election()), encoding="utf-8")
    page.goto((tmp_path / "trace.html").as_uri())

    page.locator(link).first.click()

    page.wait_for_selector("#step-1.selected")
    assert page.locator(".source .wrote", has_text="term: 0 -> 1").count() == 1


def test_nested_fields_are_a_tree(page, tmp_path):
    items = ["s2: Progress(next=1, note='a, ]')", "s3: Progress(next=2, note=None)"]
    fields = {"self.raft.peers": f"{{{', '.join(items)}}}", "self.up": "True", "self.raft.log.size": "0"}
    (tmp_path / "trace.html").write_text(render_html(Trace("a", ("s1",), {"s1": fields})), encoding="utf-8")

    page.goto((tmp_path / "trace.html").as_uri())

    assert page.locator(".field-table tbody th").all_inner_texts() == [
        "self.raft",
        ".peers",
        ".log",
        ".size",
        "self.up",
    ]
    assert page.locator(".field-table li").all_inner_texts() == items
