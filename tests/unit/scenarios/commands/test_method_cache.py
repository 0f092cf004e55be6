"""Classes whose methods come from the cache behave like those that attrs compiles."""

import attr
import attrs
import pytest

from checker.model.support.disk_cache import FOLDER
from scenarios.commands import method_cache
from scenarios.commands.method_cache import cached_methods


def _behaviour(fields):
    kind = attrs.frozen(
        type("Point", (), {"__module__": "checker.made", "__annotations__": dict.fromkeys(fields, int)})
    )
    point = kind(*range(len(fields)))
    return repr(point), hash(point), point == kind(*range(len(fields))), point == kind(*[7] * len(fields))


@pytest.mark.parametrize("fields", ["", "xy"])
def test_another_process_gets_equal_methods_without_compiling(fields, tmp_path, monkeypatch):
    monkeypatch.setenv(FOLDER, str(tmp_path))
    monkeypatch.setattr("linecache.cache", {})
    with cached_methods():
        _behaviour(fields)
    monkeypatch.setattr("linecache.cache", {})
    monkeypatch.setattr(attr._make, "hash", lambda _name: -12345, raising=False)  # as under another hash seed
    monkeypatch.setattr(method_cache, "compile", None, raising=False)

    with cached_methods():
        cached = _behaviour(fields)

    assert cached == _behaviour(fields)
    assert len([*tmp_path.iterdir()]) == 1


def test_a_changed_class_gets_new_methods(tmp_path, monkeypatch):
    monkeypatch.setenv(FOLDER, str(tmp_path))

    for fields in ("xy", "xz"):
        monkeypatch.setattr("linecache.cache", {})
        with cached_methods():
            cached = _behaviour(fields)

        assert cached == _behaviour(fields)
