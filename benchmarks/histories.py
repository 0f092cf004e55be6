"""The time to judge recorded histories.

    python -m benchmarks.histories [FOLDER]

FOLDER has Porcupine's test data: `etcd/*.log` and `kv/*.txt`. Times are processor time, without the time to read the
file, as the median of several runs. Porcupine judges the same calls, if Go is installed.
Without a folder, only generated histories are judged.

    python -m benchmarks.histories --files [CALLS]

writes a history of a million calls as JSON lines and as EDN, and measures `raftframe linearize` on each file.
"""

from __future__ import annotations

import json
import os
import random
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from operator import itemgetter
from pathlib import Path
from typing import Final

from benchmarks import porcupine
from benchmarks.spaces import ToolUnavailable
from checker.linearizability.calls import ClientCall
from checker.linearizability.formats import read_history
from checker.linearizability.judge import judge
from checker.linearizability.models import MODELS, as_tuple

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


def events_of(calls: Sequence[ClientCall], form: str) -> Iterator[str]:
    """Yield the lines of a file with *calls*."""
    ends = ((call.returned or 0.0, True, call) for call in calls)
    for moment, is_return, call in sorted([*ends, *((one.called, False, one) for one in calls)], key=itemgetter(0)):
        name, *arguments = as_tuple(call.operation)
        if form == "jsonl":
            content = {"return": call.answer} if is_return else {"call": call.operation}
            yield json.dumps({"time": moment, "client": call.client, **content}) + "\n"
        else:
            value = arguments[0] if arguments else call.answer if is_return else None
            fields = f":time {int(moment * 1e6)}, :type :{'ok' if is_return else 'invoke'}, :process {call.client[1:]}"
            yield f"{{{fields}, :f :{name}, :value {'nil' if value is None else value}}}\n"


def measure_files(length: int) -> None:
    """Print the processor time and the memory of the whole command."""
    program = "import atexit, raftframe_entry; atexit.register(lambda: print(open('/proc/self/status').read()))"
    with tempfile.TemporaryDirectory() as folder:
        for form in ("jsonl", "edn"):
            file = Path(folder, f"history.{form}")
            with file.open("w", encoding="utf-8") as stream:
                stream.writelines(events_of(register_history(length), form))
            command = [sys.executable, "-c", f"{program}; raftframe_entry.main()", "linearize", str(file)]
            before_s = sum(os.times()[2:4])
            output = subprocess.run(command, capture_output=True, text=True, check=True).stdout
            seconds, peak = sum(os.times()[2:4]) - before_s, int(output.partition("VmHWM:")[2].split()[0]) >> 10
            print(f"{form:6}{file.stat().st_size >> 20:4} MiB  {seconds:5.1f} s  {peak} MiB  {output.splitlines()[0]}")


def main() -> None:
    """Judge the histories in the folder that the command line names, and long generated ones."""
    if sys.argv[1:2] == ["--files"]:
        measure_files(int(sys.argv[2]) if sys.argv[2:] else 1_000_000)
        return
    measure(register_history(1_000), "register", repetitions=1)  # loads the kernel
    for folder in sys.argv[1:]:
        measure_folder(Path(folder))
    for name, is_wrong in (("a long one", False), ("a long one, wrong", True)):
        calls = register_history(LENGTH, is_wrong=is_wrong)
        print_row(name, calls, *measure(calls, "register", ROUNDS))
    print(f"at most {resource.getrusage(resource.RUSAGE_SELF).ru_maxrss >> 10} MiB of memory")


if __name__ == "__main__":
    main()
