"""Keeps the methods that attrs generates for our classes on disk. Compiling them takes a fifth of a short command.

Each code object is stored under its source text, so none can be stale. attrs has no hook for this: its module
gets a global `compile`, which hides the built-in one. A release of attrs that compiles elsewhere only loses the cache.
"""

from __future__ import annotations

import marshal
import re
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from importlib.util import MAGIC_NUMBER
from types import CodeType
from typing import Any, Final

from checker.model.support.disk_cache import cache_folders, read_cached, write_cached

MAX_ENTRIES: Final = 4_000  # a larger file has mostly those of other releases
_NAME: Final = f"methods-{MAGIC_NUMBER.hex()}-{sys.flags.optimize}.marshal"
_OUR_CLASS: Final = re.compile(r"<attrs generated \w+ (raftframe|checker|scenarios)\.")
_HASH_SALT: Final = re.compile(r"(hash\(\(\s*)(-?\d+),")  # a hash of the class's name, which differs between processes
_PLACEHOLDER: Final = 1 << 70


@contextmanager
def cached_methods() -> Iterator[None]:
    """Use the cache for the classes that are defined within this context, and add the new ones at its end."""
    folders = [folder.absolute() for folder in cache_folders()]  # the command may change the current folder
    stored: dict[tuple[str, ...], bytes] = {}
    for content in filter(None, (read_cached(folder / _NAME) for folder in folders)):
        stored |= marshal.loads(content)
    added: dict[tuple[str, ...], bytes] = {}

    def compile_or_load(source: str, filename: str, mode: str, *flags: Any, **options: Any) -> CodeType:
        code: CodeType
        if flags or options or not _OUR_CLASS.match(filename):
            code = compile(source, filename, mode, *flags, **options)
            return code
        salt = _HASH_SALT.search(source)
        key = _HASH_SALT.sub(rf"\g<1>{_PLACEHOLDER},", source, count=1), filename, mode
        if key not in stored:
            stored[key] = added[key] = marshal.dumps(compile(*key, dont_inherit=True))
        code = marshal.loads(stored[key])
        return code if salt is None else _with_salt(code, int(salt[2]))

    namespace = getattr(sys.modules.get("attr._make"), "__dict__", {})
    namespace["compile"] = compile_or_load
    try:
        yield
    finally:
        namespace.pop("compile", None)
        if added:
            write_cached(folders, _NAME, marshal.dumps(stored if len(stored) < MAX_ENTRIES else added))


def _with_salt(code: CodeType, salt: int) -> CodeType:
    """Return *code* with *salt* instead of the placeholder. In a class without fields, its tuple is a constant too."""
    salted: dict[object, object] = {_PLACEHOLDER: salt, (_PLACEHOLDER,): (salt,)}
    parts = (_with_salt(part, salt) if type(part) is CodeType else salted.get(part, part) for part in code.co_consts)
    return code.replace(co_consts=tuple(parts))
