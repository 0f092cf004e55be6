"""Writes the generated parts of the manual: `python -m tests.tidy.reference`.

A part stands between `<!-- begin: NAME -->` and `<!-- end: NAME -->`. `test_reference.py` fails if it is stale.
"""

import tomllib
from functools import partial

from . import reference_api as api
from . import reference_cli as cli
from . import reference_tables as tables
from .repository import ROOT

JSON_OBJECTS = tomllib.loads((ROOT / "tests/tidy/reference_json.toml").read_text(encoding="utf-8"))
PARTS = {
    "docs/project/upgrading.md": {"formats": tables.formats},
    "docs/reference/adapter.md": {
        "deviations": tables.deviations,
        "rules": tables.rules,
        "suite results": tables.suite_results,
    },
    "docs/reference/api.md": {"api": api.packages},
    "docs/reference/cli.md": {"commands": cli.commands, "pytest": cli.pytest_options},
    "docs/reference/faults.md": {"faults": tables.faults, "demands": tables.demands},
    "docs/reference/json.md": {name: partial(tables.json_keys, keys) for name, keys in JSON_OBJECTS.items()},
    "docs/reference/raft.md": {"transitions": tables.transitions},
    "docs/reference/scenarios.md": {
        "conditions": partial(tables.topic, "conditions"),
        "patterns": partial(tables.topic, "patterns"),
        "verbs": tables.verbs,
        "headers": tables.headers,
        "lists": tables.lists,
    },
    "docs/reference/search.md": {"measurements": tables.measurements},
}


def generated(page):
    """Return the text of *page* with its parts written anew."""
    text = (ROOT / page).read_text(encoding="utf-8")
    for name, lines in PARTS[page].items():
        begin, end = f"<!-- begin: {name} -->\n", f"<!-- end: {name} -->"
        before, found, rest = text.partition(begin)
        _old, closed, after = rest.partition(end)
        assert found and closed, f"{page} lacks the part {name}"
        text = before + begin + "\n" + "\n".join(lines()) + "\n" + end + after
    return text


if __name__ == "__main__":
    for page in PARTS:
        (ROOT / page).write_text(generated(page), encoding="utf-8")
