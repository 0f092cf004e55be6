"""Says in which parts two results of one step differ. Whole states would fill pages."""

from __future__ import annotations

from typing import Any, Final

from checker.model.abilities import abilities_of
from checker.model.describing.description import Description, describe, differences, shorten
from checker.model.system import State, Step, System, as_steps

MAX_DIFFERENCES: Final = 3
MAX_TEXT: Final = 200  # characters of a result without parts, such as an error


def describe_result(system: System, result: object) -> Description:
    """Return the description of what `System.step` returned, or of a sentence about its exception."""
    if isinstance(result, str):
        return Description(result)
    if not isinstance(result, Step | tuple):
        return Description("it is impossible")
    steps = [_describe_step(system, step) for step in as_steps(result)]
    if len(steps) == 1:
        return steps[0]
    return Description("it succeeds", {f"choice {one.parts['.choice'].text}": one for one in steps})


def _describe_step(system: System, step: Step) -> Description:
    return Description("it succeeds", {**describe(step).parts, ".state": describe_fields(system, step.state)})


def describe_fields(system: System, state: State) -> Description:
    """Return the description of all fields of *state*, even if its class describes itself in another way."""

    def opened(thing: Any) -> Description:
        return describe(thing, opened=True, ignore=abilities_of(system).ignored)

    if (read := abilities_of(system).read) is None:
        return opened(state)
    # A trace describes each state after its step and before the next one, when the object has moved on.
    description: Description = (abilities_of(system).read_description or read)(state, opened)
    return description


def explain_differences(one: Description, other: Description, pattern: str) -> str:
    """Return what differs, each time in the form of *pattern*: `{} here and {} there`."""
    if one.text != other.text and not (one.parts and other.parts):
        return pattern.format(shorten(one.text, MAX_TEXT), shorten(other.text, MAX_TEXT))
    found = [f"{path} = {pattern.format(old, new)}" for path, old, new in differences(one, other)]
    if not found:
        return "both look the same"
    more = len(found) - MAX_DIFFERENCES
    return "; ".join(found[:MAX_DIFFERENCES]) + (f"; and {more} more" if more > 0 else "")
