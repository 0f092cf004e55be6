"""Each process of a program has its own `hash` of strings."""

from contextlib import closing

import pytest

from checker import Bounds, Unbounded, check
from checker.model.environment import SEED_PREFIX

from .launching import WAIT, after, programs, write


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("RAFTFRAME_SECOND_PROCESS", "off")


KEYS = """
    import dataclasses, enum, functools, pathlib
    Color = enum.Enum("Color", "RED")
    RANKS = {Color.RED: 1}
    @dataclasses.dataclass(frozen=True)
    class Data:
        name: str
        def number(self): return hash(self.name)
    class Key:
        def __init__(self, name): self.name = name
        def __eq__(self, other): return self.name == getattr(other, "name", other)
        def __hash__(self): return self.number() * RANKS[Color.RED]
        def number(self): return hash(self.name)
    class Alias(Key):
        __hash__ = lambda self: hash(self.name)
    class Lazy(Key):
        cached = functools.cached_property(Key.number)
        def __hash__(self): return self.cached
    class Eager(Key):
        def __init__(self, name): self.name, self.stored = name, hash(name)
        def __hash__(self): return self.stored
"""


@pytest.mark.parametrize(("setting", "count"), [("", 3), ("PYTHONHASHSEED=random", 3), ("PYTHONHASHSEED=0", 1)])
def test_each_process_hashes_strings_differently_unless_its_command_sets_a_seed(setting, count, monkeypatch):
    monkeypatch.setenv("PYTHONHASHSEED", "1")
    write(f"""{KEYS}
    texts = [*map(hash, ["k", b"k", (1, ("k",)), frozenset("k"), Data("k"), Key("k"), Alias("k"), Color.RED])]
    others = hash((-1, 2.5, "", frozenset([3])))
    """)
    system = programs(f"{setting} main.py")

    states = after(system), after(system, name="b"), after(system, "restart")

    assert {len(set(values)) for values in zip(*(state.texts for state in states), strict=True)} == {count}
    assert {state.others for state in states} == {hash((-1, 2.5, "", frozenset([3])))}


@pytest.mark.parametrize("kind", ["Data", "Key", "Alias", "Lazy", "Eager", "pathlib.PurePath"])
def test_hash_methods_keep_working_in_sets(kind):
    write(f"""{KEYS}
    key = {kind}("k")
    assert hash(key) == hash(key) == hash({kind}("k"))
    keys = {{key}}
    assert {kind}("k") in keys and ("k" in keys) == isinstance(key, Key)
    """)
    system = programs()

    assert after(system).keys == after(system, name="b").keys
    assert ("was not varied" in system.not_explored()) == (kind in ("Lazy", "Eager"))


@pytest.mark.parametrize(("start", "count"), [("", 2), ("note()", 1)])
def test_the_seed_of_a_run_varies_hashes_only_before_their_first_use(start, count):
    write(f"seen = set()\ndef note(): seen.add(hash('k'))\n{start}{WAIT}")
    system = programs(events={"note": lambda main: main.note()})

    states = [after(system, f"{SEED_PREFIX}{seed}", "note", f"{SEED_PREFIX}3", "note") for seed in (1, 2)]

    assert len(states[0].seen | states[1].seen) == count


@pytest.mark.parametrize("is_live", [False, True])
def test_a_property_that_calls_the_program_gets_the_hashes_of_that_node(is_live):
    write(f"""{KEYS}
    def number(): return hash("k")
    key, data, first = Key("k"), Data("k"), number()
    input()
    """)
    system = programs()

    with closing(system.live()) as live:
        state = live.begin(0)["a"] if is_live else after(system)

        assert state.number() == state.key.number() == state.first
        assert state.data.number() == state.first


@pytest.mark.parametrize(("function", "verdict"), [("hash", "fail"), ("zlib.crc32", "pass")])
def test_random_runs_find_nodes_that_disagree_on_a_shard(function, verdict):
    def agree(nodes):
        return len({node.shard for node in nodes.values()} - {None}) < 2

    write(f"import zlib\nshard = None\ndef route():\n global shard\n shard = {function}(b'k') % 2{WAIT}")
    system = programs(events={"route": lambda main: main.route()}, interleave="none")
    bounds = Bounds({"route": 4, "restarts": 0, "power_failures": 0})

    assert check(system, properties=[agree], bounds=bounds, strategy=Unbounded(runs=10, workers=1)).verdict == verdict


def test_values_of_the_standard_library_vary_if_their_hash_depends_on_the_seed():
    write("""
    import datetime as d, ipaddress, pathlib as p, re, uuid
    assert hash(p.PureWindowsPath("K")) == hash(p.PureWindowsPath("k")) and hash(p.Path("k")) == hash(p.PurePath("k/"))
    varied = [*map(hash, [p.Path("k"), d.date.min, d.datetime.min, d.time(), re.compile("k"), ipaddress.ip_address(1)])]
    fixed = [*map(hash, [uuid.UUID(int=1), d.timedelta(1), d.datetime(2000, 1, 1, tzinfo=d.UTC)])]
    """)
    system = programs()

    first, second = after(system), after(system, name="b")

    assert {*first.varied}.isdisjoint(second.varied)
    assert first.fixed == second.fixed
    assert "was not varied" not in system.not_explored()
