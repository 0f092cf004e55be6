"""Finds out how another machine can install a project's packages, and this very raftframe: from a URL or a wheel."""

from __future__ import annotations

import base64
import hashlib
import importlib.metadata
import io
import json
import os
import re
import tomllib
import zipfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from checker.errors import UsageError
from checker.model.support.decoding import decode_text
from checker.model.support.own_code import PACKAGES, ROOT
from checker.pipes.libraries import INSTALLED_SDK, sdk_folder

_MANUAL: Final = "raftframe_manual"
_EXAMPLES: Final = "raftframe_examples"
_BUILT: Final = ("__pycache__", "target", "Cargo.lock")
_PUBLIC_URL: Final = re.compile(r"https://[\w./~%+-]+")  # without a user, a port or a query, which may hold a secret


def manual_folder() -> Path:
    """Return the folder of the manual: that of a clone, or else the one that the wheel has installed."""
    return ROOT / ("docs" if (ROOT / "pyproject.toml").exists() else _MANUAL)


def example_files() -> list[Path]:
    """Return the Python examples that the manual runs: those of a clone, or else those that the wheel has installed."""
    return sorted((ROOT / ("examples" if (ROOT / "pyproject.toml").exists() else _EXAMPLES)).glob("*.py"))


def source_files(folder: Path) -> Iterator[tuple[str, Path]]:
    """Yield each file below *folder* with its name there, but for hidden ones and those that a build has made."""
    for path in sorted(folder.iterdir()):
        if path.name in _BUILT or path.name.startswith("."):
            continue
        if path.is_dir():
            yield from ((f"{path.name}/{name}", file) for name, file in source_files(path))
        elif path.is_file():
            yield path.name, path


def source_url() -> str | None:
    """Return the URL of the commit or the archive that pip has installed (PEP 610), or None for any other source."""
    with suppress(ValueError, KeyError, TypeError):
        origin = json.loads(importlib.metadata.distribution("raftframe").read_text("direct_url.json") or "")
        if not _PUBLIC_URL.fullmatch(origin["url"]) or "subdirectory" in origin:
            return None
        if "archive_info" in origin:
            return str(origin["url"])
        url = f"{origin['vcs_info']['vcs']}+{origin['url']}@{origin['vcs_info']['commit_id']}"
        return url if re.fullmatch(r"[\w./~%+:@-]+", url) else None
    return None


def project_packages(folder: Path) -> list[str]:
    """Return the arguments of `pip install` for the packages that the project in *folder* declares.

    A project that can be built is installed in place, because raftframe takes the code in site-packages for a library.
    """
    declared: dict[str, Any] = {}
    file = folder / "pyproject.toml"
    with suppress(OSError, ValueError, UsageError):  # pip or the settings report it
        declared = tomllib.loads(decode_text(file.read_bytes(), file))
    requirements = folder / "requirements.txt"
    listed = ["-r", os.path.relpath(requirements)] if requirements.is_file() else []
    if "build-system" in declared or (folder / "setup.py").is_file():
        return [*listed, "-e", os.path.relpath(folder)]
    return [*listed, *map(str, declared.get("project", {}).get("dependencies", ()))]


def wheel_name() -> str:
    """Return the name that pip demands of the file with `wheel()`."""
    return f"raftframe-{importlib.metadata.version('raftframe')}-py3-none-any.whl"


def wheel() -> bytes:
    """Return a wheel of the installed files. Building one from the source would need a clone and a network."""
    installed = importlib.metadata.distribution("raftframe")
    about = f"raftframe-{installed.version}.dist-info"
    files = {name: path.read_bytes() for name, path in _installed_files()}
    for name in ("METADATA", "entry_points.txt", "licenses/LICENSE", "WHEEL"):
        if (text := installed.read_text(name)) is not None:
            files[f"{about}/{name}"] = text.encode()
    record = "".join(f"{name},sha256={_digest(data)},{len(data)}\n" for name, data in files.items())
    files[f"{about}/RECORD"] = f"{record}{about}/RECORD,,\n".encode()
    with zipfile.ZipFile(packed := io.BytesIO(), "w") as archive:
        for name, data in files.items():
            entry = zipfile.ZipInfo(name)  # it has a fixed date, so the same files give the same wheel
            entry.external_attr = 0o100644 << 16
            archive.writestr(entry, data, zipfile.ZIP_DEFLATED, compresslevel=1)
    return packed.getvalue()


def _installed_files() -> Iterator[tuple[str, Path]]:
    yield "raftframe_entry.py", ROOT / "raftframe_entry.py"
    yield from ((f"{_EXAMPLES}/{path.name}", path) for path in example_files())
    folders = {package: ROOT / package for package in PACKAGES} | {
        _MANUAL: manual_folder(),
        INSTALLED_SDK: sdk_folder(),
    }
    for top, folder in folders.items():
        yield from ((f"{top}/{name}", path) for name, path in source_files(folder))


def _digest(data: bytes) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
