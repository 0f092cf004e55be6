"""The quick search for a local variable of a program finds what the search of all variables does."""

from contextlib import closing

import pytest

from checker import Local
from checker.objects.runtimes.programs.running import RunningProgram

from .launching import programs, write

FUNCTIONS = """
import asyncio, contextlib, time
def count(first):
    for node in range(first, first + 2): time.sleep(1)
def outer():
    count(0); node = "outer"; count(2)
def failing():
    count(0); node = "old"; time.sleep(1); raise KeyError
async def serve(first):
    for node in range(first, first + 2): await asyncio.sleep(1)
def wrapper():
    asyncio.run(serve(0)); asyncio.run(serve(2))
"""
SCRIPTS = {
    "count(0); count(2)": [0, 1, 2, 3],
    "outer()": [0, 1, "outer", "outer"],
    "try: failing()\nexcept KeyError: count(2)": [0, 1, "old", 2],
    "[*map(count, (0, 2))]": [0, 1, 2, 3],
    "wrapper()": [0, 1, 2, 3],
    "with contextlib.ExitStack() as stack: stack.callback(count, 2); stack.callback(count, 0); end = stack.pop_all()\n"
    "end.close()": [0, 1, 2, 3],
}


@pytest.mark.parametrize("is_quick", [True, False])
@pytest.mark.parametrize("script", SCRIPTS, ids=range(len(SCRIPTS)))
def test_a_variable_follows_assignments_and_calls(script, is_quick, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write(FUNCTIONS + script)
    if is_quick:
        monkeypatch.setattr(RunningProgram, "_further_names", lambda _: {})
    else:
        monkeypatch.setattr(RunningProgram, "locals_with", lambda *_: {})

    with closing(programs(names="a").live()) as nodes:
        state = nodes.begin(0)["a"]
        seen = [state.node]
        for _ in range(3):
            state = nodes.step(0, "a", state, Local("timer"), "").state
            seen.append(state.node)

    assert seen == SCRIPTS[script]
