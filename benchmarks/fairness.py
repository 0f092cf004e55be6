"""Compares counts, verdicts and processor time with TLC on two models with fairness: `python -m benchmarks.fairness`.

Each property is checked with the model's strong fairness, and with weak fairness in its place. TLC's time includes the
start of Java; ours does not include the start of Python. The exit code is 1 if a count or a verdict differs.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Mapping
from itertools import product
from pathlib import Path

from attrs import frozen

from benchmarks import tlc
from benchmarks.spaces import ToolUnavailable
from checker import System, check
from checker.model.step_runner import StateConstraint
from checker.model.temporal import Strength, TemporalProperty
from examples import alternating_bit as bit
from examples.simple_allocator import SimpleAllocator, all_returned_again, clients_will_obtain, is_satisfied_again

STRENGTHS: tuple[Strength, ...] = ("strong", "weak")
LINE = "{:17} {:12} {:9} {:>22} {:>22}"


@frozen
class FairModel:
    """A model in both languages. `properties` go by their names in `tla/NAME.tla`."""

    name: str
    configuration: str  # for TLC
    system: System
    fairness: Mapping[str, Strength]
    properties: Mapping[str, TemporalProperty]
    constraint: StateConstraint | None = None
    extra_states: int = 0  # before the initial states of TLC


def allocator(clients: int, resources: int) -> FairModel:
    """Return the allocator with so many clients and resources."""
    system = SimpleAllocator(clients, frozenset(range(1, resources + 1)))
    return FairModel(
        "simple_allocator",
        f"CONSTANTS C = {clients} R = {resources}",
        system,
        system.fairness,
        {"Obtains": clients_will_obtain(0, 1), "Satisfied": is_satisfied_again(0), "AllReturned": all_returned_again},
    )


ALTERNATING_BIT = FairModel(
    "alternating_bit",
    "CONSTRAINT ShortChannels",
    bit.alternating_bit,
    bit.FAIRNESS,
    {"Arrives": bit.all_arrive[0], "BitsDiffer": bit.bits_differ_for_ever},
    bit.has_short_channels,
    extra_states=1,
)


def ask_raftframe(model: FairModel, name: str, strength: Strength) -> tuple[str, int, float]:
    """Return the verdict on the property *name*, the number of states, and the processor time."""
    fairness = {event: strength if given == "strong" else given for event, given in model.fairness.items()}
    begin_s = time.process_time()
    report = check(
        model.system, properties=[model.properties[name]], fairness=fairness, state_constraint=model.constraint
    )
    return report.verdict, report.states - model.extra_states, time.process_time() - begin_s


def ask_tlc(model: FairModel, name: str, strength: Strength, jar: Path) -> tuple[str, int, float]:
    """Return the same of TLC. Raise RuntimeError if it has no verdict on the whole space."""
    ended = tlc.run_model(model.name, f"SPECIFICATION {strength.title()} PROPERTY {name} {model.configuration}", jar)
    found, is_violated = tlc.FOUND.search(ended.output), "Temporal properties were violated" in ended.output
    if not found or (ended.exit_code and not is_violated):
        raise RuntimeError(f"TLC exited with {ended.exit_code}:\n{ended.output}")
    return "fail" if is_violated else "pass", int(found[2]), ended.processor_seconds


def main() -> None:
    """Print a line for each model, property and strength."""
    try:
        jar = tlc.find_jar()
    except ToolUnavailable as error:
        print(error)
        return
    ask_raftframe(ALTERNATING_BIT, "Arrives", "weak")  # loads the kernels
    print(LINE.format("model", "property", "fairness", "raftframe", "TLC"))
    for model in (ALTERNATING_BIT, allocator(3, 2), allocator(3, 3)):
        for name, strength in product(model.properties, STRENGTHS):
            own, other = ask_raftframe(model, name, strength), ask_tlc(model, name, strength, jar)
            texts = ("{} {:6,} {:6.2f} s".format(*answer) for answer in (own, other))
            print(LINE.format(model.name, name, strength, *texts), flush=True)
            if own[:2] != other[:2]:
                sys.exit("the verdicts or the numbers of states differ")


if __name__ == "__main__":
    main()
