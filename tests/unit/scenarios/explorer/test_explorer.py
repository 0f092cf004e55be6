"""The explorer's server answers its own page, and refuses other requests."""

from __future__ import annotations

import http.client
import json
import random
import socket
import struct
import threading
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from checker.errors import UsageError
from scenarios.explorer.explorer import Explorer
from scenarios.explorer.scenario_position import ScenarioPosition
from scenarios.explorer.server import TOKEN_HEADER, ExplorerServer
from scenarios.explorer.tree import RunTree
from scenarios.session import ScenarioSession

from .asking import execute, search

LOCK = Path(__file__).parents[4] / "examples" / "lock_server.py"


def explore(folder: Path, state_map: str | None = None) -> Explorer:
    """Return an explorer of three new servers, which saves in *folder*."""
    return Explorer(RunTree.of(ScenarioPosition(ScenarioSession.begin(state_map=state_map), "new")), folder)


def explore_lock(folder: Path, system: str = "trusting_lock_server", invariant: str = "") -> Explorer:
    """Return an explorer of the lock server."""
    session = ScenarioSession.of_system(f"{LOCK}:{system}", invariants=[invariant or f"{LOCK}:mutual_exclusion"])
    return Explorer(RunTree.of(ScenarioPosition(session, "lock")), folder)


def test_each_server_shows_what_can_happen_to_it(tmp_path: Path) -> None:
    view = execute(explore(tmp_path), "timeout s1")

    s1, s2, _ = view["actors"]
    assert s1["changed"] == ["role", "term", "voted_for"]
    assert [step["label"] for step in s2["steps"]] == ["timeout", "crash", "isolate"]
    (message,) = s2["messages"]
    assert (message["source"], message["type"], message["status"]) == ("s1", "RequestVote", "in the outbox")
    assert message["deliveries"][0]["effect"] == "term 0 → 1, votes for s1, sends 1 RequestVoteResponse"
    assert [fault["line"] for fault in message["faults"]] == [
        "drop RequestVote s1 -> s2 term=1",
        "duplicate RequestVote s1 -> s2 term=1",
    ]


def test_another_line_after_the_same_one_is_a_branch(tmp_path: Path) -> None:
    explorer = explore(tmp_path)
    execute(explorer, "timeout s1", "crash s2")

    execute(explorer, "timeout s2", node=1)
    again = execute(explorer, "timeout s1")

    assert [(node.parent, node.text) for node in explorer.tree.nodes[1:]] == [
        (0, "timeout s1"),
        (1, "crash s2"),
        (1, "timeout s2"),
    ]
    assert again["selected"] == 1


def test_a_file_is_run_up_to_the_line_that_fails(tmp_path: Path) -> None:
    file = tmp_path / "a.scenario"
    file.write_text("scenario: a\nservers: 3\n\ntimeout s1\nexpect s1 is leader\nstart s2\nsettle\n")
    start = ScenarioPosition(ScenarioSession.open(file), "a")
    tree = RunTree.of(start)

    note = tree.run_file(start)

    assert note == "line 6 cannot run: s2 is running"
    assert [(node.line, node.text, [each.name for each in node.broken]) for node in tree.nodes[1:]] == [
        (4, "timeout s1", []),
        (5, "expect s1 is leader", ["expect"]),
    ]
    assert (tree.place_of(None), tree.place_of(4), tree.place_of(99)) == (2, 1, 2)


def test_a_position_that_is_not_kept_is_computed_again(tmp_path: Path) -> None:
    file, terms = tmp_path / "long.scenario", "".join(f"set s1.term = {number}\n" for number in range(1, 251))
    file.write_text(f"scenario: long\nservers: 3\n\n{terms}start s1\n")
    start = ScenarioPosition(ScenarioSession.open(file), "long")
    tree = RunTree.of(start)

    note = tree.run_file(start)

    assert note == "line 254 cannot run: s1 is running"
    assert sum(node.position is not None for node in tree.nodes) < 110
    for number in (1, 100, 101, 250):
        view = tree.position(number).actors()[0]
        assert view.fields["term"] == str(number)


def random_clicks(explorer: Explorer, seed: int, count: int) -> Iterator[tuple[dict[str, Any], dict[str, Any]]]:
    """Carry out random choices, each after the one before. Yield each choice with the answer."""
    choose, view = random.Random(seed), explorer.answer({"ask": "open"})
    for _ in range(count):
        choices = [choice for actor in view["actors"] for choice in actor["steps"]]
        for message in (message for actor in view["actors"] for message in actor["messages"]):
            choices += [*message["deliveries"], *message["faults"]]
        if not choices:
            return  # every message was lost
        choice, known = choose.choice(choices), len(view["broken"])
        view = execute(explorer, choice["line"], node=view["selected"])
        yield choice, {**view, "new": view["broken"][known:]}


@pytest.mark.parametrize("seed", range(10))
@pytest.mark.parametrize("state_map", ["votes_for_everybody", "keeps_conflicting_entries"])
def test_a_violation_is_foretold(tmp_path: Path, state_map: str, seed: int) -> None:
    """A choice is marked if and only if it violates a property."""
    for choice, answer in random_clicks(explore(tmp_path, state_map=state_map), seed, 30):
        assert choice["is_violation"] == bool(answer["new"]), choice


def test_each_event_of_a_system_can_happen(tmp_path: Path) -> None:
    clicks = [click for seed in range(8) for click in random_clicks(explore_lock(tmp_path), seed, 50)]

    assert len(clicks) > 100


def test_a_search_appends_the_lines_that_it_found(tmp_path: Path) -> None:
    explorer = explore(tmp_path, state_map="forgets_vote_on_restart")

    answer = search(explorer, bounds={"timeouts": 2, "crashes": 1, "restarts": 1})

    assert answer["result"].endswith("lines from here: one_vote_per_term is violated")
    last = explorer.tree.nodes[answer["selected"]]
    assert [each.name for each in last.broken] == ["one_vote_per_term"]


def test_a_search_can_be_stopped_and_nothing_else_asked(tmp_path: Path) -> None:
    explorer = explore(tmp_path)
    begun = explorer.answer({"ask": "search", "node": 0, "bounds": {"timeouts": 4, "heartbeats": 4, "drops": 4}})

    assert "compiles code" in begun["progress"]
    with pytest.raises(UsageError, match="a search is running"):
        execute(explorer, "timeout s1")
    explorer.answer({"ask": "stop"})
    answer = explorer.answer({"ask": "progress"})
    while "result" not in answer:
        answer = explorer.answer({"ask": "progress"})

    assert answer["result"].startswith("nothing found so far: the search was stopped")


def test_the_page_opens_during_a_search(tmp_path: Path) -> None:
    explorer = explore(tmp_path)
    execute(explorer, "timeout s1")
    explorer.answer({"ask": "search", "node": 1, "bounds": {"timeouts": 4, "heartbeats": 4, "drops": 4}})

    try:
        page = explorer.answer({"ask": "open"})
    finally:
        explorer.answer({"ask": "stop"})
        while "result" not in explorer.answer({"ask": "progress"}):
            pass

    assert (page["selected"], len(page["nodes"]), "progress" in page) == (1, 2, True)
    assert "stopped" in explorer.answer({"ask": "progress"})["result"], "a second tab gets the result too"
    assert "progress" not in explorer.answer({"ask": "open"})


def test_a_run_is_saved_as_a_new_file_only(tmp_path: Path) -> None:
    explorer = explore(tmp_path)
    node = execute(explorer, "timeout s1", "expect s1 is candidate")["selected"]
    request = {"node": node, "title": "a candidate", "name": "found.scenario"}

    preview = explorer.answer({"ask": "preview", **request})
    assert list(tmp_path.iterdir()) == []
    saved = explorer.answer({"ask": "save", **request})

    assert preview["outcome"] == saved["outcome"] == "pass"
    assert (tmp_path / "found.scenario").read_text() == preview["text"]
    assert preview["text"].startswith("scenario: a candidate\n")
    with pytest.raises(UsageError, match="exists"):
        explorer.answer({"ask": "save", **request})


def test_any_title_fits(tmp_path: Path) -> None:
    explorer = explore(tmp_path)
    execute(explorer, "settle")
    request = {"ask": "preview", "node": 1, "title": 'costs "$5"\nservers: 9', "name": "a.scenario"}

    preview = explorer.answer(request)

    assert preview["text"].splitlines()[:2] == ["scenario: costs '5' servers: 9", "format: 3"]


@pytest.mark.parametrize("name", ["../a.scenario", "/a.scenario", ".a.scenario", "a.txt", "a\n.scenario", ""])
def test_only_the_name_of_a_file_comes_from_the_page(tmp_path: Path, name: str) -> None:
    with pytest.raises(UsageError):
        explore(tmp_path).answer({"ask": "save", "node": 0, "title": "a", "name": name})


# --- systems that are not Raft ---------------------------------------------------------------------------------------


def test_a_system_shows_its_fields_and_events(tmp_path: Path) -> None:
    view = execute(explore_lock(tmp_path), "want ann")

    server, ann, _ = view["actors"]
    assert ann["fields"] == {"state": "waiting 1"}
    assert ann["log"] is None
    assert [message["deliveries"][0]["line"] for message in server["messages"]] == ["deliver Acquire ann -> server 1"]


def test_an_event_that_would_violate_a_property_says_so(tmp_path: Path) -> None:
    explorer = explore_lock(tmp_path)
    answer = search(explorer, bounds={"wishes": 3, "releases": 2, "duplicates": 1})
    last = explorer.tree.nodes[answer["selected"]]

    before = explorer.answer({"ask": "select", "node": last.parent})

    choices = [each for actor in before["actors"] for message in actor["messages"] for each in message["deliveries"]]
    violating = {choice["line"]: choice["effect"] for choice in choices if choice["is_violation"]}
    assert violating.keys() == {last.text}
    assert violating[last.text].startswith("violates mutual_exclusion, ")


def test_a_reason_leaves_out_the_states_that_the_page_shows(tmp_path: Path) -> None:
    file = tmp_path / "waiting.py"
    file.write_text("def nobody_waits(states):\n    return 'waiting' not in str(states['ann']).lower()\n")

    view = execute(explore_lock(tmp_path, invariant=f"{file}:nobody_waits"), "want ann")

    assert view["broken"] == [{"name": "nobody_waits", "reason": "it returned False"}]


def test_a_search_of_a_system_ends_in_a_file(tmp_path: Path) -> None:
    explorer = explore_lock(tmp_path)

    answer = search(explorer, bounds={"wishes": 3, "releases": 2, "duplicates": 1})

    assert [each["name"] for each in answer["broken"]] == ["mutual_exclusion"]
    for name in ("trace.json", "test_trace.py", "found.scenario"):
        saved = explorer.answer({"ask": "save", "node": answer["selected"], "title": "two holders", "name": name})
        assert saved["outcome"].startswith("fail: ") and "mutual_exclusion" in saved["outcome"]


def test_an_empty_run_is_not_saved(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="nothing has happened yet"):
        explore_lock(tmp_path, "lock_server").answer({"ask": "save", "node": 0, "title": "", "name": "test_a.py"})


def test_an_impossible_event_is_refused(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="`done` is impossible at ann now"):
        execute(explore_lock(tmp_path), "done ann")


# --- the server ------------------------------------------------------------------------------------------------------


@pytest.fixture
def server(tmp_path: Path) -> Iterator[ExplorerServer]:
    """A running server."""
    with ExplorerServer(explore(tmp_path)) as running:
        thread = threading.Thread(target=partial(running.serve_forever, poll_interval=0.01))
        thread.start()
        yield running
        running.shutdown()
        thread.join()


def ask(server: ExplorerServer, question: object, **headers: str) -> tuple[int, Any]:
    """Return the status and the answer. *headers* replace the right ones (`Origin`, `Host`, `Token`)."""
    connection = http.client.HTTPConnection("127.0.0.1", server.server_port, timeout=10)
    token = headers.pop("Token", server.token)
    connection.request("POST", "/", json.dumps(question), {TOKEN_HEADER: token, **headers})
    response = connection.getresponse()
    text = response.read()
    connection.close()
    return response.status, json.loads(text) if text else None


def test_a_question_is_answered(server: ExplorerServer) -> None:
    status, answer = ask(server, {"ask": "open"}, Origin=server.origin)

    assert (status, answer["title"]) == (200, "new")


def test_a_wrong_line_gets_the_message_of_the_language(server: ExplorerServer) -> None:
    answer = ask(server, {"ask": "execute", "node": 0, "line": "crsh s1"})

    assert answer == (200, {"error": "unknown verb `crsh`; did you mean `crash`?"})


@pytest.mark.parametrize(
    "headers", [{"Token": "guessed"}, {"Origin": "http://example.org"}, {"Origin": "null"}, {"Host": "example.org"}]
)
def test_other_pages_are_refused(server: ExplorerServer, headers: dict[str, str]) -> None:
    assert ask(server, {"ask": "open"}, **headers) == (403, None)


@pytest.mark.parametrize(
    "question", [[], {"ask": "select"}, {"ask": "select", "node": 7}, {"ask": "open", "known": "x"}]
)
def test_nonsense_is_no_crash(server: ExplorerServer, question: object) -> None:
    _, answer = ask(server, question)

    assert answer["error"]


def test_only_fixed_files_are_sent(server: ExplorerServer) -> None:
    connection = http.client.HTTPConnection("127.0.0.1", server.server_port, timeout=10)
    statuses = {}
    for path in ("/", "/cluster.js", "/../server.py", "/%2e%2e/server.py"):
        connection.request("GET", path)
        response = connection.getresponse()
        response.read()
        statuses[path] = response.status
    connection.close()

    assert list(statuses.values()) == [200, 200, 404, 404]
    assert "default-src 'none'" in response.headers["Content-Security-Policy"]


def test_a_page_that_resets_its_connection_is_no_error(tmp_path: Path) -> None:
    with ExplorerServer(explore(tmp_path)) as server:
        with socket.create_connection(("127.0.0.1", server.server_port)) as page:
            page.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            connection, address = server.get_request()

        with connection:
            server.finish_request(connection, address)

            assert connection.recv(1) == b""  # the handler has taken the error
