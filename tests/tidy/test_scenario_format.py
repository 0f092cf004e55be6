"""Every scenario that a user may copy has the newest format. An older one would give its words other meanings."""

import re

from scenarios.language.formats import NEWEST_FORMAT

from .repository import shown, text_files

# The rest of the library keeps its format, because the baselines of users depend on its steps.
NOT_SHOWN = re.compile(r"tests/|benchmarks/|scenarios/templates/|scenarios/library/(?!recipes/)")
NEW_PROJECT = re.compile(r'\$ raftframe init|(?m:^edition = ")')  # From there on, an edition selects the format.
HEADER = re.compile(r"(?m)^ *scenario: .*\n(?: *[\w-]+: .*\n)*")


def older_scenarios(text):
    before, *in_project = NEW_PROJECT.split(text, maxsplit=1)
    headers = HEADER.findall(before) + [one for one in HEADER.findall("".join(in_project)) if "format:" in one]
    return [one.splitlines()[0] for one in headers if not re.search(rf"(?m)^ *format: {NEWEST_FORMAT}$", one)]


def test_shown_scenarios_have_the_newest_format():
    """This covers the manual, which `raftframe help` prints, and docstrings, recipes and examples."""
    texts = {shown(path): text for path, text in text_files() if not NOT_SHOWN.match(shown(path))}

    older = [f"{name}: {title}" for name, text in texts.items() for title in older_scenarios(text)]

    assert HEADER.search(texts["README.md"])
    assert not older, "\n".join(older)


def test_a_missing_or_older_format_is_found():
    text = f"scenario: a\n\nscenario: b\nformat: 2\n\nscenario: c\nservers: 3\nformat: {NEWEST_FORMAT}\n"

    assert older_scenarios(text) == ["scenario: a", "scenario: b"]
