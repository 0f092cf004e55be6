"""Answers the questions of the explorer's page. Requests and answers are plain values for JSON."""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from attrs import asdict, define, field

from checker.errors import USER_ERRORS, UsageError
from checker.traces.files import write_new_file
from scenarios.explorer.position import ActorView, Json, SearchRequest, SearchSummary
from scenarios.explorer.saving import SavedFile, file_for, new_file
from scenarios.explorer.scenario_position import ScenarioPosition
from scenarios.explorer.tree import RunLine, RunTree
from scenarios.session import ScenarioSession

if TYPE_CHECKING:
    from checker.engine.watchdog import SearchProgress


STARTING: Final = "starting ... The first search on a machine compiles code, for up to a minute."
SEARCH_TIME_S: Final = 30  # as in `raftframe check`


@define
class RunningSearch:
    """A search on a thread of its own. `found` or `problem` is its end.

    No other thread may run the system meanwhile, so a page that opens gets the earlier answer `page`.
    """

    start: ScenarioPosition
    request: SearchRequest
    page: Json
    progress: str = STARTING
    is_stopped: bool = False
    found: SearchSummary | None = None
    problem: str = ""
    thread: threading.Thread | None = None

    def run(self) -> None:
        """Search, and keep the result."""
        try:
            self.found = self.start.search(self.request, self._report, lambda: self.is_stopped)
        except USER_ERRORS as error:  # of the user's code too: the page must hear of it
            self.problem = str(error) or type(error).__name__

    def _report(self, progress: SearchProgress) -> None:
        done = f"{progress.states:,} " + (
            "events" if self.request.bounds is None else f"states, depth {progress.depth}"
        )
        self.progress = f"{done}, {progress.seconds:.0f} s"


@define
class Explorer:
    """Answers the page. `folder` is where it saves files, and `selected` is the line that the page shows."""

    tree: RunTree
    folder: Path
    selected: int = 0
    note: str = ""  # about the file that was opened
    without: tuple[str, ...] = ()  # budgets that the user has ruled out
    _search: RunningSearch | None = field(default=None, init=False)
    _result: SearchSummary | None = field(default=None, init=False)  # of the last search, which several tabs may follow

    @classmethod
    def of_start(cls, session: ScenarioSession, title: str) -> Explorer:
        """Return an explorer of a *session* that has no file. It saves runs in the current folder."""
        start = ScenarioPosition(session, title)
        return cls(RunTree.of(start), Path.cwd(), without=start.ruled_out(()))

    @classmethod
    def of_file(cls, session: ScenarioSession, at_line: int | None, without: Collection[str] = ()) -> Explorer:
        """Return an explorer of the file that *session* has opened. It begins after *at_line*.

        *without* has the faults that the search which saved the file has left out.
        """
        start = ScenarioPosition(session, session.run.instance.header.title)
        tree = RunTree.of(start)
        note = tree.run_file(start)
        return cls(tree, Path(session.path).parent, tree.place_of(at_line), note, start.ruled_out(without))

    def answer(self, request: Mapping[str, Any]) -> Json:
        """Answer one request of the page. Raise UsageError if it cannot be carried out."""
        ask = _QUESTIONS.get(str(request.get("ask")))
        if ask is None:
            raise UsageError(f"unknown request {request.get('ask')!r}")
        if self._search is not None and ask not in _DURING_A_SEARCH:
            raise UsageError("a search is running: stop it first")
        return ask(self, request)

    def open(self, request: Mapping[str, Any]) -> Json:
        """Return everything that the page needs at first. During a search, that includes its `progress`."""
        if self._search is not None:
            return {**self._search.page, "progress": self._search.progress}
        start = self.tree.position(0)
        about = {
            "title": start.title,
            "budgets": {**start.budgets, **dict.fromkeys(self.without, 0)},
            "without": list(self.without),
            "takes_commands": start.takes_commands,
            "example": start.example,
            "time_s": SEARCH_TIME_S,
        }
        return {**self.select({"node": self.selected, **request}), **about, "note": self.note}

    def select(self, request: Mapping[str, Any]) -> Json:
        """Return the view after the line `node`."""
        return self._view(self._node(request), request)

    def execute(self, request: Mapping[str, Any]) -> Json:
        """Carry out `line` after the line `node`."""
        return self._view(self.tree.execute(self._node(request).number, str(request["line"])), request)

    def _node(self, request: Mapping[str, Any]) -> RunLine:
        if not isinstance(number := request["node"], int) or not 0 <= number < len(self.tree.nodes):
            raise UsageError(f"there is no line {number!r}")
        return self.tree.nodes[number]

    def _view(self, node: RunLine, request: Mapping[str, Any]) -> Json:
        """Select *node*. Return the state after it, and the nodes that the page does not know yet."""
        position = self.tree.position(node.number)
        parent = () if node.parent is None else self.tree.position(node.parent).actors(with_choices=False)
        before = {actor.name: actor for actor in parent}
        actors = [_actor_as_json(actor, before.get(actor.name)) for actor in position.actors()]
        self.selected = node.number
        return {
            "selected": node.number,
            "nodes": [_node_as_json(each) for each in self.tree.nodes[int(request.get("known", 0)) :]],
            "actors": actors,
            "broken": [asdict(each) for each in position.broken()],
            "clients": list(position.clients()),
            "file": self._free_name(),
        }

    def _free_name(self) -> str:
        names = (f"explored{number}.scenario" for number in ("", *range(2, 1000)))
        return next((name for name in names if not (self.folder / name).exists()), "explored.scenario")

    # Searching

    def start_search(self, request: Mapping[str, Any]) -> Json:
        """Begin a search after the line `node`. Without `bounds`, it is a random simulation."""
        bounds = request.get("bounds")
        wanted = SearchRequest(
            None if bounds is None else {str(name): int(amount) for name, amount in bounds.items()},
            str(request.get("goal", "")).strip(),
            tuple(filter(None, (command.strip() for command in str(request.get("commands", "")).split(",")))),
            int(request.get("time_s", SEARCH_TIME_S)),
            self.without,
        )
        page = self.open({"node": request["node"]})
        self._search = search = RunningSearch(self.tree.position(self.selected), wanted, page)
        search.thread = threading.Thread(target=search.run, name="search", daemon=True)
        search.thread.start()
        return {"progress": search.progress}

    def follow_search(self, request: Mapping[str, Any]) -> Json:
        """Return the progress of the search. At its end, return the view after the lines that it has found."""
        if (search := self._search) is not None:
            assert search.thread is not None
            search.thread.join(timeout=0.2)
            if search.thread.is_alive():
                return {"progress": search.progress}
            self._search, self._result = None, None
            if search.found is None:
                raise UsageError(search.problem)
            self.selected = self.tree.follow(self.selected, search.found.lines).number
            self._result = search.found
        if self._result is None:
            raise UsageError("no search is running")
        view = self._view(self.tree.nodes[self.selected], request)
        return {"result": self._result.sentence, "is_found": self._result.is_found, **view}

    def stop_search(self, _request: Mapping[str, Any]) -> Json:
        """End the search soon."""
        if self._search is not None:
            self._search.is_stopped = True
        return {}

    # Saving

    def preview(self, request: Mapping[str, Any]) -> Json:
        """Return the file that `save` would write, and how a run of it ends."""
        _, saved = self._file_to_save(request)
        return {"text": saved.text, "outcome": saved.outcome}

    def save(self, request: Mapping[str, Any]) -> Json:
        """Write the run as a new file."""
        path, saved = self._file_to_save(request)
        try:
            write_new_file(path, saved.text.encode(errors="backslashreplace"))
        except OSError as error:
            raise UsageError(f"{path.name} cannot be written: {error.strerror}") from error
        return {"path": str(path), "outcome": saved.outcome, "command": saved.command}

    def _file_to_save(self, request: Mapping[str, Any]) -> tuple[Path, SavedFile]:
        path, node = new_file(self.folder, str(request["name"])), self._node(request)
        position = self.tree.position(node.number)
        is_whole_file = node.origin == "file" and position.session.next_statement is None
        title = str(request["title"]).strip() or position.title
        return path, file_for(position.session, title, path, is_whole_file=is_whole_file)


_Question = Callable[[Explorer, Mapping[str, Any]], Json]
_QUESTIONS: Final[Mapping[str, _Question]] = {
    "open": Explorer.open,
    "select": Explorer.select,
    "execute": Explorer.execute,
    "search": Explorer.start_search,
    "progress": Explorer.follow_search,
    "stop": Explorer.stop_search,
    "preview": Explorer.preview,
    "save": Explorer.save,
}
_DURING_A_SEARCH: Final = (Explorer.open, Explorer.follow_search, Explorer.stop_search)


def _node_as_json(node: RunLine) -> Json:
    shown = asdict(node, filter=lambda attribute, _value: attribute.name != "position")
    return {**shown, "broken": list(shown["broken"])}


def _actor_as_json(actor: ActorView, before: ActorView | None) -> Json:
    found = asdict(actor)
    if before is not None:
        found["changed"] = [name for name, text in actor.fields.items() if before.fields.get(name) != text]
        found["previousOwn"] = dict(before.own)
        found["previousLog"] = None if before.log is None else asdict(before.log)
    return found
