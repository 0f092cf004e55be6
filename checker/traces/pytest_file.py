"""Writes a trace as a pytest file, which replays its schedule.

The file imports the system and the violated property by name. `ImportableName` finds out how.
"""

from __future__ import annotations

import json
import os
import re
import sys
import sysconfig
import textwrap
from collections.abc import Iterator, Mapping
from pathlib import Path
from types import MappingProxyType, ModuleType
from typing import Final

from attrs import frozen

from checker.errors import UsageError
from checker.model.describing.description import show
from checker.model.step_runner import DETERMINISTIC_STEP, UNCHANGED_INPUT
from checker.traces.lines import one_line
from checker.traces.schedule import REPEAT
from checker.traces.trace import Trace
from raftframe.release import RELEASE

_INSTALLED: Final = frozenset({Path(sysconfig.get_path(name)) for name in ("purelib", "platlib", "stdlib")})
_WIDTH: Final = 110
_TEMPLATE: Final = '''"""{header}"""
{imports}

SCHEDULE = {schedule}


def test_{function}() -> None:
    """{reason}"""
    {setup}check_schedule({arguments})
'''
_SCENARIO_TEMPLATE: Final = '''"""{header}"""

from scenarios import check_scenario

SCENARIO = {scenario}


def test_{function}() -> None:
    check_scenario(SCENARIO, beside=__file__)
'''


@frozen
class ImportableName:
    """A global name of a module. `folder` must be on Python's path. `arguments` are those of a function to call.

    `wrapper` is the class of `checker` that makes a condition a property, such as `Eventually`. `calls` follow
    the name in the test, as in `.with_servers(5)`.
    """

    module: str
    folder: Path
    name: str
    arguments: str | None = None
    wrapper: str | None = None
    calls: str = ""

    @classmethod
    def of(cls, module: ModuleType, name: str, arguments: str | None = None) -> ImportableName:
        """Return *name* of *module*. Raise UsageError if the module is in no file."""
        file = getattr(module, "__file__", None)
        if file is None:
            raise UsageError(f"{name} is defined in no file, so no test can import it: write it into a module")
        path = Path(file).resolve()
        dotted = path.stem if module.__name__ == "__main__" else module.__name__
        above = dotted.count(".") + (path.name == "__init__.py")
        return cls(dotted, path.parents[above], name, arguments)

    @classmethod
    def find(cls, what: str, thing: object) -> ImportableName:
        """Return the global name of *thing*, which is *what*. Raise UsageError if it has none."""
        for module in _modules(thing):
            for name, value in list(vars(module).items()):
                if value is thing:
                    return cls.of(module, name)
        raise UsageError(
            f"{what} has no name that a test can import: assign {show(thing):.80} to a global variable of a module"
        )

    @property
    def reference(self) -> str:
        """Return the file and the name, as a command line has them."""
        module = self.folder.joinpath(*self.module.split("."))
        return f"{module / '__init__.py' if module.is_dir() else module.with_suffix('.py')}:{self.name}"

    @property
    def expression(self) -> str:
        """Return what a test writes after the import."""
        if self.wrapper is not None:
            return f"{self.wrapper}({self.name})"
        return (self.name if self.arguments is None else f"{self.name}({self.arguments})") + self.calls


def _modules(thing: object) -> Iterator[ModuleType]:
    """Yield the modules to search for *thing*: the one that defines it, then others that are not installed."""
    names = (*getattr(thing, "callers", ()), getattr(thing, "__module__", None))  # an ObjectSystem has the first
    yield from (sys.modules[name] for name in names if name in sys.modules)
    for _, module in sorted(sys.modules.items(), key=lambda item: (item[0] == "__main__", item[0])):
        file = getattr(module, "__file__", None)
        if file is not None and not _INSTALLED & {*Path(file).parents}:
            yield module


def attribute_with(system: object, violated: object) -> str | None:
    """Return the attribute of *system* that has the property *violated*, as those of a `RaftAdapter` do."""
    lists = {name: getattr(system, name, None) for name in ("properties", "rules")}
    return next((name for name, own in lists.items() if isinstance(own, tuple) and violated in own), None)


def render_pytest(
    trace: Trace,
    path: Path,
    *,
    system: ImportableName,
    violated: ImportableName | None,
    own: str | None = None,
    found_by: str = "",
    options: Mapping[str, object] = MappingProxyType({}),
) -> str:
    """Return the text of the test in the file *path*. *violated* is None for a property that is always checked.

    If the system brings the property along, *violated* is None too, and *own* is the attribute that has it.
    *options* are further arguments of `check_schedule`. Those without contents are left out.
    """
    assert trace.violation is not None, "a counterexample has one"
    names = [system] if violated is None else [system, violated]
    name = trace.violation.property
    network = trace.about.get("network", "unordered")
    subject, setup = system.expression, ""
    if violated is None and own is not None and subject != system.name:  # another call would make other properties
        subject = "made_system" if system.name == "system" else "system"
        setup = f"{subject} = {system.expression}\n    "
    arguments = [subject, "SCHEDULE"]
    if violated is not None:
        arguments += [f"properties=[{violated.expression}]"]
    elif own is not None:
        arguments += [f"properties=[one for one in {subject}.{own} if one.name == {json.dumps(name)}]"]
    arguments += [f'network="{network}"'] if network != "unordered" else []
    arguments += [f"{option}={json.dumps(value, ensure_ascii=False)}" for option, value in options.items() if value]
    arguments += ["test_every_step=True"] if name in (DETERMINISTIC_STEP, UNCHANGED_INPUT) else []
    is_replayed = "signature" in options or not (options or name in (DETERMINISTIC_STEP, UNCHANGED_INPUT))
    arguments += [f"violates={json.dumps(name)}"] if is_replayed else []
    reason = textwrap.fill(one_line(trace.title), _WIDTH, subsequent_indent="    ")
    return _TEMPLATE.format(
        header=_header(name, found_by),
        imports=_imports(names, path),
        schedule=_as_literal("\n".join(["", *_schedule_lines(trace), ""])),
        function=re.sub(r"\W", "_", name),
        reason=_in_quotes(reason),
        setup=setup,
        arguments=", ".join(arguments),
    )


def render_scenario_test(scenario: str, name: str | None) -> str:
    """Return the text of a test that runs *scenario*, which violates the property *name*, if any."""
    function = re.sub(r"\W", "_", name or "scenario")
    return _SCENARIO_TEMPLATE.format(header=_header(name, ""), scenario=_as_literal(scenario), function=function)


def _header(name: str | None, found_by: str) -> str:
    header = f"A run that violates {name or 'nothing'}. raftframe {RELEASE} wrote it; keep it as a regression test."
    return _in_quotes(f"{header}\n\nFound by: {one_line(found_by)}\n" if found_by else header)


def _schedule_lines(trace: Trace) -> Iterator[str]:
    """Yield the schedule of *trace*, with the loop of a run that never ends as an indented block."""
    for number, line in enumerate(trace.schedule):
        if number == trace.loop:
            yield REPEAT
        yield line if trace.loop is None or number < trace.loop else f"  {line}"


def _as_literal(text: str) -> str:
    """Return *text* in three double quotes. Backslashes, as in `b'ok\\n'`, stay single if possible."""
    is_raw = "\\" in text and '"""' not in text
    return f'r"""{text}"""' if is_raw else f'"""{_in_quotes(text)}"""'


def _in_quotes(text: str) -> str:
    """Return *text* as it stands between three double quotes."""
    escaped = text.replace("\\", "\\\\").replace('"""', '\\"\\"\\"')
    return f'{escaped[:-1]}\\"' if escaped.endswith('"') else escaped


def _imports(names: list[ImportableName], path: Path) -> str:
    """Return the imports. Folders that pytest does not put on Python's path are put there first."""
    modules: dict[str, list[str]] = {"checker": ["check_schedule"]}
    for name in names:
        modules.setdefault(name.module, []).append(name.name)
        modules["checker"] += [] if name.wrapper is None else [name.wrapper]
    imports = [f"from {module} import {', '.join(sorted({*found}))}" for module, found in modules.items()]
    root = _root_of(path)
    missing = sorted({name.folder for name in names} - {root} - _INSTALLED)
    if not missing:
        return "\n".join(["", *imports])
    places = [os.path.relpath(folder, path.resolve().parent) for folder in missing]
    added = [f'sys.path.insert(0, str(Path(__file__).parent / "{Path(place).as_posix()}"))' for place in places]
    return "\n".join(["", "import sys", "from pathlib import Path", "", *added, "", *imports])


def _root_of(path: Path) -> Path:
    """Return the folder that pytest puts on Python's path for the test in *path*."""
    folder = path.resolve().parent
    while (folder / "__init__.py").is_file():
        folder = folder.parent
    return folder
