"""The time to judge recorded histories.

    python -m benchmarks.histories [FOLDER]

FOLDER has Porcupine's test data: `etcd/*.log` and `kv/*.txt`. Times are processor time, without the time to read the
file, as the median of several runs. Porcupine judges the same calls, if Go is installed. The target is at most twice
its time. Without a folder, only generated histories are judged.
"""

from __future__ import annotations

import random
import resource
import statistics
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from benchmarks import porcupine
from benchmarks.spaces import ToolUnavailable
from checker.linearizability.calls import ClientCall
from checker.linearizability.formats import read_history
from checker.linearizability.judge import judge
from checker.linearizability.models import MODELS

REPETITIONS: Final = 15
ROUNDS: Final = 5
LENGTH: Final = 100_000  # calls of a generated history
CLIENTS: Final = 10


def register_history(length: int, *, is_wrong: bool = False) -> list[ClientCall]:
    """Return calls of clients that read and write a register, three at a time on average. If *is_wrong*, one of the
    last calls reads a value that was overwritten long before.
    """
    rng, value, clock = random.Random(1), None, 0.0
    free, calls = [0.0] * CLIENTS, list[ClientCall]()
    for number in range(length):
        client = rng.randrange(CLIENTS)
        clock = max(clock + rng.random(), free[client])  # when the call takes effect
        called = max(free[client], clock - 2 * rng.random())
        free[client] = clock + 2 * rng.random()
        operation = rng.choice([("read",), ("write", number)])
        value = operation[1] if len(operation) == 2 else value
        answer = value if len(operation) == 1 else None
        if is_wrong and number > 0.9 * length and len(operation) == 1:
            answer, is_wrong = 0, False
        calls.append(ClientCall(f"c{client}", operation, called, free[client], answer))
    return calls


def measure(calls: Sequence[ClientCall], model: str, repetitions: int) -> tuple[str, float]:
    """Return the verdict on *calls*, and its median time in seconds."""
    times = []
    for _ in range(repetitions):
        begin_s = time.process_time()
        judgement = judge(calls, MODELS[model])
        times.append(time.process_time() - begin_s)
    return judgement.verdict, statistics.median(times)


def print_row(name: str, calls: Sequence[ClientCall], verdict: str, seconds: float, remark: str = "") -> None:
    """Print one measurement."""
    print(f"{name:24} {len(calls):7,} calls  {verdict:8} {1000 * seconds:10.2f} ms{remark}", flush=True)


def compare(name: str, calls: Sequence[ClientCall], model: str) -> tuple[float, float]:
    """Print and return the times of raftframe and Porcupine, which take turns. Exit if their verdicts differ."""
    rounds = [(measure(calls, model, REPETITIONS), porcupine.measure(calls, model, REPETITIONS)) for _ in range(ROUNDS)]
    (verdict, own_s), (other, other_s) = sorted(rounds, key=lambda both: both[0][1] / both[1][1])[ROUNDS // 2]
    if verdict != other:
        sys.exit(f"{name}: raftframe says {verdict}, and Porcupine {other}")
    print_row(name, calls, verdict, own_s, f"  Porcupine {1000 * other_s:7.2f} ms  factor {own_s / other_s:5.2f}")
    return own_s, other_s


def measure_folder(folder: Path) -> None:
    """Print a row for each history of Porcupine's test data in *folder*, and a summary."""
    histories = [
        (str(path.relative_to(folder)), read_history(path.read_text(encoding="utf-8")).calls, model)
        for pattern, model in (("etcd/*.log", "register"), ("kv/*.txt", "map"))
        for path in sorted(folder.glob(pattern))
    ]
    if not histories:
        sys.exit(f"{folder} has no files etcd/*.log or kv/*.txt: name the folder with Porcupine's test data")
    try:
        porcupine.build()
    except ToolUnavailable as error:
        print(error)
        for name, calls, model in histories:
            print_row(name, calls, *measure(calls, model, REPETITIONS))
        return
    times = [compare(*history) for history in histories]
    factors = [own_s / other_s for own_s, other_s in times]
    print(f"{sum(one <= 2 for one in factors)} of {len(times)} within a factor of 2; the largest is {max(factors):.2f}")
    print("together {:.3f} s, Porcupine {:.3f} s".format(*map(sum, zip(*times, strict=True))))


def main() -> None:
    """Judge the histories in the folder that the command line names, and long generated ones."""
    measure(register_history(1_000), "register", repetitions=1)  # loads the kernel
    for folder in sys.argv[1:]:
        measure_folder(Path(folder))
    for name, is_wrong in (("a long one", False), ("a long one, wrong", True)):
        calls = register_history(LENGTH, is_wrong=is_wrong)
        print_row(name, calls, *measure(calls, "register", ROUNDS))
    print(f"at most {resource.getrusage(resource.RUSAGE_SELF).ru_maxrss >> 10} MiB of memory")


if __name__ == "__main__":
    main()
