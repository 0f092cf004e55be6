"""The trace page in Chromium."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from attrs import evolve

from checker import Bounds, ObjectSystem, check
from checker.model.describing.tracebacks import with_details
from checker.traces.trace import Trace, Violation
from checker.views import render_html
from examples.mutex import mutexes, one_holder
from scenarios.session import ScenarioSession
from tests.unit.checker.views.applications import overbooked, run
from tests.unit.checker.views.samples import SAMPLES, departing, hostile, long_run

from .looks import DRAWN, WIDTHS, accessibility_faults, cut_texts, overlapping_texts

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from playwright.sync_api import Browser, Page

    Show = Callable[[Trace], Page]

IS_SEEN = """(part) => {
  const box = part.getBoundingClientRect();
  return part.contains(document.elementFromPoint(box.x + 20, box.y + box.height / 2));
}"""


@pytest.fixture
def show(page: Page, tmp_path: Path) -> Iterator[Show]:
    """A function that opens the page of a trace. At the end, the page must have said and requested nothing."""
    page.set_viewport_size({"width": 1600, "height": 900})
    page.emulate_media(color_scheme="light")
    file = tmp_path / "trace.html"
    messages: list[str] = []
    listeners = {
        "console": lambda message: messages.append(message.text),
        "pageerror": lambda error: messages.append(str(error)),
        "request": lambda request: messages.append(request.url),
    }
    for event, listener in listeners.items():
        page.on(event, listener)

    def open_page(trace: Trace) -> Page:
        file.write_text(render_html(trace), encoding="utf-8")
        page.goto(file.as_uri())
        return page

    yield open_page
    for event, listener in listeners.items():
        page.remove_listener(event, listener)
    assert [message for message in messages if message.partition("#")[0] != file.as_uri()] == []


def selected(page: Page) -> int:
    """Return the number of the selected step."""
    return int(page.locator("[role=option][aria-selected=true]").get_attribute("id").removeprefix("step-"))


def test_it_opens_at_the_step_that_broke_the_property(show: Show) -> None:
    trace = departing()

    page = show(trace)

    assert trace.violation is not None and selected(page) == trace.violation.step
    assert trace.violation.reason in page.locator("h1").inner_text()
    assert "leader_completeness" in page.locator(".reason").inner_text()


SAVER = """import time
from pathlib import Path
jobs = {f"job{number}": {"note": f"<b>{number}</b>"} for number in range(60)}
is_torn = Path("index").exists() != Path("data").exists()
def save():
    Path("index").touch()
    Path("data").touch()
time.sleep(9)
"""


@pytest.fixture
def torn_save(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Trace:
    """The run of a program with a large variable, which crashes between two writes."""
    monkeypatch.chdir(tmp_path)
    Path("saver.py").write_text(SAVER)
    events = {"save": lambda program: program.save()}
    system = ObjectSystem(["a"], lambda _, node: node.run_program("saver.py"), events=events)

    def is_whole(nodes: Any) -> bool:
        return not nodes["a"].is_torn

    return check(system, properties=[is_whole], bounds=Bounds({"save": 1, "tears": 1})).violations[0].trace


def test_a_crash_within_a_step_is_shown_at_that_step(show: Show, torn_save: Trace) -> None:
    page = show(torn_save)

    assert page.locator(".fault").count() == page.locator(f"#step-{len(torn_save.steps)} .fault").count() == 1
    assert page.locator(".dot.crash").count() == 1
    assert "index" in page.locator(".faults").inner_text()


def test_a_long_variable_of_a_program_can_be_read_whole_and_as_text(show: Show, torn_save: Trace) -> None:
    page = show(torn_save)

    page.get_by_text("Fields that never change").click()
    page.locator(".field-table summary").click()

    shown = page.locator(".field-table li").all_inner_texts()
    assert shown == [f"job{number}: {{note: '<b>{number}</b>'}}" for number in range(60)]


def test_keys_move_between_steps(show: Show) -> None:
    """Arrows and letters go by one step, `n` and `p` to the steps to look at first."""
    trace = departing()
    page = show(trace)
    last = len(trace.steps)
    departure = next(number for number, step in enumerate(trace.steps, 1) if step.departure)

    moves = {"ArrowUp": last - 1, "k": last - 2, "ArrowDown": last - 1, "Home": 0, "n": departure, "End": last}
    for key, step in {**moves, "p": departure}.items():
        page.keyboard.press(key)
        assert selected(page) == step, key
    assert page.url.endswith(f"#step={departure}")


@pytest.fixture
def late_read() -> Trace:
    """A `get` is called before a `put`, but arrives only after that has ended, and returns the old value."""
    session = ScenarioSession.of_system("examples.primary_backup:stale_read")
    lines = ["client c1 get x via a", *["tick b"] * 4, "client c2 put x 2 to b", "deliver reply", "duplicate get"]
    for line in (*lines, "drop get nth 1", "deliver get", "deliver reply"):
        session.execute(line)
    trace = session.result().trace
    assert trace is not None and trace.violation is not None
    return trace


def test_the_bar_of_a_call_begins_when_its_request_arrives(show: Show, late_read: Trace) -> None:
    page = show(late_read)

    for picture, start, length in ((".diagram", "y", "height"), (".calls", "x", "width")):
        get, put = (bar.bounding_box() for bar in page.locator(f"{picture} rect.call").all())
        assert get is not None and put is not None
        assert put[start] + put[length] < get[start], picture


def test_n_leads_to_the_blamed_step_and_the_violation_of_a_service(show: Show, late_read: Trace) -> None:
    page = show(late_read)
    page.keyboard.press("Home")

    for step in (11, 12):
        page.keyboard.press("n")
        assert selected(page) == step


def test_a_click_on_a_call_shows_its_steps(show: Show, late_read: Trace) -> None:
    page = show(late_read)

    page.locator(".calls").get_by_text("put x 2").click()

    assert selected(page) == 6
    assert page.locator(".in-call .number").all_inner_texts() == ["6", "7", "8"]
    page.locator(".calls").get_by_text("get x").click()
    assert page.locator(".in-call .number").all_inner_texts() == ["1", "11", "✗ 12"]
    assert page.locator(".calls tbody tr").count() == 2
    assert accessibility_faults(page) == []


def test_a_request_that_changes_no_field_shows_its_reply_and_its_line(show: Show, late_read: Trace) -> None:
    """The statements of a database are such requests."""
    steps = [
        evolve(step, sent=tuple(evolve(one, place="models.py:12") for one in step.sent)) for step in late_read.steps
    ]
    page = show(evolve(late_read, steps=tuple(steps)))

    page.locator("#step-11").click()

    assert page.locator(".told").inner_text() == "no field changed; sends reply a → c1 ok id=1"
    assert page.locator("#step-11:not(.quiet) .changes").inner_text() == "from models.py:12"


def test_the_unexplained_call_of_a_long_run_is_on_the_screen(show: Show) -> None:
    session = ScenarioSession.of_system("examples.primary_backup:stale_read")
    calls = ["client c1 get x to a => ok"] * 30
    for line in (*["tick b"] * 4, *calls, "client c2 put x 2 to b => ok", calls[0]):
        session.execute(line)
    trace = session.result().trace
    assert trace is not None

    page = show(trace)

    box = page.locator("tr.unexplained").bounding_box()
    assert box is not None and box["y"] + box["height"] < 700
    page.get_by_text("20 earlier").click()
    page.locator("#step-62[aria-selected=true]").wait_for()
    assert page.locator(".calls .now a").first.inner_text() == "62"


def test_the_live_region_says_what_a_step_did(show: Show) -> None:
    page = show(departing())

    page.keyboard.press("Home")
    said = []
    for _ in range(3):
        page.keyboard.press("j")
        said.append(page.locator("[role=status]").inner_text())

    assert said[0] == "step 1: s1 is candidate, term 1"
    assert said[1] == "step 2: s2 voted for s1, term 1"


def test_a_bracket_holds_the_steps_that_repeat_for_ever(show: Show) -> None:
    trace = departing()

    page = show(evolve(trace, loop=len(trace.steps) - 2))

    bracket = page.locator(".loop").bounding_box()
    rows = [page.locator(f"#step-{len(trace.steps) - back}").bounding_box() for back in (2, 1, 0)]
    assert bracket is not None
    middles = [row["y"] + row["height"] / 2 for row in rows if row is not None]
    assert [bracket["y"] < y < bracket["y"] + bracket["height"] for y in middles] == [False, True, True]

    left = page.locator(".selected .number").evaluate("""(number) => {
        const range = document.createRange();
        range.selectNodeContents(number);
        return range.getBoundingClientRect().left;
    }""")
    assert bracket["x"] + bracket["width"] < left


def test_logs_stand_under_common_index_numbers(show: Show) -> None:
    """Each box says its term, its command and whether it is committed. The departure is explained."""
    page = show(departing())

    page.keyboard.press("p")

    assert page.locator(".cluster .index").all_inner_texts() == ["1", "2"]
    boxes = page.locator(".cluster tbody tr").first.locator("td.box")
    assert boxes.nth(1).get_attribute("aria-label") == "index 2: credit 2 by c1, term 1, committed, changed"
    assert page.locator(".departure tbody").inner_text().split() == ["commit", "2", "0"]


def test_all_entries_of_long_logs_can_be_scrolled_with_the_keyboard(show: Show) -> None:
    """At first the last 12 are there. Later, too, entries out of sight are not drawn."""
    trace = long_run(600)
    last = max(log.last_index for step in trace.steps for log in step.logs.values())
    page = show(trace)
    page.keyboard.press("End")
    indexes = page.locator(".cluster .index")
    assert indexes.all_inner_texts() == [str(index) for index in range(last - 11, last + 1)]

    page.get_by_role("button", name=f"show all {last} entries").press("Enter")
    page.locator(".cluster-rows").evaluate("(entries) => { entries.focus(); entries.scrollLeft = 30; }")
    page.keyboard.press("ArrowLeft")
    indexes.get_by_text("1", exact=True).wait_for()

    assert selected(page) == 600 and indexes.count() < 30


def test_many_steps_to_look_at_leave_room_for_the_logs(show: Show) -> None:
    trace = departing()
    others = tuple(Violation(f"commit_on_majority_{step}", "", step) for step in (18, 23, 31, 36))

    page = show(evolve(trace, others=others))
    page.set_viewport_size({"width": 800, "height": 800})
    page.evaluate(DRAWN)

    assert page.locator("#first-look a").count() == 6
    logs = page.locator(".cluster tbody tr").first.bounding_box()
    assert logs is not None and logs["y"] + logs["height"] < 800


def test_texts_with_markup_stay_texts(show: Show) -> None:
    """Nothing runs, and nothing is loaded: the fixture would see it."""
    page = show(hostile())

    assert page.locator("img").count() == 0
    assert "<img src=x onerror=alert(2)>" in page.locator("h2").inner_text()


def test_a_failed_application_shows_its_commands_and_folds_the_messages_of_raft(show: Show) -> None:
    page = show(overbooked())

    cells = [row.locator("th, td").all_inner_texts()[1:] for row in page.locator(".commands tbody tr").all()]
    assert cells == [
        ["book <b>ann</b>", "1", "seats [] → ['<b>ann</b>']"],
        ["count", "1", "nothing"],
        ["book bob", "2", "seats ['<b>ann</b>'] → ['<b>ann</b>', bob]"],
    ]
    assert page.locator(".states td").first.inner_text() == "{'seats': ['<b>ann</b>', 'bob']}"
    rows = page.locator(".row:not(.fold)")
    assert [text.split()[2] for text in rows.locator(".event").all_inner_texts() if "client" in text] == [
        "book",
        "count",
        "book",
    ]
    assert rows.get_by_text("RequestVote").count() == 0


def test_many_commands_leave_room_for_the_step_and_the_servers(show: Show) -> None:
    page = show(run("repeat 30\n  client c1 count => ok 0\nexpect s2 is leader"))
    page.set_viewport_size({"width": 1280, "height": 800})
    page.reload()

    for part in (page.locator("h2"), page.locator(".commands tbody tr").last, page.locator(".cluster tbody tr").first):
        assert part.evaluate(IS_SEEN), part
    assert accessibility_faults(page, "scrollable-region-focusable") == []


def test_a_failed_check_shows_its_line(show: Show) -> None:
    page = show(run("crash s1\nexpect one leader"))

    assert "expect one leader" in page.locator("header").inner_text()


def test_a_hang_shows_where_the_faults_end_and_leads_to_the_lost_message(show: Show) -> None:
    session = ScenarioSession.of_system("examples.primary_backup:hang")
    for line in ("client c1 put x 1 to a", "client c2 get x via b", "recovers losing messages"):
        session.execute(line)
    page = show(session.result().trace)
    page.keyboard.press("Home")

    for step in (2, 3):
        page.keyboard.press("n")
        assert selected(page) == step
    assert "step 3, at the dashed line: no faults from here on" in page.locator("header").inner_text()
    row, divider = page.locator("#step-3").bounding_box(), page.locator(".faults-end").bounding_box()
    assert divider["y"] == row["y"] + row["height"]


def test_an_earlier_step_shows_only_the_commands_up_to_it(show: Show) -> None:
    trace = overbooked()
    page = show(trace)

    page.locator(".commands a").first.click()

    page.locator(f"#step-{trace.applied[0][0]}[aria-selected=true]").wait_for()
    assert page.locator(".commands tbody th").all_inner_texts() == ["book <b>ann</b>"]


@pytest.mark.parametrize("make", [departing, overbooked, SAMPLES["two_phase_commit"]])
def test_it_looks_right(show: Show, make: Callable[[], Trace]) -> None:
    """At each width, no text overlaps or is cut. axe-core finds nothing, neither in what is folded at first."""
    page = show(make())

    for width in WIDTHS:
        page.set_viewport_size({"width": width, "height": 900})
        page.evaluate(DRAWN)
        assert overlapping_texts(page) == [], width
        assert cut_texts(page) == [], width
    page.locator("summary").evaluate_all("(all) => all.forEach((one) => one.click())")
    assert accessibility_faults(page) == []
    page.emulate_media(color_scheme="dark")
    assert accessibility_faults(page, "color-contrast") == []


def test_a_row_shows_what_its_step_changed(show: Show) -> None:
    report = check(mutexes, properties=[one_holder], bounds=Bounds({"want": 2}))

    page = show(report.violations[0].trace)

    assert "holding: False → True" in page.locator(".row.broken .changes").inner_text()
    assert page.locator("#step-1 .changes").inner_text().startswith("clock: 0 → 1 · asked_at: None → 1")


def test_a_long_run_folds_to_a_screenful_and_every_step_can_be_reached(show: Show) -> None:
    page = show(long_run(3_617))
    rows = page.locator("[role=option]")
    assert page.locator(".list").bounding_box()["height"] < 800
    folded = [int(text.split()[0].replace(",", "")) for text in page.locator(".fold b").all_inner_texts()]
    assert sum(folded) + rows.count() - len(folded) == 3_618

    page.locator(".fold").first.click()
    assert page.locator(".fold b").all_inner_texts()[0] != f"{folded[0]:,} steps:"
    page.evaluate("location.hash = 'step=1234'")
    page.locator("#step-1234[aria-selected=true]").wait_for()
    page.keyboard.press("j")
    assert selected(page) == 1235

    page.get_by_role("button", name="show all 3,617").click()
    assert (page.locator(".fold").count(), selected(page)) == (0, 1235)


def test_only_texts_that_are_seen_overlap(page: Page) -> None:
    """A folded text has a place too: that of the text below it."""
    page.goto("about:blank")  # without the policy of the page before
    page.set_content(f"<details><summary>more</summary><b>{'folded ' * 9}</b></details><b>below</b>")
    folded = overlapping_texts(page)
    page.set_content(f"<p style='margin-bottom: -24px'>{'long ' * 9}</p><p>below</p>")

    assert (folded, len(overlapping_texts(page))) == ([], 1)


def test_a_long_run_is_small_and_a_key_redraws_little(page: Page, show: Show, tmp_path: Path) -> None:
    """The page's work for 5,000 steps is counted in elements, since times depend on the machine."""
    show(long_run(5_000))
    page.evaluate("""() => {
        window.changes = 0;
        const count = (records) => records.forEach((one) => { window.changes += Math.max(1, one.addedNodes.length); });
        new MutationObserver(count).observe(document, { subtree: true, childList: true, attributes: true });
    }""")

    for key in "kjkjkjkjkj":
        page.keyboard.press(key)
    page.wait_for_function("window.changes > 0")

    assert (tmp_path / "trace.html").stat().st_size < 2_000_000
    assert page.locator("*").count() < 2_000
    assert page.evaluate("window.changes") / 10 < 500


def test_without_javascript_the_run_is_there_as_text(browser: Browser, tmp_path: Path) -> None:
    context = browser.new_context(java_script_enabled=False)
    page = context.new_page()
    (tmp_path / "trace.html").write_text(render_html(departing()), encoding="utf-8")

    page.goto((tmp_path / "trace.html").as_uri())

    assert "differs from standard Raft" in page.locator("#first-look").inner_text()
    assert "deliver RequestVote s1 -> s2 term=1" in page.locator("pre").inner_text()
    context.close()


def test_a_step_shows_its_output_and_the_traceback_as_text(show: Show) -> None:
    found = check(mutexes, properties=[one_holder], bounds=Bounds({"want": 2})).violations[0].trace
    reason = with_details("it raised", ["traceback:", "  own.py:3 in <lambda>"])
    steps = (*found.steps[:-1], evolve(found.steps[-1], printed=("<b>one</b>", "two")))

    page = show(evolve(found, steps=steps, violation=Violation("no_handler_error", reason, len(steps))))

    assert page.locator("pre.lines").all_inner_texts() == ["traceback:\n  own.py:3 in <lambda>", "<b>one</b>\ntwo"]
