"""`raftframe explore` in Chromium."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from secrets import token_urlsafe
from typing import TYPE_CHECKING, TypeAlias

import pytest

import scenarios
from scenarios.explorer.explorer import Explorer
from scenarios.explorer.scenario_position import ScenarioPosition
from scenarios.explorer.server import ExplorerServer
from scenarios.explorer.tree import RunTree
from scenarios.session import ScenarioSession

from .looks import DRAWN, WIDTHS, accessibility_faults, cut_texts, overlapping_texts
from .serving import after_a_vote, figure_8, served

if TYPE_CHECKING:
    from playwright.sync_api import Page

Open: TypeAlias = "Callable[[Explorer], Page]"


@pytest.fixture(scope="module")
def server() -> Iterator[ExplorerServer]:
    """One server for all tests. Each gives it an explorer of its own."""
    with served(figure_8(29)) as running:
        yield running


@pytest.fixture
def open_page(page: Page, server: ExplorerServer) -> Iterator[Open]:
    """A function that opens the page of an explorer. At the end, the console must be empty."""
    page.set_viewport_size({"width": 1600, "height": 900})
    page.emulate_media(color_scheme="light")
    messages: list[str] = []
    listeners = {
        "console": lambda message: messages.append(message.text),
        "pageerror": lambda error: messages.append(str(error)),
    }
    for event, listener in listeners.items():
        page.on(event, listener)

    def open_explorer(explorer: Explorer) -> Page:
        server.explorer, server.token = explorer, token_urlsafe()  # a tab keeps the search's form for each token
        page.goto(server.address)
        page.wait_for_selector("main")
        return page

    yield open_explorer
    page.goto("about:blank")  # or the next `goto` would have the same address, and load nothing
    for event, listener in listeners.items():
        page.remove_listener(event, listener)
    assert messages == []


def new_servers(folder: Path, state_map: str | None = None) -> Explorer:
    """An explorer of three servers that have not begun."""
    return Explorer(RunTree.of(ScenarioPosition(ScenarioSession.begin(state_map=state_map), "new")), folder)


def run_so_far(page: Page) -> list[str]:
    """The lines up to the selected one, without the beginning."""
    return [line.inner_text().split("\n")[-1] for line in page.locator(".entry-line:not(.ahead)").all()[1:]]


def press(page: Page, keys: str) -> None:
    """Press *keys* without a pause."""
    for key in keys.split():
        page.keyboard.press(key)


def wait_for_run(page: Page, *lines: str) -> None:
    """Wait until `run_so_far` returns *lines*."""
    page.wait_for_function(
        """(lines) => [...document.querySelectorAll(".entry-line:not(.ahead)")].slice(1)
          .map((line) => line.innerText.split("\\n").pop()).join("\\n") === lines""",
        arg="\n".join(lines),
    )


def test_the_keyboard_is_enough(open_page: Open, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Three events, back, another branch, and a file that ends in the state on the page."""
    monkeypatch.chdir(tmp_path)
    page = open_page(new_servers(tmp_path))

    press(page, "j Enter j j j j j j j Enter u d s Enter")
    page.wait_for_selector("text=raftframe run explored.scenario")
    press(page, "Enter")

    lines = ["timeout s1", "drop RequestVote s1 -> s2 term=1"]
    wait_for_run(page, *lines)
    assert page.locator(".branches button").all_inner_texts() == ["or deliver RequestVote s1 -> s2 term=1"]
    assert (tmp_path / "explored.scenario").read_text().splitlines()[-2:] == lines


def test_each_server_shows_the_state_of_its_application(open_page: Open, tmp_path: Path) -> None:
    page = open_page(new_servers(tmp_path))

    lines = ("elect s1", "client c1 credit 10 to s1 => ok 10")
    for count, line in enumerate(lines, 1):
        page.keyboard.type(f"/{line}")
        press(page, "Enter Escape")
        wait_for_run(page, *lines[:count])

    assert page.locator(".card .application").all_inner_texts() == ["app 10", "app 0", "app 0"]


def test_no_key_or_click_is_lost_while_the_server_is_busy(
    open_page: Open, server: ExplorerServer, tmp_path: Path
) -> None:
    page = open_page(new_servers(tmp_path))

    with server.turn:  # no question is answered
        press(page, "j Enter j Enter u")
        page.keyboard.type("/crash s2")
        press(page, "Enter")
    wait_for_run(page, "timeout s1", "crash s2")
    with server.turn:
        page.get_by_title("crash s3").click()
        page.get_by_title("go back").click()
        page.get_by_title("timeout s3").click()
        assert page.locator("body").get_attribute("aria-busy") == "true"

    wait_for_run(page, "timeout s1", "crash s2", "timeout s3")
    assert page.locator(".branches button").all_inner_texts() == ["or flush s1", "or crash s3"]


def test_keys_in_a_field_do_not_overtake_those_that_wait(
    open_page: Open, server: ExplorerServer, tmp_path: Path
) -> None:
    page = open_page(new_servers(tmp_path))

    with server.turn:
        press(page, "j Enter")
        page.keyboard.type("crash")
        page.get_by_label("a line of the scenario").focus()  # A waiting slash does this, while later keys still wait.
        page.keyboard.type(" s3")
        press(page, "Backspace 2 Enter Escape u")

    page.wait_for_selector(".entry-line.ahead >> text=crash s2")
    assert run_so_far(page) == ["timeout s1"]


def test_a_slash_begins_each_line(open_page: Open, tmp_path: Path) -> None:
    """Also when the field has the focus already."""
    page = open_page(new_servers(tmp_path))

    for line in ("timeout s1", "crash s2"):
        page.keyboard.type(f"/{line}")
        page.keyboard.press("Enter")

    wait_for_run(page, "timeout s1", "crash s2")


def test_a_search_finds_a_planted_bug_and_its_path(open_page: Open, tmp_path: Path) -> None:
    page = open_page(new_servers(tmp_path, "forgets_vote_on_restart"))
    page.set_viewport_size({"width": 800, "height": 900})
    page.keyboard.press("f")
    page.get_by_label("seconds").fill("3600")

    page.locator("form.search button").press("Enter")
    page.wait_for_selector("text=one_vote_per_term is violated")
    page.wait_for_function("""() => document.querySelector(".run .broken").getBoundingClientRect().bottom
        <= document.querySelector("nav").getBoundingClientRect().bottom""")
    found = run_so_far(page)
    press(page, "u u")

    assert len(found) > 4
    wait_for_run(page, *found[:-2])
    assert page.locator(".status").inner_text() == "✓ all properties of Raft hold"


def test_the_form_of_a_search_stays_if_it_finds_nothing_and_keeps_its_values(open_page: Open, tmp_path: Path) -> None:
    page = open_page(new_servers(tmp_path))
    page.keyboard.press("f")
    page.get_by_label("every run within bounds").check()
    for budget, most in (("seconds", "3600"), ("timeouts", "1"), ("crashes", "0"), ("restarts", "0")):
        page.get_by_label(budget).fill(most)

    page.locator("form.search button").click()

    assert "within timeouts=1" in page.locator("header > .message").inner_text()
    assert page.get_by_label("timeouts").input_value() == "1"
    assert accessibility_faults(page) == []
    page.reload()
    page.get_by_title("search from here").click()
    assert page.get_by_label("timeouts").input_value() == "1"


def test_a_reload_during_a_search_shows_the_run_and_can_stop_it(open_page: Open, tmp_path: Path) -> None:
    explorer = after_a_vote(tmp_path)
    page = open_page(explorer)
    explorer.answer({"ask": "search", "node": explorer.selected, "time_s": 3_600})

    try:
        page.reload()
        page.get_by_role("button", name="stop").click()
        page.wait_for_selector("text=the search was stopped")
    finally:
        explorer.answer({"ask": "stop"})

    assert run_so_far(page) == ["timeout s1", "deliver RequestVote s1 -> s2 term=1"]


def test_a_reload_keeps_the_place(open_page: Open, tmp_path: Path) -> None:
    page = open_page(new_servers(tmp_path))
    for title in ("timeout s1", "crash s2", "go back", "crash s3", "timeout s2", "go back"):
        page.get_by_title(title).click()
    wait_for_run(page, "timeout s1", "crash s3")
    page.wait_for_selector(".entry-line.ahead >> text=timeout s2")

    page.reload()

    page.wait_for_selector("main")
    assert run_so_far(page) == ["timeout s1", "crash s3"]


def test_a_new_address_in_the_old_tab_opens_the_new_explorer(open_page: Open, tmp_path: Path) -> None:
    page = open_page(new_servers(tmp_path))

    open_page(after_a_vote(tmp_path))

    wait_for_run(page, "timeout s1", "deliver RequestVote s1 -> s2 term=1")


def test_three_servers_with_disks_fit_on_a_small_screen(open_page: Open, tmp_path: Path) -> None:
    for name in ("adapter.py", "my_raft.py"):
        shutil.copy(Path(scenarios.__file__).with_name("templates") / "raft" / f"{name}.template", tmp_path / name)
    tree = RunTree.of(ScenarioPosition(ScenarioSession.of_system(f"{tmp_path}/adapter.py:raft"), "adapted"))
    page = open_page(Explorer(tree, tmp_path, tree.follow(0, ["timeout s1", "timeout s3"]).number))
    page.set_viewport_size({"width": 1280, "height": 800})
    page.evaluate(DRAWN)

    box = page.locator(".cluster tbody").bounding_box()
    assert box is not None and box["y"] + box["height"] < 800
    page.get_by_text("more without a visible effect").first.click()
    page.get_by_title("crash after write 2 at s1").click()
    wait_for_run(page, "timeout s1", "timeout s3", "crash after write 2 at s1")


def test_the_lines_of_a_file_are_saved_under_its_title(open_page: Open, tmp_path: Path) -> None:
    file = tmp_path / "a.scenario"
    file.write_text("scenario: counterexample - a\nservers: 3\n\nexpect s1 is leader\n")
    page = open_page(Explorer.of_file(ScenarioSession.open(file), None))

    page.keyboard.press("s")

    assert page.get_by_label("title").input_value() == "counterexample - a"


def test_a_wrong_line_changes_nothing(open_page: Open, tmp_path: Path) -> None:
    page = open_page(new_servers(tmp_path))

    page.keyboard.type("/crsh s1")
    page.keyboard.press("Enter")

    page.wait_for_selector("[role=alert]")
    assert "did you mean `crash`?" in page.locator("[role=alert]").inner_text()
    assert run_so_far(page) == []


def test_a_narrow_page_stays_where_the_user_clicks(open_page: Open) -> None:
    """Only the list of lines scrolls to the new line. It does so again when it gets another size."""
    page = open_page(figure_8(29))
    page.set_viewport_size({"width": 800, "height": 400})
    page.evaluate(DRAWN)
    is_seen = """() => {
        const [line, list] = [".entry-line.selected", "nav"].map((one) => document.querySelector(one));
        const [seen, frame] = [line.getBoundingClientRect(), list.getBoundingClientRect()];
        return frame.top <= seen.top && seen.bottom <= frame.bottom;
    }"""
    assert page.evaluate(is_seen)

    page.locator("main").get_by_title("restart s5").click()
    place = page.evaluate("scrollY")
    page.wait_for_selector(".entry-line.selected:has-text('restart s5')")
    page.wait_for_function(is_seen)

    assert place > 0 and page.evaluate("scrollY") == place


LONG_NOTES = """
from checker import ObjectSystem

class Node:
    def __init__(self, _name, node):
        self.send, self.note = node.send, "long " * 30

    def call(self):
        self.send("bob", "hello")

    def on_message(self, _sender, text):
        self.note += text

system = ObjectSystem(("ann", "bob"), make=Node, on_message=Node.on_message, events={"call": Node.call})
"""


def test_long_fields_leave_room_for_the_events(open_page: Open, tmp_path: Path) -> None:
    (tmp_path / "calls.py").write_text(LONG_NOTES)
    tree = RunTree.of(ScenarioPosition(ScenarioSession.of_system(f"{tmp_path}/calls.py:system"), "calls"))
    page = open_page(Explorer(tree, tmp_path, tree.execute(0, "call ann").number))

    for width in (1200, 1600):
        page.set_viewport_size({"width": width, "height": 900})
        page.evaluate(DRAWN)
        box = page.locator(".deliver").bounding_box()
        assert box is not None and box["width"] > 250, width


def test_it_looks_right(open_page: Open) -> None:
    """At each width, no text overlaps or is cut. axe-core finds nothing, in light or dark."""
    page = open_page(figure_8(29))

    for width in WIDTHS:
        page.set_viewport_size({"width": width, "height": 900})
        page.evaluate(DRAWN)
        assert overlapping_texts(page) == [], width
        assert cut_texts(page) == [], width
        assert page.evaluate("document.documentElement.scrollWidth") <= width
    assert accessibility_faults(page) == []
    page.emulate_media(color_scheme="dark")
    assert accessibility_faults(page, "color-contrast") == []


def test_an_adapted_raft_shows_its_own_fields_and_their_changes(open_page: Open, tmp_path: Path) -> None:
    session = ScenarioSession.of_system("examples.small_raft:raft", servers=5)
    tree = RunTree.of(ScenarioPosition(session, "adapted"))
    page = open_page(Explorer(tree, tmp_path, tree.follow(0, ["timeout s1", "deliver RequestVote s1 -> s2"]).number))
    vote = page.locator("button.deliver", has_text="vote_reply")

    effect = vote.locator(".effect").inner_text()
    vote.click()

    assert "self.votes" in effect
    assert page.locator("tr:has(th:text-is('self.votes')) td.changed").inner_text() == "{s1} {s1, s2}"
    assert accessibility_faults(page) == []
