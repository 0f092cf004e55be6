"""Answers the questions of the explorer's page. Requests and answers are plain values for JSON."""

from __future__ import annotations

import threading
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from attrs import asdict, define, field

from checker.errors import USER_ERRORS, UsageError
from checker.traces.files import write_new_file
from scenarios.explorer.position import ActorView, Json, SavedFile, SearchRequest, SearchSummary
from scenarios.explorer.scenario_position import ScenarioPosition
from scenarios.explorer.tree import RunLine, RunTree
from scenarios.session import ScenarioSession

if TYPE_CHECKING:
    from checker.engine.watchdog import SearchProgress


STARTING: Final = "starting ... The first search on a machine compiles code, for up to a minute."


@define
class RunningSearch:
    """A search on a thread of its own. `found` or `problem` is its end."""

    number: int  # of the line after which it begins
    start: ScenarioPosition
    request: SearchRequest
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
        self.progress = f"{progress.states:,} states, depth {progress.depth}, {progress.seconds:.0f} s"


@define
class Explorer:
    """Answers the page. `folder` is where it saves files."""

    tree: RunTree
    folder: Path
    selected: int = 0
    note: str = ""  # about the file that was opened
    _search: RunningSearch | None = field(default=None, init=False)

    @classmethod
    def of_start(cls, session: ScenarioSession, title: str) -> Explorer:
        """Return an explorer of a *session* that has no file. It saves runs in the current folder."""
        return cls(RunTree.of(ScenarioPosition(session, title)), Path.cwd())

    @classmethod
    def of_file(cls, session: ScenarioSession, at_line: int | None) -> Explorer:
        """Return an explorer of the file that *session* has opened. It begins after *at_line*."""
        start = ScenarioPosition(session, session.run.instance.header.title)
        tree = RunTree.of(start)
        note = tree.run_file(start)
        return cls(tree, Path(session.path).parent, tree.place_of(at_line), note)

    def answer(self, request: Mapping[str, Any]) -> Json:
        """Answer one request of the page. Raise UsageError if it cannot be carried out."""
        ask = _QUESTIONS.get(str(request.get("ask")))
        if ask is None:
            raise UsageError(f"unknown request {request.get('ask')!r}")
        if self._search is not None and ask not in _DURING_A_SEARCH:
            raise UsageError("a search is running: stop it first")
        return ask(self, request)

    def open(self, request: Mapping[str, Any]) -> Json:
        """Return everything that the page needs at first."""
        start = self.tree.position(0)
        about = {
            "title": start.title,
            "budgets": dict(start.budgets),
            "takes_commands": start.takes_commands,
            "example": start.example,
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
        """Return the state after *node*, and the nodes that the page does not know yet."""
        position = self.tree.position(node.number)
        parent = () if node.parent is None else self.tree.position(node.parent).actors()
        before = {actor.name: actor for actor in parent}
        return {
            "selected": node.number,
            "nodes": [_node_as_json(each) for each in self.tree.nodes[int(request.get("known", 0)) :]],
            "actors": [_actor_as_json(actor, before.get(actor.name)) for actor in position.actors()],
            "broken": [asdict(each) for each in position.broken()],
            "clients": list(position.clients()),
            "file": self._free_name(),
        }

    def _free_name(self) -> str:
        names = (f"explored{number}.scenario" for number in ("", *range(2, 1000)))
        return next((name for name in names if not (self.folder / name).exists()), "explored.scenario")

    # Searching

    def start_search(self, request: Mapping[str, Any]) -> Json:
        """Begin a search after the line `node`."""
        wanted = SearchRequest(
            {str(name): int(amount) for name, amount in request["bounds"].items()},
            str(request.get("goal", "")).strip(),
            tuple(filter(None, (command.strip() for command in str(request.get("commands", "")).split(",")))),
        )
        number = self._node(request).number
        self._search = search = RunningSearch(number, self.tree.position(number), wanted)
        search.thread = threading.Thread(target=search.run, name="search", daemon=True)
        search.thread.start()
        return {"progress": search.progress}

    def follow_search(self, request: Mapping[str, Any]) -> Json:
        """Return the progress of the search. At its end, return the view after the lines that it has found."""
        search = self._search
        if search is None:
            raise UsageError("no search is running")
        assert search.thread is not None
        search.thread.join(timeout=0.2)
        if search.thread.is_alive():
            return {"progress": search.progress}
        self._search = None
        if search.found is None:
            raise UsageError(search.problem)
        last = self.tree.follow(search.number, search.found.lines)
        after = f" after {search.progress}" if search.found.is_cut and search.progress != STARTING else ""
        return {"result": f"{search.found.sentence}{after}", **self._view(last, request)}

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
        return {"path": str(path), "outcome": saved.outcome}

    def _file_to_save(self, request: Mapping[str, Any]) -> tuple[Path, SavedFile]:
        path = self._new_file(str(request["name"]))
        return path, self.tree.position(self._node(request).number).save(str(request["title"]), path)

    def _new_file(self, name: str) -> Path:
        """Return the path of the new file *name*. Raise UsageError for anything but the plain name of a new file."""
        if name != Path(name).name or name.startswith(".") or not name.isprintable():
            raise UsageError(f"{name!r} is not the name of a file: leave out folders")
        if Path(name).suffix not in (".scenario", ".json", ".py"):
            raise UsageError(f"{name!r} must end in .scenario, .json or .py")
        path = self.folder / name
        if path.exists() or path.is_symlink():
            raise UsageError(f"{name} exists: choose another name")
        return path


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
_DURING_A_SEARCH: Final = (Explorer.follow_search, Explorer.stop_search)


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
