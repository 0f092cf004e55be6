"""Builds the program of a `PipeSystem` with the toolchain of its language.

Go and Cargo know best whether a source has changed, so they are asked once in each process. Maven takes seconds to
say so, and runs only if a digest of the sources differs. The program is then copied to a path that its contents name.
So a search that starts it again gets the same one, even if another process has built a newer one meanwhile.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
import shlex
import shutil
import subprocess
import time
import zipfile
from argparse import SUPPRESS, ArgumentParser
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path
from typing import BinaryIO, Final

from checker.errors import ForcedStop, UsageError
from checker.model.support.activity import ACTIVITY, CommandPhase
from checker.model.support.disk_cache import user_cache
from checker.model.support.inherited import environment_of_tools
from checker.model.support.machine import lock_file, require_unix
from checker.model.support.programs import Stopping
from checker.pipes.rust_races import race_warnings

BUILD_S: Final = 3600.0
KEPT_PROGRAMS: Final = 4  # of one folder; an older one may still be in use
JAVA_OPTIONS: Final = (
    "-enableassertions",
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",  # the optimizing compiler takes more time than it saves in a minute
    "-XX:-OmitStackTraceInFastThrow",
    "-XX:+UnlockExperimentalVMOptions",
    "-XX:hashCode=2",  # all identity hashes are equal, so the order of a HashMap of enums is the same in each process
)
INSTALLATIONS: Final = {
    "go": "Go 1.27 from https://go.dev/dl",
    "cargo": "Rust 1.100 from https://rustup.rs",
    "javac": "a JDK of Java 25 from https://adoptium.net",
    "mvn": "Apache Maven 3.10",
}
SOURCE_WARNINGS: Final[dict[str, list[str]]] = {}  # by the path of a program that this process has built


def build_program(source: str | Path, *flags: str, strict: bool = False) -> Path:
    """Build the program in Go, Rust or Java unless it is up to date, and return the path of its executable.

    *source* is the folder with `Cargo.toml`, `pom.xml` or a main package of a Go module, or a file in it. *flags* go
    to `go build`, `cargo build` or `mvn`. Raise UsageError if the toolchain is missing, or with its text if the build
    fails.

    A blocking lock or an atomic in a tokio service can hide a race from the search. Reports warn of it. With *strict*,
    raise UsageError instead.
    """
    path = Path(source).resolve()
    program = _build_once(path.parent if path.is_file() else path, flags)
    if strict and (warnings := SOURCE_WARNINGS[str(program)]):
        raise UsageError("\n".join([*warnings, "to get only a warning, remove strict=True from build_program"]))
    return program


@cache
def _build_once(folder: Path, flags: tuple[str, ...]) -> Path:
    manifest = next((name for name in _BUILDERS if (folder / name).is_file()), None)
    if manifest is None and _is_go_package(folder):
        manifest = "go.mod"
    if manifest is None:
        raise UsageError(f"{folder} has no go.mod, Cargo.toml or pom.xml; name the folder of your program")
    with work_folder(folder.name, folder, *flags) as work:
        built = _BUILDERS[manifest](folder, work, flags)
        program = _keep(built, work / "programs", folder.name)
    SOURCE_WARNINGS[str(program)] = SOURCE_WARNINGS.pop(str(built), [])
    return program


@cache
def build_go_tests(folder: Path, *flags: str) -> Path:
    """Build the tests of the Go package in *folder*, and return the path of their executable. Raise UsageError."""
    if not _is_go_package(folder) or not any(folder.glob("*_test.go")):
        raise UsageError(f"{folder} has no tests of a Go module; run this in the folder of the test")
    with work_folder(folder.name, folder, "test", *flags) as work:
        overlay, variables = go_overlay(folder, work, *flags, "-test", ".")
        arguments = ("-c", "-vet=off", "-buildvcs=false", *overlay, *flags, "-o", str(work / "program"), ".")
        run_tool(folder, "go", "test", *arguments, variables=variables)
        return _keep(work / "program", work / "programs", folder.name)


def _is_go_package(folder: Path) -> bool:
    return any(folder.glob("*.go")) and any((above / "go.mod").is_file() for above in (folder, *folder.parents))


@contextmanager
def work_folder(name: str, *key: object) -> Iterator[Path]:
    """Yield the folder of the user's cache that belongs to *key*. Other processes wait for it until the block ends."""
    require_unix("a system of programs")
    folder = user_cache() / "builds" / f"{name}-{_digest(repr(key).encode())}"
    try:
        folder.mkdir(parents=True, exist_ok=True)
        lock = (folder / "lock").open("wb")
    except OSError as error:
        raise UsageError(f"{folder} cannot be written: {error.strerror}; set XDG_CACHE_HOME to a folder") from error
    with lock:
        _wait_for_lock(lock, folder)
        yield folder


def _wait_for_lock(lock: BinaryIO, folder: Path) -> None:
    """Take the *lock* of *folder*. Raise UsageError if another process keeps it for longer than a build may take."""
    end_s = time.monotonic() + BUILD_S
    while True:
        with suppress(BlockingIOError):
            return lock_file(lock)
        if time.monotonic() > end_s:
            raise UsageError(
                f"another process has been building in {folder} for {BUILD_S:g} s; "
                "end it, or set XDG_CACHE_HOME to another folder"
            )
        time.sleep(0.05)


def missing_tool(*tools: str) -> str | None:
    """Return what to install, if one of the *tools* is not on the PATH."""
    missing = [tool for tool in tools if shutil.which(tool) is None]
    ways = ", and ".join(INSTALLATIONS[tool] for tool in missing)
    return f"the PATH has no {' and no '.join(missing)}; install {ways}" if missing else None


def _require_tools(folder: Path, *tools: str) -> None:
    if way_out := missing_tool(*tools):
        raise UsageError(f"{folder} cannot be built: {way_out}")


def run_tool(folder: Path, *command: str | Path, variables: Mapping[str, str] | None = None) -> str:
    """Run a tool in *folder* with further environment *variables*, and return what it prints.

    Raise UsageError if it is missing or fails.
    """
    _require_tools(folder, str(command[0]))
    name = f"`{command[0]} {command[1]}`"
    try:
        with ACTIVITY.during(CommandPhase.BUILDING):
            done = subprocess.run(
                command,
                cwd=folder,
                env={**environment_of_tools(), **(variables or {})},
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                errors="replace",
                check=False,
                timeout=BUILD_S,
            )
    except subprocess.TimeoutExpired:
        raise UsageError(f"{name} has not ended for {BUILD_S:g} s in {folder}; run it there to see why") from None
    if done.returncode and Stopping.is_wanted:  # a terminal sends Ctrl-C to the tool too
        raise ForcedStop
    if done.returncode:
        text = done.stdout + done.stderr if command[0] == "mvn" else done.stderr  # Maven has its errors on stdout
        raise UsageError(f"{name} fails in {folder}:\n{text.rstrip()}")
    return done.stdout


def go_overlay(folder: Path, work: Path, *listed: str) -> tuple[list[str], dict[str, str]]:
    """Return the flags and environment variables for Go, if the packages that `go list` finds run goroutines."""
    if "raftframe/goroutines" not in run_tool(folder, "go", "list", "-buildvcs=false", "-deps", *listed).split():
        return [], {}
    variables = _toolchain_variables(folder)
    overlay = run_tool(folder, "go", "run", "raftframe/goroutines/overlay", work / "overlay", variables=variables)
    return ["-overlay", overlay.strip()], variables


def _toolchain_variables(folder: Path) -> dict[str, str]:
    """Return the variables that reach a toolchain in the module cache through a link, since Go overlays no path there.

    All programs share the link. Its path is a part of the keys of Go's build cache.
    """
    root, modules = run_tool(folder, "go", "env", "GOROOT", "GOMODCACHE").splitlines()
    if not modules or not Path(root).is_relative_to(modules):
        return {}
    with work_folder("toolchain", root) as work:
        link = work / "go"
        if not link.is_symlink():
            link.symlink_to(root)
    return {"GOROOT": str(link), "GOTOOLCHAIN": "local", "PATH": f"{link / 'bin'}{os.pathsep}{os.environ['PATH']}"}


def _go(folder: Path, work: Path, flags: tuple[str, ...]) -> Path:
    overlay, variables = go_overlay(folder, work, *flags, ".")
    program = work / "program"
    run_tool(folder, "go", "build", "-buildvcs=false", *overlay, *flags, "-o", program, ".", variables=variables)
    with program.open("rb") as file:
        if file.read(7) == b"!<arch>":
            raise UsageError(f"{folder} has a library; name the folder of a package main, such as cmd/sim")
    return program


def _cargo_variables(folder: Path, given: dict[str, str]) -> dict[str, str]:
    """Return the variables that give the workspace a subfolder of its own, if it may share Cargo's output folders.

    Cargo knows a source by its relative path and its time, so it would take another checkout's binary as up to date.
    """
    metadata = json.loads(run_tool(folder, "cargo", "metadata", "--no-deps", "--format-version=1", variables=given))
    root = metadata["workspace_root"]
    return given | {
        name: f"{metadata[key]}/raftframe/{_digest(os.fsencode(root))}"
        for name, key in (("CARGO_TARGET_DIR", "target_directory"), ("CARGO_BUILD_BUILD_DIR", "build_directory"))
        if not Path(metadata.get(key, root)).resolve().is_relative_to(root)
    }


def _rust(folder: Path, work: Path, flags: tuple[str, ...]) -> Path:
    """Return a copy of the binary, since a build with other flags may replace it."""
    parser = ArgumentParser(allow_abbrev=False, argument_default=SUPPRESS)
    parser.add_argument("--target-dir", dest="CARGO_TARGET_DIR")  # the flag would outrank the variable
    given, others = parser.parse_known_args(flags)
    with work_folder("cargo", folder):
        command = "cargo", "build", "--quiet", "--message-format=json-render-diagnostics"
        printed = run_tool(folder, *command, *others, variables=_cargo_variables(folder, vars(given)))
        messages = [json.loads(line) for line in printed.splitlines() if line.startswith("{")]
        programs = [message["executable"] for message in messages if message.get("executable")]
        if len(programs) != 1:
            raise UsageError(f'{folder} has {len(programs)} binaries; name one with build_program(..., "--bin=NAME")')
        SOURCE_WARNINGS[str(work / "program")] = race_warnings(folder, Path(programs[0]), messages)
        return Path(shutil.copyfile(programs[0], work / "program"))


def _java(folder: Path, work: Path, flags: tuple[str, ...]) -> Path:
    """Return a script that starts the main class."""
    _require_tools(folder, "javac", "mvn")
    pom = (folder / "pom.xml").read_text(encoding="utf-8", errors="replace")
    main = re.search(r"<exec\.mainClass>\s*(\S+?)\s*<", pom)
    if main is None:
        raise UsageError(f"{folder / 'pom.xml'} names no main class; add <exec.mainClass> to its <properties>")
    named = re.findall(r"<(?:source|sourceDirectory)>\s*(?:\$\{(?:project\.)?basedir\}/)?(.+?)\s*<", pom)
    files = sorted(path for root in ("src", *named) for path in (folder / root).rglob("*") if path.is_file())
    sources = b"".join(bytes(path) + path.read_bytes() for path in files)
    classes = work / _digest(f"{JAVA_OPTIONS}{pom}".encode() + sources)
    script = classes / "start"
    if not script.exists():
        shutil.rmtree(folder / "target" / "classes", ignore_errors=True)  # Maven keeps the classes of deleted files
        listing = ("dependency:build-classpath", "-DincludeScope=runtime", f"-Dmdep.outputFile={work / 'libraries'}")
        run_tool(folder, "mvn", "compile", "--quiet", "--batch-mode", "-Dstyle.color=never", *listing, *flags)
        shutil.copytree(folder / "target" / "classes", classes, dirs_exist_ok=True)
        path = f"{classes}:{(work / 'libraries').read_text()}".rstrip(":")
        script.write_text(_java_script(classes, f"-Draftframe.sources={folder}/src/main/java", "-cp", path, main[1]))
    return script


def _java_script(classes: Path, *arguments: str) -> str:
    """Return the text of a script that runs `java`. A program with the library in its *classes* gets its agent."""
    command = ["java", *JAVA_OPTIONS]
    if not (classes / "raftframe" / "Agent.class").exists():
        return f'#!/bin/sh\nexec {shlex.join([*command, *arguments])} "$@"\n'
    with zipfile.ZipFile(classes / "agent.jar", "w") as jar:
        jar.writestr("META-INF/MANIFEST.MF", "Premain-Class: raftframe.Agent\nCan-Retransform-Classes: true\n")
    command += [f"-javaagent:{classes / 'agent.jar'}", "-Draftframe.answers=/dev/fd/3"]
    return f'#!/bin/sh\nexec {shlex.join([*command, *arguments])} "$@" 3>&1 1>&2\n'


_BUILDERS: Final[dict[str, Callable[[Path, Path, tuple[str, ...]], Path]]] = {
    "go.mod": _go,
    "Cargo.toml": _rust,
    "pom.xml": _java,
}


def _keep(built: Path, folder: Path, name: str) -> Path:
    """Return a copy of the program in *folder* that no build changes, and delete the oldest ones."""
    content = built.read_bytes()
    program = folder / f"{name}-{_digest(content)}"
    if not program.exists():
        folder.mkdir(exist_ok=True)
        partial = folder / "partial"
        partial.write_bytes(content)
        partial.chmod(0o755)
        partial.replace(program)
    program.touch()
    for old in sorted(folder.iterdir(), key=lambda path: path.stat().st_mtime_ns)[:-KEPT_PROGRAMS]:
        old.unlink()
    return program


def _digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()[:12]
