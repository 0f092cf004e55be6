"""Runs `raftframe` with a real signal at a chosen call: `python -m ... FUNCTION CALL THEN WORDS...`.

FUNCTION is `module:name`. THEN says what that call does after the signal:

* `goes` on. The countdown is then so long that only the command's own checks can end it.
* `lags` for longer than the countdown of a command without a failure, and then goes on.
* `hangs` for ever, and so does each later call.
* `swallows` each exception, and hangs.

Each run or scenario that begins after the signal appends a dot to the file `later`.
"""

from __future__ import annotations

import os
import pkgutil
import signal
import sys
import time
from contextlib import suppress
from pathlib import Path

import raftframe_entry
from scenarios.commands.processes import signals

COMMAND = int(os.environ.setdefault("COMMAND_PID", str(os.getpid())))
WORK = {"check": "checker.simulation.sampler:Sampler._take_run", "run": "scenarios.runner.files:execute_instance"}


def point() -> None:
    """Mark a place in the checked code."""


def exit_handler() -> None:
    """Mark the end of the process."""


def before_each_call(name, act) -> None:
    module, _, path = name.partition(":")
    owner_path, _, attribute = path.rpartition(".")
    owner = pkgutil.resolve_name(f"{module}:{owner_path}")
    original = getattr(owner, attribute)

    def replacement(*given, **named):
        act()
        return original(*given, **named)

    setattr(owner, attribute, replacement)


def main() -> None:
    function, call, then, *words = sys.argv[1:]
    number, calls, sleep, kill = int(os.environ["SIGNAL"]), [], time.sleep, os.kill  # as they are outside of nodes

    def press():
        calls.append(None)
        if len(calls) < int(call):
            return
        if len(calls) == int(call):
            with signals.outside_of_nodes():
                Path("pressed").touch()
        while True:
            with suppress(*[BaseException] * (then == "swallows")), signals.outside_of_nodes():
                if len(calls) == int(call):
                    calls.append(None)
                    kill(COMMAND, number)
                if then == "lags":
                    sleep(3 * signals.CTRL_C_S)
                if then in ("goes", "lags"):
                    return
                sleep(600)

    def count():
        if os.getpid() == COMMAND and len(calls) > int(call):
            with Path("later").open("a") as file:
                file.write(".")

    before_each_call(function, press)
    if words[0] in WORK:
        before_each_call(WORK[words[0]], count)
    signals.CTRL_C_S = signals.GRACE_S = 600.0 if then == "goes" else signals.CTRL_C_S
    signals.CTRL_C_S, signals.SAVING_S = (0.2, 600.0) if then == "lags" else (signals.CTRL_C_S,) * 2
    signal.signal(signal.SIGINT, signal.default_int_handler)
    sys.argv[1:] = words
    raftframe_entry.main()


if __name__ == "__main__":
    main()
