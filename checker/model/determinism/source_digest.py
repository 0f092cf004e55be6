"""Hashes everything that the steps of a system depend on, so that results can be kept for another process.

This is all code and data that the system reaches in memory (`reachable_code.py`), the versions of Python and attrs, and
the source of raftframe, whose engine has made the results. It has no properties, unless the system refers to them.
"""

from __future__ import annotations

import hashlib
import sys
from pathlib import Path

import attrs

from checker.errors import CheckerError
from checker.model.determinism.reachable_code import ReachableCode, origin_of
from checker.model.determinism.second_process import user_files
from checker.model.state_space import GlobalState, StateSpace
from checker.model.support.own_code import PACKAGES, ROOT


class NoDigestError(CheckerError):
    """The steps may depend on something that no hash covers. The message says what."""


def digest_of_system(space: StateSpace) -> str:
    """Return a hash of everything that the steps in *space* depend on. Raise NoDigestError if that is not known."""
    start = space.start or GlobalState(())
    given = (*start.states, *(message for _channel, content in start.channels for message in content.messages()))
    code = ReachableCode(space.system, given)  # a given state may have code that the system never names
    if code.unknown is not None:
        raise NoDigestError(code.unknown)
    digest = hashlib.sha256(repr((code.digest, sys.version, sys.platform, attrs.__version__)).encode())
    for path in sorted(path for package in PACKAGES for path in (ROOT / package).rglob("*.py")):
        digest.update(hashlib.sha256(path.read_bytes()).digest())
    return digest.hexdigest()


def digest_of_question(question: str) -> str:
    """Return a hash of *question* and of the files of the user's modules, including those of the properties."""
    digest = hashlib.sha256(question.encode())
    for name, (file, _changed) in sorted(user_files().items()):
        if origin_of(name) == "foreign" and not {"site-packages", "dist-packages"} & {*Path(file).parts}:
            digest.update(hashlib.sha256(Path(file).read_bytes()).digest())
    return digest.hexdigest()
