"""Sends the requests of the page to an explorer."""

from typing import Any

from scenarios.explorer.explorer import Explorer


def execute(explorer: Explorer, *lines: str, node: int = 0) -> dict[str, Any]:
    """Execute *lines* after *node*. Return the answer to the last one."""
    for line in lines:
        answer = explorer.answer({"ask": "execute", "node": node, "line": line})
        node = answer["selected"]
    return answer


def search(explorer: Explorer, **request: Any) -> dict[str, Any]:
    """Search, and return the answer at the end."""
    answer = explorer.answer({"ask": "search", "node": 0, **request})
    while "result" not in answer:
        answer = explorer.answer({"ask": "progress"})
    return answer
