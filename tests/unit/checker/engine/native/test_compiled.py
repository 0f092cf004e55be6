"""Machine code: what goes in and comes back, and when what is on disk is used."""

from __future__ import annotations

import os
import resource
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import pytest

from checker.engine.layout import Int32s, Int64s, Number, UInt64s, Word
from checker.engine.native import compiled as native
from checker.engine.native.compiled import FOLDER, KERNELS, Compiled, compiled, inlined, packed
from checker.model.support.machine import is_private

STEP = 3


def twin(made: object) -> Callable[..., Any]:
    """The plain function behind a compiled one."""
    assert isinstance(made, Compiled)
    return made.function


class Pair(NamedTuple):
    """Two arrays and a number, in one."""

    grid: Int32s
    line: Int64s
    add: int


class Other(NamedTuple):
    """As `Pair`, by other names."""

    line: Int32s
    grid: Int64s
    add: int


@inlined
def _stepped(number: Number) -> Number:
    return number + STEP


@compiled
def total(pair: Pair, double: bool) -> Number:
    """The sum of both arrays and the number, stepped; twice if *double*."""
    found = pair.add
    for row in range(pair.grid.shape[0]):
        for column in range(pair.grid.shape[1]):
            found += pair.grid[row, column]
    for place in range(pair.line.shape[0]):
        found += pair.line[place]
    found = _stepped(found)
    return 2 * found if double else found


@compiled
def doubled(line: Int64s) -> None:
    """Double every number of *line*, in place."""
    for place in range(line.shape[0]):
        line[place] *= 2


@compiled
def extremes(line: Int64s) -> tuple[Number, Number]:
    """The least and the greatest number of *line*."""
    least = greatest = line[0]
    for number in line:
        least, greatest = min(least, number), max(greatest, number)
    return least, greatest


@compiled
def ascends(line: Int64s) -> bool:
    """Check whether no number of *line* is less than the one before."""
    for place in range(1, line.shape[0]):  # noqa: SIM110  # compiled
        if line[place] < line[place - 1]:
            return False
    return True


@compiled
def inverted(line: UInt64s) -> Word:
    """The first word of *line*, with every bit turned."""
    return ~line[0]


PAIR = Pair(np.arange(6, dtype=np.int32).reshape(2, 3), np.array([10, 20]), 100)
LINE = np.array([3, -1, 7])


def test_machine_code_does_what_the_function_says() -> None:
    """Arrays of one and two dimensions, numbers and truths go in, also within tuples, and results of each kind come
    back: the same as from the function as it is written."""
    line = LINE.copy()

    assert total(PAIR, True) == twin(total)(PAIR, True) == 2 * (15 + 30 + 100 + STEP)
    assert total(PAIR, False) == 15 + 30 + 100 + STEP
    assert inverted(np.array([1], np.uint64)) == 2**64 - 2
    assert extremes(line) == (-1, 7)
    assert (ascends(line), ascends(np.sort(line))) == (False, True)
    assert doubled(line) is None  # type: ignore[func-returns-value]  # that it returns nothing is the point
    assert line.tolist() == [6, -2, 14]
    assert total(PAIR._replace(line=np.empty(0, np.int64)), False) == 15 + 100 + STEP


def test_a_packed_tuple_shows_the_current_content_of_its_arrays() -> None:
    """Several times, and what is in its arrays by then is what counts."""
    grid = PAIR.grid.copy()
    pair = packed(PAIR._replace(grid=grid))
    before = total(pair, True), total(pair, False)
    grid[0, 0] += 1

    assert before == (total(PAIR, True), total(PAIR, False))
    assert total(pair, False) == before[1] + 1


def test_an_array_that_is_not_in_order_is_refused() -> None:
    """Machine code would read past the rows of a transposed array."""
    with pytest.raises(TypeError, match="in C order"):
        total(PAIR._replace(grid=PAIR.grid.T), False)


def test_machine_code_knows_fields_by_their_places() -> None:
    """The same kinds in fields of other names are other code."""
    kinds = (("i", 2), ("l", 1), int)
    assert isinstance(total, Compiled)

    assert total.digest(((Pair, kinds),)) != total.digest(((Other, kinds),))


def test_machine_code_is_found_by_what_it_is_made_of(monkeypatch: pytest.MonkeyPatch) -> None:
    """Another constant, or another function within, makes another name on disk; the same again makes the same."""
    before = name_of(total)
    monkeypatch.setitem(globals(), "STEP", 4)
    other_constant = name_of(total)
    monkeypatch.undo()
    monkeypatch.setitem(globals(), "_stepped", inlined(lambda number: number - STEP))
    other_function = name_of(total)
    monkeypatch.undo()

    assert len({before, other_constant, other_function}) == 3
    assert name_of(total) == before


@pytest.mark.parametrize("module", ["abi", "compiled", "compiler"])
def test_machine_code_depends_on_what_makes_it(module: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A change to any module of the package makes another name on disk."""
    copied = shutil.copytree(Path(native.__file__).parent, tmp_path / "native")
    monkeypatch.setattr(native, "__file__", str(copied / "compiled.py"))
    before = native._environment.__wrapped__()
    with (copied / f"{module}.py").open("a") as file:
        file.write("CHANGED = True\n")

    assert native._environment.__wrapped__() != before


def name_of(function: Callable[..., Any]) -> str:
    """Return what the machine code of *function* for two numbers is called."""
    assert isinstance(function, Compiled)
    return function.digest((int, int))


SEARCH = """
import sys
from benchmarks.engine import TlaSpace, explore
print(explore(TlaSpace(3, 1, 0, 0, 0), 1).states, "numba" in sys.modules, "checker.engine.distributed" in sys.modules)
"""


def test_a_second_process_loads_the_cached_code(tmp_path: Path) -> None:
    """The first process compiles; the next one finds the same, and does not even load what compiles. Neither loads what
    a search in one process and in memory has no use for."""
    environment = {**os.environ, FOLDER: str(tmp_path), KERNELS: "native"}

    first, second = (
        subprocess.run([sys.executable, "-c", SEARCH], env=environment, capture_output=True, text=True, check=True)
        for _ in range(2)
    )

    assert first.stdout.split() == ["148", "True", "False"]
    assert second.stdout.split() == ["148", "False", "False"]


def test_kernels_stay_within_their_arrays(tmp_path: Path) -> None:
    """Compiled code reads array[-1] before the array, not at its end. With numba's checks, the first such index ends
    the process.
    """
    tests = ["test_kernel_is_state_space.py", "test_reduced_kernel_is_plain.py"]
    folder = Path(__file__).parents[4] / "differential"

    ended = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "-m", "not slow", *tests],
        cwd=folder,
        env={**os.environ, FOLDER: str(tmp_path), "NUMBA_BOUNDSCHECK": "1"},
        capture_output=True,
        text=True,
        check=False,
    )

    assert ended.returncode == 0, ended.stdout + ended.stderr


def test_a_folder_that_cannot_be_written_is_no_trouble(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The code is compiled all the same."""
    (tmp_path / "file").write_text("no folder")
    monkeypatch.setenv(FOLDER, str(tmp_path / "file" / "below"))

    assert compiled(twin(extremes))(LINE) == (-1, 7)


def test_a_file_that_is_damaged_is_not_run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Machine code that is not as it was written is made anew."""
    monkeypatch.setenv(FOLDER, str(tmp_path))
    assert compiled(twin(ascends))(LINE) is False
    (file,) = tmp_path.iterdir()
    file.write_bytes(file.read_bytes()[:-100])

    assert compiled(twin(ascends))(LINE) is False

    monkeypatch.delattr("checker.engine.native.compiler.compile_entry")
    assert compiled(twin(ascends))(LINE) is False, "this time what is there is used"


def test_a_folder_that_others_can_write_to_is_not_used(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Another user could replace the machine code there."""
    monkeypatch.setenv(FOLDER, str(tmp_path / "kept"))
    assert compiled(twin(ascends))(LINE) is False
    monkeypatch.delattr("checker.engine.native.compiler.compile_entry")
    assert compiled(twin(ascends))(LINE) is False, "it was kept"

    for shared in (tmp_path / "kept", tmp_path):
        shared.chmod(0o777)
        with pytest.raises(ImportError):  # it would be compiled again
            compiled(twin(ascends))(LINE)
        shared.chmod(0o700)

    (file,) = (tmp_path / "kept").iterdir()
    file.chmod(0o666)
    with pytest.raises(ImportError):
        compiled(twin(ascends))(LINE)


def test_a_named_folder_that_is_not_used_is_told(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Else every process would compile for seconds, and nobody would know why."""
    monkeypatch.setenv(FOLDER, str(tmp_path))
    tmp_path.chmod(0o777)

    with pytest.warns(UserWarning, match=f"since others can write to {tmp_path}: name a folder"):
        assert compiled(twin(ascends))(LINE) is False

    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    ("mode", "owner", "group", "sticky", "private"),
    [
        (0o755, os.getuid(), 12345, False, True),
        (0o755, 0, 12345, False, True),
        (0o755, os.getuid() + 1, 0, False, False),
        (0o775, 0, 0, False, True),  # root's own group
        (0o775, os.getuid(), 2**31, False, False),  # a group that nobody knows
        (0o777, os.getuid(), 0, False, False),
        (0o1777, 0, 0, False, False),
        (0o1777, 0, 0, True, True),  # /tmp, for what the user has there
        (0o1777, os.getuid() + 1, 0, True, False),
    ],
)
def test_a_file_is_private_if_only_the_user_and_root_can_change_it(
    mode: int, owner: int, group: int, *, sticky: bool, private: bool
) -> None:
    """Root can change all there is."""
    about = os.stat_result((mode, 0, 0, 1, owner, group, 0, 0, 0, 0))

    assert is_private(about, sticky=sticky) is private


def test_a_full_disk_leaves_no_file_behind(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A limit on the size of files stands for the disk."""
    monkeypatch.setenv(FOLDER, str(tmp_path))
    before = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (100, before[1]))
    try:
        assert compiled(twin(ascends))(LINE) is False
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, before)

    assert list(tmp_path.iterdir()) == []
