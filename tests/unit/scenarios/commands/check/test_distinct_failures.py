"""A known failure excuses only itself, and stays known after another seed or a harmless edit."""

import importlib
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from checker import Bounds, EventKind, Full, Invariant, Reduced, Step, Unbounded, check
from scenarios.commands.check import command as check_command
from scenarios.commands.run import command as run_command

RECORD, KNOWN = "--record-failures=known.json", "--known-failures=known.json"

ACCOUNT = """
from checker import ObjectSystem
class Account:
    def __init__(self, name, node):
        self.balance, self.fees = 0, 0
    def charge(self):
        self.fees = min(self.fees + 1, 2)
    def refund(self):
        if self.fees:
            self.fees, self.balance = 0, -1 if "overdraws" in BUGS else 0
    def audit(self):
        assert self.balance >= 0
        assert self.fees < 1
def make(names=("a",)):
    return ObjectSystem(names, Account, events={"charge": Account.charge, "refund": Account.refund})
def make_other():
    return ObjectSystem(["a"], Account, events={"charge": Account.charge, "refund": Account.refund})
system, other = make(), make_other()
audited = ObjectSystem(["a"], Account, events={name: getattr(Account, name) for name in ("charge", "refund", "audit")})
def asserts(nodes):
    assert nodes["a"].balance >= 0, "overdrawn"
    assert nodes["a"].fees < 1, f"{nodes['a'].fees} fees"
def ensure(condition):
    assert condition
def calls(nodes):
    ensure(nodes["a"].balance >= 0)
    ensure(nodes["a"].fees < 1)
def repeats(nodes):
    ok = nodes["a"].balance >= 0
    assert ok
    ok = nodes["a"].fees < 1
    assert ok
def returns(nodes):
    if nodes["a"].balance < 0:
        return "overdrawn"
    return f"{nodes['a'].fees} fees" if nodes["a"].fees else None
"""
STORE = """
from checker import ObjectSystem
from checker.workloads import KeyValue, Service
class Store:
    def __init__(self, name, node):
        self.value = None
    def start(self, request):
        if f"{request.name} hangs" in BUGS:
            return
        if f"{request.name} raises" in BUGS:
            raise KeyError
        if request.name == "get":
            request.ok(77 if "invents" in BUGS and self.value else None if "stale" in BUGS else self.value)
        elif request.name == "put":
            self.value = request.args[1]
            request.ok()
        else:
            swaps = self.value == request.args[1] and "refuses" not in BUGS
            self.value = request.args[2] if swaps else self.value
            request.ok(swaps)
def is_ready(nodes):
    return "never ready" not in BUGS
def make():
    system = ObjectSystem(["a"], Store)
    options = {"start": Store.start, "clients": 1, "faults_at": []}
    return Service(system, KeyValue(keys=["x"]), **options, recovered=is_ready, recovery_rounds=3)
system = make()
"""
SAVING = """
import json, os
from checker import ObjectSystem
class Saver:
    def __init__(self, name, node):
        self.has_litter = os.path.exists("lock") and not os.path.exists("data")
        self.data = json.load(open("data")) if os.path.exists("data") else 0
    def save(self):
        open("lock", "w").close()
        target = "data" if "in place" in BUGS else "draft"
        with open(target, "w") as file:
            file.write("1")
        os.replace(target, "data")
system = ObjectSystem(["a"], Saver, events={"save": Saver.save})
"""
TUNED = """
from checker import EventKind, Step
class Tuned:
    actors, local_kinds = ("a",), (EventKind("work"),)
    def __init__(self, batch=(1, 2)):
        self.settings = {"batch": batch}
    def with_settings(self, values):
        return Tuned((values["batch"],))
    def initial(self, actor):
        return 0
    def step(self, actor, state, event):
        if self.settings["batch"][0] == 1:
            raise KeyError
        return Step(1 // ("divides" not in BUGS))
system = Tuned()
"""


@pytest.fixture(autouse=True)
def in_a_project(tmp_path, monkeypatch):
    (tmp_path / "checkout").mkdir()
    monkeypatch.chdir(tmp_path / "checkout")
    monkeypatch.setenv("RAFTFRAME_SECOND_PROCESS", "off")
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    Path("pyproject.toml").write_text("")
    yield
    sys.modules.pop("subject", None)


def write(code, *bugs, moved_by=0):
    """Write a version of the code into a new copy of the project, since imported files are cached."""
    here = Path.cwd()
    copy = shutil.copytree(here, here.with_name(f"checkout{len(list(here.parent.iterdir()))}"))
    (copy / "subject.py").write_text("\n" * moved_by + f"BUGS = {bugs}\n{code}")
    sys.modules.pop("subject", None)
    os.chdir(copy)


def search(*words, system="system"):
    return CliRunner().invoke(check_command, [f"--system=subject.py:{system}", *words], catch_exceptions=False)


def signatures(*words, system="system"):
    return sorted(one["signature"] for one in json.loads(search(*words, "--json", system=system).stdout)["violations"])


def scenario(lines, system="system"):
    Path("a.scenario").write_text(f"scenario: a\nsystem: subject.py:{system}\n{lines}\n")


def run(*words):
    return CliRunner().invoke(run_command, ["a.scenario", "--workers=1", *words], catch_exceptions=False)


def load(monkeypatch):
    monkeypatch.syspath_prepend(Path.cwd())
    return importlib.import_module("subject")


def stored():
    return json.loads(Path("known.json").read_bytes())


def sampled(seed):
    return "--runs=25", "--workers=1", f"--seed={seed}"


# With all faults, few runs have a charge, a refund and an audit without a restart between them.
FAULT_FREE = (
    *sampled(0),
    *(f"--without={name}" for name in ("restarts", "power_failures", "crash_points", "failed_writes")),
)


@pytest.mark.parametrize("flags", [FAULT_FREE, ("--bound=charge=2", "--bound=refund=1", "--bound=audit=1")])
@pytest.mark.parametrize(
    ("invariant", "new"),
    [
        ("asserts", "asserts [assert nodes['a'].balance >= 0]"),
        ("calls", "calls [ensure(nodes['a'].balance >= 0)]"),
        ("repeats", "repeats [assert ok]"),
        ("returns", "returns [returns 'overdrawn']"),
        (None, "no_handler_error [AssertionError in Account.audit, assert self.balance >= 0]"),
    ],
)
def test_a_known_assertion_hides_no_other_one(flags, invariant, new):
    words = (*flags, *[f"--invariant=subject.py:{invariant}"] * bool(invariant))
    write(ACCOUNT)
    search(*words, RECORD, system="audited")

    write(ACCOUNT.replace('"a"]', "'a' ]"), moved_by=5)
    moved = search(*words, KNOWN, system="audited")
    write(ACCOUNT, "overdraws")

    assert moved.exit_code == 0, moved.output
    assert "can hide another bug" in " ".join(moved.output.split())
    assert new in signatures(*words, KNOWN, system="audited")


@pytest.mark.parametrize("strategy", [Full(), Reduced(), Unbounded(seed=1, runs=20, workers=1)])
def test_each_assertion_has_its_own_shortest_run(strategy, monkeypatch):
    write(ACCOUNT, "overdraws")
    subject = load(monkeypatch)
    bounds = None if isinstance(strategy, Unbounded) else Bounds({"charge": 2, "refund": 2})

    report = check(subject.system, properties=[subject.asserts], bounds=bounds, strategy=strategy, stop_at_first=False)

    assert {found.signature().condition: len(found.schedule) for found in report.violations} == {
        "assert nodes['a'].fees < 1": 1,
        "assert nodes['a'].balance >= 0": 2,
    }


class Counters:
    """Two actors that symmetry reduction merges."""

    actors, local_kinds = ("a", "b"), (EventKind("add", "adds"),)

    def initial(self, actor):
        return 0

    def step(self, actor, state, event):
        return Step(state + 1)

    def rename(self, thing, names):
        return thing


def two_sentences(counts, _history):
    if counts["b"] == 2:
        return f"b has {counts['b']}"
    return "a has begun" if counts["a"] else None


def test_each_failure_of_an_invariant_is_found_at_its_own_actor_under_symmetry():
    properties = [Invariant("small", two_sentences)]

    report = check(Counters(), properties=properties, bounds=Bounds({"adds": 2}), stop_at_first=False)

    assert "symmetry" in report.reduced_by
    assert {str(found.signature()): [one.actor for one in found.schedule] for found in report.violations} == {
        "small [returns 'a has begun']": ["a"],
        "small [returns 'b has {}']": ["b", "b"],
    }


@pytest.mark.parametrize("flags", [sampled(0), sampled(1), ("--bound=calls=3",)])
def test_a_stale_get_is_blamed_on_no_later_operation(flags):
    write(STORE, "stale")

    assert signatures(*flags, "--keep-going") == ["linearizable [result of get]"]


@pytest.mark.parametrize(
    ("known", "bug", "new"),
    [
        ("stale", "refuses", "linearizable [result of cas]"),
        ("stale", "invents", "linearizable [result of get: never written]"),
        ("stale", "never ready", "recovers [waits for is_ready]"),
        ("put hangs", "get hangs", "recovers [waits for get]"),
        ("get hangs", "put hangs", "recovers [waits for put]"),
        ("get hangs", "never ready", "recovers [waits for is_ready]"),
    ],
)
def test_a_known_failure_of_a_service_hides_no_other_one(known, bug, new):
    write(STORE, known)
    search(*sampled(0), RECORD)

    write(STORE, known, moved_by=3)
    moved = search(*sampled(1), KNOWN)
    write(STORE, known, bug)

    assert moved.exit_code == 0, moved.output
    assert signatures(*sampled(2), KNOWN) == [new]


def test_an_exception_in_a_probe_hides_no_later_hang():
    write(STORE, "get raises", "put hangs")

    found = signatures("--runs=400", "--workers=1", "--keep-going")

    assert found == ["no_handler_error [KeyError in Store.start]", "recovers [waits for put]"]


CALLS = "\n".join(f"client c1 {call} to a\nawait c1" for call in ("put x 1", "get x", "cas x 1 2"))
INVARIANT = "invariant: subject.py:asserts\ncharge a\n"
SWEEP = "sweep crash a\n  save a\nrestart a\nexpect a.has_litter == false"


@pytest.mark.parametrize(
    ("code", "lines", "known", "bug", "new"),
    [
        (ACCOUNT, f"{INVARIANT}refund a", "", "overdraws", "asserts [assert nodes['a'].balance >= 0]"),
        (ACCOUNT, f"{INVARIANT}explore\n  vary refund a\n  limit refund 1", "", "overdraws", "asserts [assert nodes"),
        (STORE, CALLS, "stale", "refuses", "linearizable [result of cas]"),
        (STORE, "recovers", "get hangs", "put hangs", "recovers [waits for put]"),
        (STORE, "recovers", "stale", "never ready", "recovers [waits for is_ready]"),
        (SAVING, SWEEP, "", "in place", "no_handler_error [JSONDecodeError in Saver.__init__]"),
        (TUNED, "settings: each\nwork a", "", "divides", "no_handler_error [ZeroDivisionError in Tuned.step]"),
    ],
    ids=["assert", "explore", "cas", "hang", "condition", "sweep", "settings"],
)
def test_a_scenario_goes_on_after_its_known_failure(code, lines, known, bug, new):
    write(code, known)
    scenario(lines)
    recorded = run(RECORD)

    write(code, known, moved_by=2)
    moved = run(KNOWN)
    write(code, known, bug)
    broken, _, accepted = run(KNOWN), run(RECORD), run(KNOWN)

    assert [done.exit_code for done in (recorded, moved, broken, accepted)] == [0, 0, 1, 0], broken.output
    assert "1 known bug" in moved.output
    assert f"not in known.json: {new}" in broken.output


def test_an_exception_in_a_restart_is_not_blamed_on_the_interrupted_event():
    write(SAVING, "in place")
    scenario("sweep crash a\n  save a\nrestart a")

    assert ") when it restarted after the " in " ".join(run().output.split())


def test_pytest_shows_the_crash_point_with_the_new_failure():
    write(SAVING)
    scenario(SWEEP)
    run(RECORD)
    write(SAVING, "in place")
    Path("pyproject.toml").write_text('[tool.raftframe]\nknown_failures = "known.json"\n')

    done = subprocess.run([sys.executable, "-m", "pytest", "-q"], capture_output=True, text=True, check=False)

    assert done.returncode == 1
    assert "raised JSONDecodeError" in done.stdout


FEES = "--invariant=subject.py:asserts", "--bound=charge=1"


def test_a_finding_excuses_only_the_systems_that_have_recorded_it():
    write(ACCOUNT)
    search(*FEES, RECORD)

    before = search(*FEES, KNOWN, system="other")
    search(*FEES, RECORD, system="other")
    after = [search(*FEES, KNOWN, system=name).exit_code for name in ("system", "other", "make")]

    assert (before.exit_code, after) == (1, [0, 0, 1])
    assert stored()["systems"] == {"asserts [assert nodes['a'].fees < 1]": ["subject.py:other", "subject.py:system"]}


@pytest.mark.parametrize(("reference", "exit_code"), [("subject:audited", 0), ("old/subject.py:audited", 1)])
def test_a_system_is_identified_by_its_file_and_not_by_its_spelling(reference, exit_code):
    write(ACCOUNT)
    search("--bound=charge=1", "--bound=audit=1", RECORD, system="audited")
    Path("old").mkdir()
    shutil.copy("subject.py", "old")
    sys.modules.pop("subject", None)

    words = [f"--system={reference}", "--bound=charge=1", "--bound=audit=1", KNOWN]

    assert CliRunner().invoke(check_command, words).exit_code == exit_code


@pytest.mark.parametrize("recorded", ["system", "make"])
def test_check_in_python_recognises_the_system_that_the_command_has_recorded(recorded, monkeypatch):
    write(ACCOUNT)
    search(*FEES, RECORD, system=recorded)
    subject = load(monkeypatch)
    systems = subject.system if recorded == "system" else subject.make(), subject.other, subject.make_other()

    options = {"properties": [subject.asserts], "bounds": Bounds({"charge": 1}), "known_failures": "known.json"}

    assert [check(system, **options).verdict for system in systems] == ["pass", "fail", "fail"]


def test_a_scenario_has_an_entry_for_each_system():
    write(ACCOUNT)
    scenario("charge a\nexpect a.fees == 0")
    other = "--system=subject.py:other"
    run(RECORD)

    before, _ = run(KNOWN, other), run(RECORD, other)

    assert (before.exit_code, run(KNOWN, other).exit_code, run(KNOWN).exit_code) == (1, 0, 0)
    assert "known.json has it only for subject.py:system" in before.output
    assert list(stored()["failures"]) == ["a.scenario", "a.scenario on subject.py:other"]


def test_a_finding_of_format_2_is_accepted_with_a_hint_until_it_is_recorded_again(monkeypatch):
    write(STORE, "stale")
    Path("known.json").write_text('{"format": 2, "failures": {}, "findings": {"linearizable": "ticket 7"}}')
    calls = "--bound=calls=2"

    report = check(load(monkeypatch).system, bounds=Bounds({"calls": 2}), known_failures="known.json")
    old, _, new = search(calls, KNOWN), search(calls, RECORD), search(calls, KNOWN)

    assert (report.verdict, "hint:" in str(report)) == ("pass", True)
    assert (old.exit_code, "hint:" in old.output, new.exit_code, "hint:" in new.output) == (0, True, 0, False)
    assert (stored()["format"], stored()["findings"]) == (5, {"linearizable [result of get]": "ticket 7"})


@pytest.mark.parametrize(
    ("code", "lines", "signature"),
    [(SAVING, SWEEP, "expect a.has_litter == false"), (STORE, CALLS, "linearizable")],
    ids=["sweep", "workload"],
)
def test_an_entry_of_format_2_is_accepted_with_a_hint_until_it_is_recorded_again(code, lines, signature):
    write(code, "in place", "stale", "refuses")
    scenario(lines)
    entry = {"checks": [signature.split()[0]], "signatures": [signature], "why": "ticket 7"}
    Path("known.json").write_text(json.dumps({"format": 2, "failures": {"a.scenario": entry}, "not_exercised": {}}))

    old, _, new = run(KNOWN), run(RECORD), run(KNOWN)

    assert (old.exit_code, "hint:" in old.output, new.exit_code, "hint:" in new.output) == (0, True, 0, False)
    entry = stored()["failures"]["a.scenario"]
    assert (len(entry["signatures"]), entry["why"]) == (2, "ticket 7")


TWO_FILES = """
import os
from checker import ObjectSystem
def put(name, *parts):
    draft = name if name in BUGS else f"{name}.new"
    for number, part in enumerate(parts):
        with open(draft, "a" if number else "w") as file:
            file.write(part)
    os.replace(draft, name)
class Saver:
    def __init__(self, name, node):
        self.texts = [open(name).read() for name in "xy" if os.path.exists(name)]
        if "parses" in BUGS:
            self.numbers = list(map(int, self.texts))
    def save(self):
        if "logs" in BUGS:
            put("log", "1")
        put("x", "1")
        put("y", "1")
        for bug in ("first", "second"):
            with open("marks", "a") as file:
                file.write("!" if bug in BUGS else ".")
system = ObjectSystem(["a"], Saver, events={"save": Saver.save})
class Marker(Saver):
    def __init__(self, name, node):
        self.texts = [""] if os.path.exists("marks") and open("marks").read().endswith("!") else []
marking = ObjectSystem(["a"], Marker, events={"save": Marker.save})
def intact(nodes):
    return "" not in nodes["a"].texts
"""
INTACT = "intact [return '' not in nodes['a'].texts]"


@pytest.mark.parametrize(
    ("fault", "system", "common", "known", "other", "new"),
    [
        ("crash", "system", "", "x", "y", f"{INTACT} (at the creation of y)"),
        ("crash", "system", "parses", "x", "y", "[ValueError in Saver.__init__] (at the creation of y)"),
        ("fail", "system", "", "x", "y", f"{INTACT} (at the write of y)"),
        ("fail", "system", "parses", "x", "y", "[ValueError in Saver.__init__] (at the write of y)"),
        ("crash", "marking", "", "first", "second", f"{INTACT} (at the write of marks #2)"),
    ],
)
def test_a_known_point_of_a_sweep_excuses_no_other_one(fault, system, common, known, other, new):
    write(TWO_FILES, common, known)
    scenario(f"invariant: subject.py:intact\nsweep {fault} a\n  save a\nrestart a", system)
    run(RECORD)

    results = []
    for bugs in ((known, "logs"), (known, other), (other,)):
        write(TWO_FILES, common, *bugs)
        results.append(run(KNOWN))

    assert [done.exit_code for done in results] == [0, 1, 1], results[0].output
    assert all(new in done.output for done in results[1:]), results[1].output


BATCHING = """
from checker import EventKind, Step
class Batching:
    actors, local_kinds = ("a",), (EventKind("work", "work"),)
    def __init__(self, batch=(8, 1), mode=MODES):
        self.settings = {"batch": batch, "mode": mode}
    def with_settings(self, values):
        return Batching(**self.settings | {name: (value,) for name, value in values.items()})
    def initial(self, actor):
        return 0
    def step(self, actor, state, event):
        if {"always", *(values[0] for values in self.settings.values())} & {*BUGS}:
            raise KeyError
        return Step(1)
system = Batching()
""".replace("MODES", '("safe", "fast")')


@pytest.mark.parametrize("header", ["settings: each\n", ""])
def test_a_failure_with_one_setting_excuses_none_with_another(header):
    small, fast = "--setting=batch=1", "--setting=mode=fast"
    write(BATCHING, 1)
    scenario(f"{header}work a")
    run(RECORD, *[small] * (not header))

    same = run(KNOWN, small)
    write(BATCHING, "fast")
    other = run(KNOWN, *[fast] * (not header))

    assert (same.exit_code, other.exit_code) == (0, 1), same.output
    assert "(with the settings mode=fast)" in other.output


def test_recording_one_setting_keeps_the_failures_of_another():
    write(BATCHING, 1, "fast")
    scenario("work a")
    flags = ["--setting=batch=1"], ["--setting=mode=fast"], []

    for flag in flags:
        run(RECORD, *flag)
    results = [run(KNOWN, *flag) for flag in flags]

    assert [(done.exit_code, "fixed:" in done.output) for done in results] == [(0, False)] * 3


def test_a_failure_with_every_setting_stays_known_with_a_further_value():
    write(BATCHING, "always")
    scenario("settings: each\nwork a")
    run(RECORD)

    write(BATCHING.replace('"fast")', '"fast", "lazy")'), "always")

    assert run(KNOWN).exit_code == 0


def test_a_finding_with_one_setting_excuses_none_with_another():
    write(BATCHING, 1, "fast")
    search("--bound=work=1", "--setting=batch=1", RECORD)

    results = [search("--bound=work=1", f"--setting={pair}", KNOWN) for pair in ("batch=1", "mode=fast")]

    assert [done.exit_code for done in results] == [0, 1]


OVERDRAWN = "it is overdrawn"


def through_variables(counts):
    if counts["a"]:
        why = f"a has {counts['a']}"
        return why  # noqa: RET504
    if counts["b"]:
        why = "b has " + str(counts["b"])
        return why  # noqa: RET504
    return None


def through_one_return(counts):
    why = None
    if counts["a"]:
        why = "a has {}".format(counts["a"])
    elif counts["b"]:
        why = OVERDRAWN
    return why


def through_a_list(counts):
    problems = []
    if counts["a"]:
        problems.append("a has %d" % counts["a"])  # noqa: UP031
    if counts["b"]:
        problems.append(f"b has {counts['b']}")
    return "; ".join(problems) or None


def problem_of_a(counts):
    return f"a has {counts['a']}" if counts["a"] else None


def problem_of_b(counts):
    return f"b has {counts['b']}" if counts["b"] else None


def through_helpers(counts):
    return problem_of_a(counts) or problem_of_b(counts)


def through_false(counts):
    if counts["a"]:
        return False
    if counts["b"]:  # noqa: SIM103
        return False
    return True


def through_values(counts):
    if counts["a"]:
        return str(counts)
    return repr(counts) if counts["b"] else None


def through_a_helper(counts):
    return all(through_false(one) for one in [counts])


def through_equal_shapes(counts):
    if counts["a"]:
        return f"{counts['a']} != 0"
    return f"{counts['b']} != 0" if counts["b"] else None


@pytest.mark.parametrize("strategy", [Full(), Unbounded(seed=1, runs=20, workers=1)])
@pytest.mark.parametrize("invariant", [value for name, value in [*globals().items()] if name.startswith("through_")])
def test_each_way_to_return_a_failure_is_one_bug_whatever_its_values(invariant, strategy):
    bounds = Bounds({"adds": 3})

    report = check(Counters(), properties=[invariant], bounds=bounds, strategy=strategy, stop_at_first=False)

    assert sorted([one.actor for one in found.schedule] for found in report.violations) == [["a"], ["b"]]


LISTING = """
def found(n):
    problems = []
    if n.balance < 0:
        problems.append(f"{n.balance} != 0")
    if n.fees:
        problems.append(f"{n.fees} != 0")
    return problems
def overdrawn(n):
    return f"it owes {n.balance}" if n.balance < 0 else None
def healthy(n):
    if n.balance < 0:
        return False
    if n.fees:
        return False
    return True
OWES = "it owes"
def inv(nodes):
    n, problems = nodes["a"], []
    if n.fees:
        problems.append(f"{n.fees} fees")
"""


@pytest.mark.parametrize(
    "end",
    [
        "return healthy(n)",
        "return False if not healthy(n) else True",
        "return '; '.join(found(n)) or None",
        "problems += [OWES] if n.balance else []; return '; '.join(problems) or None",
        "problems.append(overdrawn(n)); return '; '.join(filter(None, problems)) or None",
        "problems.extend(['owes'] if n.balance else []); return 'bad: ' + ', '.join(problems) if problems else None",
    ],
)
def test_a_known_sentence_or_return_excuses_no_further_one(end):
    code = f"{ACCOUNT}{LISTING}    {end}\n".replace("self.fees, self.balance = 0,", "self.fees, self.balance = 2,")
    write(code)
    scenario("invariant: subject.py:inv\ncharge a\nrefund a")
    run(RECORD)

    write(code, moved_by=2)
    moved = run(KNOWN)
    write(code, "overdraws")

    assert (moved.exit_code, run(KNOWN).exit_code) == (0, 1), moved.output


def test_only_the_returned_one_of_two_equal_shapes_is_named():
    returns = [f"    if n.{field}: return f'{{n.{field}}} != 0'\n" for field in ("balance", "fees")]
    write(f"{ACCOUNT}def inv(nodes):\n    n = nodes['a']\n{''.join(returns)}")

    assert signatures("--invariant=subject.py:inv", "--bound=charge=1") == ["inv [returns '{} != 0', #2]"]


ONCE = """\
    last = 0
    def start(self, request):
        if request.id > self.last:
            self.last = request.id
            self.apply(request)
    def apply("""


@pytest.mark.parametrize(("bug", "names"), [("cas hangs", ["recovers [waits for cas]"]), ("", [])])
def test_an_operation_that_never_succeeds_fails_despite_retries(bug, names, monkeypatch, recwarn):
    write(STORE.replace("    def start(", ONCE).replace('"clients": 1', '"clients": 1, "retries": True'), bug)

    report = check(load(monkeypatch).system, strategy=Unbounded(seed=1, runs=40, workers=1))

    assert report.verdict == ("fail" if bug else "pass")
    assert [str(found.signature()) for found in report.violations] == names
