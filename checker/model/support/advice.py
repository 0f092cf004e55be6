"""Lets an SDK name its own API in the advice of errors and warnings.

A message has a key for each phrase that names a part of the Python API. An SDK that calls raftframe passes its own
phrases by these keys, as `sdk/go/raftframetest/advice.go` does. So it never rewrites a finished sentence, which may be
wrapped or contain the user's text. Projects keep copies of the SDK, so a key and its fields must keep their names.
"""

from __future__ import annotations

import json
import os
from contextlib import suppress
from typing import Final

_PHRASES: Final = os.environ.get("RAFTFRAME_ADVICE", "{}")


def phrase(key: str, python: str | None = None, **fields: object) -> str:
    """Return the SDK's phrase for *key* with *fields* filled in. Without one, return *python*, or else *key*."""
    with suppress(ValueError, LookupError, TypeError):  # A newer SDK may use other fields.
        return str(json.loads(_PHRASES)[key]).format_map(fields)
    return key if python is None else python


def with_feature(name: str | None) -> str:
    """Return the argument that declares the feature *name* of a Raft."""
    return phrase("feature", f"features=[{name!r}]", name=name)


IN_SERVER: Final = phrase("in_server", "in server=")
IN_MESSAGE: Final = phrase("in_message", "in message=")
