"""Makes the process look like the machine of one node while that node takes a step, and takes that back afterwards.

`boundary.py` leads calls to the running node. `variables.py` gives it its own global variables. This module switches
both for each step, and adds context variables and imports.
"""

from __future__ import annotations

import contextvars
import decimal
import difflib
import importlib.util
import io
import os
import pickle
import sys
import types
from collections.abc import Callable, Collection, Hashable, Iterable, Sequence
from contextlib import suppress
from functools import cache, partial
from typing import Any, Final

from checker.errors import CannotCheckError, UsageError, did_you_mean
from checker.model.caveats import Caveat, CaveatKind, untried
from checker.model.determinism.second_process import COMPARING
from checker.model.exclusive import acquire_process, exclusive, owns_process, release_process
from checker.model.introspection import codes_in
from checker.model.late_threads import REQUESTS, can_restart, grants
from checker.model.support.own_code import file_of_module, top_level
from checker.objects.ground import dispatch
from checker.objects.ground.installation import is_user_file
from checker.objects.ground.libraries import LIBRARIES
from checker.objects.ground.loans import LENDER, Loan
from checker.objects.ground.redirects import RUNNING, Function, note_run_gap, original, outside, real_thread, redirect
from checker.objects.ground.sources import SourceFile
from checker.objects.memory import lifetimes
from checker.objects.memory.holders import Holder
from checker.objects.memory.places import C_FUNCTION, PlaceFinder, Way
from checker.objects.memory.survey import CACHING_PACKAGES, Survey
from checker.objects.memory.variables import Changes, IgnoredChanges, Sharing, Variables, is_same
from checker.objects.servers import clients
from checker.objects.steps import set_order
from checker.objects.world import boundary
from checker.objects.world.clocks import timed_waits
from checker.objects.world.disk import set_or_forget
from checker.objects.world.guard import GUARD, StepInterrupted, refuse
from checker.objects.world.native_calls import UNGUARDED_GAP, note_extension
from checker.objects.world.node import Node
from checker.objects.world.node_memory import NodeMemory
from checker.objects.world.output import OUTPUT
from checker.objects.world.process import NodeProcess
from checker.objects.world.randomness import unique_bytes
from checker.objects.world.refusals import REPLACE, refusal
from checker.objects.world.time_jumps import CLOCK_NAMES

_ASYNCHRONOUS: Final = LIBRARIES | {"asyncio", "_asyncio"}
_FILE_METHODS: Final = ("read", "readinto", "readline", "readlines", "seek", "truncate", "write", "writelines", "close")
_STREAMS: Final = ("stdin", "stdout", "stderr")
_BOOTSTRAP: Final[Any] = vars(importlib)["_bootstrap"]
_NUMPY_GAP: Final = untried(
    "numpy.random gave each node one sequence of numbers: to try others, choose them with node.choose"
)
_NUMPY_GENERATOR: Final = Holder(
    lambda generator: (pickle.dumps(generator.get_state()),),
    lambda generator, items: generator.set_state(pickle.loads(items[0])),
)
_UNREADABLE: Final = (
    "{} is an object of a C extension that was created before the search, so all nodes and runs shared its changes: "
    "create it in make=, or name it in ignore= if it does not change"
)
_SURVEYS_APART: Final = 16  # as a factor of the steps so far, since a survey takes as long as hundreds of steps
_ENTERED: Final[list[Control]] = []  # a state may be read in the middle of a step


class Control:
    """The surroundings of the nodes of one system.

    *functions* are `make` and the handlers. All global variables of *packages* belong to the nodes; of other modules
    of the user, those that the code names. *key* names the system in `REQUESTS`. The global variables of the
    libraries in *caching* count as caches, which all nodes may share.
    """

    @exclusive()  # during a step, global variables have the values of its node
    def __init__(
        self,
        functions: Sequence[Any],
        packages: Iterable[str],
        ignore: Iterable[str],
        actors: Iterable[Hashable],
        key: str,
        caching: Collection[str] = (),
    ) -> None:
        _install()
        packages = tuple(dict.fromkeys(packages))
        self._named = _modules_in(packages)
        self._own = [sys.modules[name] for name in map(_module_of, functions) if name in sys.modules]
        libraries = [top_level(one.__name__) for one in self._own if one.__name__ != "builtins"]
        libraries = [name for name in libraries if name not in sys.stdlib_module_names]
        self.finder = PlaceFinder((*packages, *(name for name in libraries if not _is_user_module(name))), ignore)
        self.finder.code.on_add = set_order.watch_table_reads
        for module in self._named:
            self.finder.add_module(module)
        self.finder.add((function, Way("what make= holds", is_shared=True)) for function in functions)
        self.finder.code.note_start()
        self.variables = Variables(self.finder)
        self.variables.adopt()
        self.variables.was_reconfigured = False
        self.survey, self._key, self._caching = Survey(), key, caching
        self._steps, self._next_survey, self._escaped = 0, _SURVEYS_APART, list[str]()
        self._survey(self.finder.foreign)
        self.sharing = Sharing(self.finder, actors, functions[0])
        self._ignores = bool(tuple(ignore))
        self._decimal = _settings_of(decimal.getcontext())
        self._context = contextvars.Context()
        for variable in self.finder.context_variables:
            with suppress(LookupError):
                self._context.run(variable.set, contextvars.copy_context()[variable])
        if self._decimal != _settings_of(decimal.DefaultContext):
            self._context.run(decimal.setcontext, decimal.getcontext().copy())
        self.context = self._context
        self.imported: list[str] = []  # the libraries that steps have imported
        self._outer: list[Any] = []
        self._process: NodeProcess | None = None  # that is entered
        self._streams: tuple[Any, Any, Any] = sys.stdin, sys.stdout, sys.stderr  # of a node that has replaced none
        self.sources: set[SourceFile] = set()
        self.loan = timed_waits()  # a runtime with threads has a larger one

    def use_loan(self, loan: Loan) -> None:
        """Put *loan* in force for all later steps, and for the one that runs."""
        self.loan = loan
        LENDER.lend(_ENTERED[-1].loan if _ENTERED else None)

    @property
    def uses_asyncio(self) -> bool:
        """Check whether a function that the handlers can reach refers to asyncio, or to a library on top of it."""
        return not _ASYNCHRONOUS.isdisjoint(self.finder.foreign)

    @property
    def names(self) -> set[str]:
        """Return the names in the code of the handlers and of the programs."""
        return self.finder.names.union(*(source.names for source in self.sources))

    @property
    def packages(self) -> set[str]:
        """Return the packages that this code uses."""
        return self.finder.foreign.union(*(source.packages for source in self.sources))

    def named_environment(self) -> set[str]:
        """Return those of `clock` and `random` that the code may read."""
        names, packages = self.names, self.packages
        has_clock = not CLOCK_NAMES.isdisjoint(names) or not packages.isdisjoint(("time", "datetime"))
        has_random = "random" in names or not packages.isdisjoint(("random", "secrets"))
        has_random |= any(source.may_call_hash for source in self.sources)
        return {name for name, is_named in (("clock", has_clock), ("random", has_random)) if is_named}

    @property
    def names_asyncio(self) -> bool:
        """Check whether such a function or its module does so, or refers to `threading.Timer`."""
        values = [value for module in self._named or self._own for value in vars(module).values()]
        names = {getattr(one, "__name__" if isinstance(one, types.ModuleType) else "__module__", "") for one in values}
        packages = self.finder.foreign | {top_level(name) for name in names}
        names_timer = "Timer" in packages or ("threading" in packages and "Timer" in self.finder.names)
        return names_timer or not _ASYNCHRONOUS.isdisjoint(packages)

    @property
    def is_outdated(self) -> bool:
        """Check whether other code has replaced a function or a constant since this object was made."""
        if not _ENTERED:
            self.variables.adopt()
        return self.variables.was_reconfigured

    @property
    def gaps(self) -> list[str]:
        """Return a sentence for all state outside of the nodes that is not saved."""
        gaps: list[str] = [] if dispatch.is_available() else [UNGUARDED_GAP]
        texts = [*self._request_libraries(), *(_UNREADABLE.format(way.text) for way in self.finder.unreadable)]
        return [*gaps, *(Caveat(text, CaveatKind.INCONCLUSIVE) for text in texts)]

    def _request_libraries(self) -> list[str]:
        """Let the search begin again with the libraries under control that steps have changed. Name each one."""
        changed = {top_level(name): name for name in self.survey.changed(self.survey.packages - CACHING_PACKAGES)}
        REQUESTS.update({f"{self._key}:{package}" for package in changed}.difference(grants()))
        return [
            f"steps have changed {name}, which all nodes and all runs shared: {self.survey.advice(name)}"
            for name in changed.values()
        ]

    def _survey(self, packages: Iterable[str]) -> None:
        self.survey.add(one for one in packages if one not in self._caching and not self.finder.is_tracked(one, None))

    def enter(self, node: Node) -> None:
        """Begin a step of *node*, whose contents were put back. Wait while another real thread takes steps."""
        acquire_process()
        try:
            outer, memory, variables = None, node.memory, self.variables
            if _ENTERED:
                outer = RUNNING.thread, RUNNING.node, RUNNING.watch, _ENTERED[-1].context, _ENTERED[-1].suspend()
            elif self._steps == self._next_survey:
                self._next_survey, self._escaped = self._steps * _SURVEYS_APART, self._request_libraries()
            self._steps += not _ENTERED
            boundary.LIBRARY_HOOKS.run()  # first, since a hook may refuse its library
            self._outer.append(outer and (*outer, _ENTERED[-1].switch_process(None), self._streams))
            _ENTERED.append(self)
            if memory.variables or memory.ignored.changes or not variables.is_untouched():
                variables.adopt()
                variables.write((*memory.variables, *memory.ignored.changes))
            variables.forget_reading()
            if node.context is None:
                self._make_context(memory.context)
            else:
                self.context = node.context
            node.begin_step()
            node.finalizers.is_foreign = self.finder.code.belongs_to_other_thread
            for way, resource in self.finder.resources:
                _fence(resource, way)
            OUTPUT.begin_step()
            self._streams = sys.stdin, sys.stdout, sys.stderr
            if memory.streams or memory.process is not None:
                vars(sys).update(memory.streams)
                self.switch_process(memory.process)
            LENDER.lend(self.loan)
            RUNNING.node, RUNNING.watch = node, variables.watch
            RUNNING.set_thread(real_thread())
        except BaseException:
            release_process()
            raise

    def leave(self) -> None:
        """End the step. Call `save` before: here the global variables get their first values."""
        try:
            RUNNING.set_thread(None)
            if self._process is not None:
                self.switch_process(None)
            sys.stdin, sys.stdout, sys.stderr = self._streams
            OUTPUT.end_step()
            _ENTERED.pop()
            LENDER.lend(_ENTERED[-1].loan if _ENTERED else None)
            for _, resource in self.finder.resources:
                _fence(resource, None)
            self.variables.reset()
            if (outer := self._outer.pop()) is not None:
                thread, RUNNING.node, RUNNING.watch, _ENTERED[-1].context, changes, process, self._streams = outer
                RUNNING.set_thread(thread)
                _ENTERED[-1].switch_process(process)
                _ENTERED[-1].variables.write(changes)
        finally:
            release_process()

    def switch_process(self, process: NodeProcess | None) -> NodeProcess | None:
        """Make the interpreter look like the *process* of a program, or like the real one. Return the one before."""
        before, self._process = self._process, None
        if before is not None:
            before.leave()
        if process is not None:
            process.enter()
            self._process = process
        return before

    def peek(self, node: Node, question: Callable[[Any], Any]) -> Any:
        """Return question(object of *node*) in its world, without the cost of a step. It must change nothing.

        Only call it if `can_peek` allows it.
        """
        acquire_process()
        _ENTERED.append(self)
        OUTPUT.begin_step()
        LENDER.lend(self.loan)
        RUNNING.node, RUNNING.watch = node, self.variables.watch
        RUNNING.set_thread(real_thread())
        try:
            if node.memory.process is not None:
                self.switch_process(node.memory.process)
            return node.ask(question)
        except StepInterrupted as interruption:
            raise interruption.ERROR(str(interruption)) from None
        finally:
            RUNNING.set_thread(None)
            if self._process is not None:
                self.switch_process(None)
            OUTPUT.end_step()
            _ENTERED.pop()
            LENDER.lend(None)
            release_process()

    def can_peek(self, node: Node) -> bool:
        """Check whether the process looks like the machine of *node* to a reader."""
        memory = node.memory
        if memory.ignored.changes or memory.context or _ENTERED or self.finder.resources:
            return False
        return not memory.variables or self.variables.are_only_output(memory.variables)

    def begin_process(self) -> None:
        """Give the running node what a new process has, beside the first values of variables."""
        self._make_context(())
        vars(sys).update({name: self._streams[_STREAMS.index(name)] for name, _ in self._replaced_streams()})
        self._seed_numpy(self.finder.foreign, self.finder.names)
        for name, file in self.finder.extensions.items():
            note_extension(name, file)

    def add_source(self, source: SourceFile) -> None:
        """Take note of a file that the running program is about to execute."""
        if source not in self.sources:
            self.sources.add(source)
            with outside():
                self._survey(name for name in source.packages if file_of_module(name))
            for code in codes_in(source.code):
                self.finder.code.add(code, set(code.co_names))
        self._seed_numpy(source.packages, source.names)

    def _seed_numpy(self, packages: Collection[str], names: Collection[str]) -> None:
        if "numpy" in packages and "random" in names and "default_rng" not in names:
            with outside():
                from numpy.random import mtrand
            self.variables.watch(mtrand._rand, "numpy.random", _NUMPY_GENERATOR)
            mtrand.seed(int.from_bytes(unique_bytes(4)))
            note_run_gap(_NUMPY_GAP)

    def suspend(self) -> Changes:
        """Take back the changes of the running step, and return them."""
        visible, ignored = self.variables.read()
        self.variables.reset()
        return (*visible, *ignored)

    def save(self, node: Node) -> None:
        """Put the changes of variables into the memory of *node*. What is as it was stays the same object."""
        memory = node.memory
        if self._escaped and can_restart():  # at the end of the search, the request would waste all of its time
            raise CannotCheckError(self._escaped.pop())
        visible, ignored = self.variables.read()
        if not memory.has("variables") or (visible is not memory.variables and not is_same(visible, memory.variables)):
            memory.variables = visible
        if self._ignores and not (memory.has("ignored") and is_same(ignored, memory.ignored.changes)):
            memory.ignored = IgnoredChanges(ignored)
        self.save_streams(memory)
        values = self._context_values() if len(self.context) else ()
        if not values:
            if memory.context:
                del memory.context
        elif not is_same(values, memory.context):
            memory.context = values

    def save_streams(self, memory: NodeMemory) -> None:
        """Keep the standard streams that the running node has replaced. A program's process has its own."""
        if self._process is None and (memory.streams or (sys.stdin, sys.stdout, sys.stderr) != self._streams):
            replaced = self._replaced_streams()
            if not is_same(replaced, memory.streams):
                set_or_forget(memory, "streams", replaced)

    def _replaced_streams(self) -> tuple[tuple[str, Any], ...]:
        streams = zip(_STREAMS, (sys.stdin, sys.stdout, sys.stderr), self._streams, strict=True)
        return tuple(
            [
                (name, now)
                for name, now, first in streams
                if now is not first and not hasattr(type(now), "IS_ENVIRONMENT")
            ]
        )

    # --- context variables --------------------------------------------------------------------------------------------

    def _make_context(self, values: Iterable[tuple[Any, Any]]) -> None:
        """Make the context in which the node's code runs: that of a new process, with *values*."""
        self.context = self._context.copy()
        for variable, value in (*self._context.items(), *values):
            if variable is decimal.Context:
                self.context.run(decimal.setcontext, _context_of(value))
            else:
                self.context.run(variable.set, value.copy() if isinstance(value, decimal.Context) else value)

    def _context_values(self) -> tuple[tuple[Any, Any], ...]:
        found: list[tuple[Any, Any]] = []
        for variable, value in sorted(self.context.items(), key=lambda item: item[0].name):
            if isinstance(value, decimal.Context):  # the first use of a Decimal makes it, and its flags keep changing
                found += [(decimal.Context, _settings_of(value))] if _settings_of(value) != self._decimal else []
            elif self._context.get(variable, found) is not value:
                found.append((variable, value))
        return tuple(found)

    # --- imports ------------------------------------------------------------------------------------------------------

    def import_module(self, name: str, load: Callable[[], Any]) -> Any:
        """Import a module in a step, with the effect that an import before the search would have had.

        A library is imported in the real world. The user's module runs on a machine of its own.
        """
        with outside(), GUARD.paused():
            if not _is_user_module(top_level(name)):
                sys.meta_path.insert(0, finder := _GeventRefusal())
                try:
                    with self.survey.importing(top_level(name)):
                        module = load()
                finally:
                    sys.meta_path.remove(finder)
                boundary.LIBRARY_HOOKS.run()
                self.imported.append(name)
                if self.finder.is_tracked(name, None):
                    self._adopt_import(lambda: module)
                self._survey([top_level(name)])
                return module
        node, machine = RUNNING.node, Node("import")
        machine.gaps, machine.folder, machine.given_folders = node.gaps, node.folder, node.given_folders
        machine.memory.files = {path: None for path, file in node.memory.files.items() if file is None}
        machine.is_for_import, own = True, _environment()

        def load_on_machine() -> Any:
            changed = (os.fsdecode(variable) for variable, _ in own.items() ^ _environment().items())
            machine.unseen_variables = node.unseen_variables.union(changed)
            return load()

        RUNNING.node = machine
        try:
            module = self._adopt_import(load_on_machine, is_nested=node.is_for_import)
        finally:
            RUNNING.node = node
        if any(machine.memory.files.values()):
            del sys.modules[name]  # every step must come to the same end
            refuse(f"imports {name}, which writes files while it is imported: let make= or the program write them")
        return module

    def _adopt_import(self, load: Callable[[], Any], *, is_nested: bool = False) -> Any:
        """Return load(), whose changes become first values. If it *is_nested*, it sees those of the outer import."""
        changes, was_reconfigured = () if is_nested else self.suspend(), self.variables.was_reconfigured
        try:
            module = load()
            self.finder.add_module(module)
            return module
        finally:
            self.variables.adopt()
            self.variables.was_reconfigured = was_reconfigured
            self.variables.write(changes)


def _environment() -> dict[bytes, bytes]:
    """Return a copy of `os.environ`. That counts as no read of a variable."""
    return dict(vars(os.environ)["_data"])


class _GeventRefusal:
    """A finder of modules that keeps gevent from patching the process of the search."""

    def find_spec(self, name: str, *_given: Any) -> None:
        if name == "gevent.events":  # each patch imports it first; a library that only imports gevent does not
            sys.modules["gevent.monkey"].saved.clear()  # or the next start would take the patch for done
            refuse("patches Python for gevent, which is not modelled: use threads, and leave the patch out of the test")


@cache
def _install() -> None:
    boundary.install()
    lifetimes.install()
    clients.install()
    if not COMPARING.is_on:  # `forced_order.py` has replaced them
        set_order.replace_iterators(set_order.order_in_step, only_in_steps=True)
    boundary.LIBRARY_HOOKS.add("grpc", _install_grpc)
    redirect(_BOOTSTRAP._find_and_load, _find_and_load)
    for function in (_BOOTSTRAP._find_spec, importlib.machinery.SourceFileLoader.get_code):
        redirect(function, partial(_call_outside, function))


def _install_grpc(_module: Any) -> None:
    with outside():
        from checker.objects.runtimes.rpc.private_api import find_mismatch  # it imports grpc

        if mismatch := find_mismatch():
            boundary.LIBRARY_HOOKS.add("grpc", _install_grpc)  # or the next step would run with the real grpc
            raise UsageError(mismatch)
        from checker.objects.runtimes.rpc import install  # it derives from a private class

        install.install()


def _find_and_load(name: str, importer: Function) -> Any:
    process = RUNNING.node.memory.process
    if process is None:
        return _import_for_all(name, importer)
    return process.import_module(name, partial(_import_for_all, name, importer))


def _import_for_all(name: str, importer: Function) -> Any:
    load = partial(original(_BOOTSTRAP._find_and_load), name, importer)
    return load() if name in sys.modules else _ENTERED[-1].import_module(name, load)


def _call_outside(function: Function, *given: Any, **named: Any) -> Any:
    with outside():
        return function(*given, **named)


def _is_user_module(name: str) -> bool:
    """Check whether a module at the top level is the user's own. It need not be imported."""
    module = sys.modules.get(name)
    spec = importlib.util.find_spec(name) if module is None else getattr(module, "__spec__", None)
    if spec is None:
        return module is not None
    if spec.has_location:
        return is_user_file(spec.origin)
    return is_user_file(next(iter(spec.submodule_search_locations or ()), None))


def _fence(resource: Any, way: Way | None) -> None:
    """Refuse the use of a real file or database that was opened before the search. Without a *way*, allow it again."""
    text = way and f"uses {way.text}, a real file or database that was opened before the search: open it in make="
    if isinstance(resource, C_FUNCTION):
        _fence_c_function(resource, way)
    elif hasattr(resource, "set_authorizer"):

        def deny(*_action: Any) -> int:
            if not RUNNING.is_here:
                return 0
            StepInterrupted(str(text))  # SQLite would swallow it; the user's next line raises it
            return 1

        with suppress(resource.ProgrammingError):  # it is closed
            resource.set_authorizer(deny if text else None)
    elif isinstance(resource, io.IOBase) and not _is_standard_stream(resource):
        for name in _FILE_METHODS:
            if text:
                vars(resource)[name] = partial(_refuse_in_steps, text, resource, name)
            else:
                vars(resource).pop(name, None)


def _refuse_in_steps(text: str, file: Any, method: str, *given: Any) -> Any:
    return refuse(text) if owns_process() else getattr(type(file), method)(file, *given)


def _fence_c_function(function: Any, way: Way | None) -> None:
    """Refuse a call through `ctypes` while its first argument is converted. The audit event has only an address."""
    if way is None:
        function.argtypes = getattr((function.argtypes or [None])[0], "replaced", function.argtypes)
    elif not hasattr((function.argtypes or [None])[0], "replaced"):
        text = f"calls {way.text} through ctypes, which would reach the real machine: {REPLACE}"
        function.argtypes = [types.SimpleNamespace(from_param=refusal(text), replaced=function.argtypes)]


def _is_standard_stream(stream: Any) -> bool:
    return str(getattr(stream, "name", "")) in ("<stdin>", "<stdout>", "<stderr>", "1", "2")


def _context_of(settings: tuple[Any, ...]) -> decimal.Context:
    digits, rounding, least, most, capitals, clamp, traps = settings
    return decimal.Context(digits, rounding, least, most, capitals, clamp, None, list(traps))


def _settings_of(context: decimal.Context) -> tuple[Any, ...]:
    traps = tuple(trap for trap, is_on in context.traps.items() if is_on)
    return context.prec, context.rounding, context.Emin, context.Emax, context.capitals, context.clamp, traps


def _module_of(function: Any) -> str:
    return str(getattr(function, "__module__", None) or type(function).__module__)


def _modules_in(packages: Iterable[str]) -> list[types.ModuleType]:
    """Return the modules named in *packages*, and the loaded ones below them."""
    found = []
    for package in packages:
        if not _loaded_modules(package):
            _import_library(package)
        found += _loaded_modules(package)
    return found


def _loaded_modules(package: str) -> list[types.ModuleType]:
    return [
        module
        for name, module in sorted(sys.modules.items())
        if isinstance(module, types.ModuleType) and (name == package or name.startswith(f"{package}."))
    ]


def _import_library(name: str) -> None:
    """Import a library that only the nodes would import. Refuse the user's module, which may start a real server."""
    try:
        if not _is_user_module(top_level(name)):
            importlib.import_module(name)
            return
    except (ImportError, TypeError, ValueError) as error:  # the last two are for a relative or empty name
        near = difflib.get_close_matches(name, sorted(sys.modules), n=1, cutoff=0.8)
        advice = did_you_mean(name, near) if near else "install it, or correct the name"
        raise UsageError(f"control names {name!r}, which cannot be imported: {error}; {advice}") from error
    raise UsageError(
        f"control names your module {name!r}, which is not imported; import it first, or leave it out if it belongs "
        "to a program: each node has its own copy of those"
    )
