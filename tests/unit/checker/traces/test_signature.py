"""A signature tells bugs apart, and survives moved lines, other values and other builds."""

import pickle

import pytest

from checker.model.describing.tracebacks import exception_of
from checker.model.step_runner import HandlerError
from checker.model.system import Local
from checker.pipes.program import failure_text
from checker.pipes.stacks import exception_in_log
from checker.traces.signature import Signature
from checker.traces.trace import Violation

from .broken_traces import trace_that_breaks

CODE = """
import json
def require(condition):
    assert condition
class Leader:
    def handle(key): return {}[key]
    def total(): return sum(1 // count for count in [0])
    def parse(): return json.loads("")
    def commit(): require(False)
class Follower:
    def handle(key): return {}[key]
def dispatch():
    try:
        Leader.handle(1)
    except KeyError as error:
        raise RuntimeError from error
"""


@pytest.mark.parametrize("blank_lines", [0, 7])
@pytest.mark.parametrize(
    ("call", "expected"),
    [
        ("Leader.handle(1)", "KeyError in Leader.handle"),
        ("Leader.handle('s2')", "KeyError in Leader.handle"),
        ("Follower.handle(1)", "KeyError in Follower.handle"),
        ("Leader.total()", "ZeroDivisionError in Leader.total"),
        ("Leader.parse()", "JSONDecodeError in Leader.parse"),
        ("Leader.commit()", "AssertionError in Leader.commit"),
        ("dispatch()", "RuntimeError in dispatch from KeyError in Leader.handle"),
    ],
)
def test_a_python_exception_is_named_by_its_type_and_function(call, expected, blank_lines):
    with pytest.raises((KeyError, ZeroDivisionError, ValueError, AssertionError, RuntimeError)) as raised:
        exec(compile("\n" * blank_lines + CODE + call, f"checkout{blank_lines}/raft.py", "exec"), {})
    reason = pickle.loads(pickle.dumps(HandlerError.of("s1", Local("tick"), raised.value)))

    assert str(Signature.of(Violation("no_handler_error", reason, 1), None)) == f"no_handler_error [{expected}]"


@pytest.mark.parametrize(
    ("error", "stack", "expected"),
    [
        (
            "panic: tocommit(7) is out of range",
            "log.go:1 in log.(*Logger).Panicf\nl.go:2 in a.io/raft.(*Logger).Panicf\n/a/b.go:3 in a.io/raft.commit",
            "panic: tocommit in raft.commit",
        ),
        ("panic: no peer s3", "/a/b.go:3 in main.(*node).run.func2.1", "panic: no peer in main.(*node).run"),
        ("panic: no key 'k'", "/a.rs:3 in kv::get::{{closure}}::h0123456789abcdef", "panic: no key in get"),
        ("panic: overflow", "/a.rs:3 in kv[3f2a9c01d4]::get::<u8>::{closure#1}", "panic: overflow in get"),
        ("panic: overflow", "a.rs:3 in {closure#1}<u8>\na.rs:3 in get<fn() -> kv::Log>", "panic: overflow in get"),
        ("panic: overflow", "/a/lib.rs:3\nkv::Log<T>::get\nkv::main", "panic: overflow in get"),
        ("a.Wrapper: x; caused by a.Gone: Log@1f", "Log.java:3 in a.Log$2.lambda$get$7", "a.Gone in a.Log.get"),
        ("TypeError: x is null", "TypeError: x is null\n at Log.get (/a/log.js:3:1)", "TypeError in Log.get"),
        ("index 3 is gone", "", "index"),
    ],
)
def test_the_exception_of_a_program_has_no_value_path_or_generated_name(error, stack, expected):
    assert exception_of(failure_text(error, stack)) == expected


@pytest.mark.parametrize(
    ("log", "expected"),
    [
        ("panic: lost 3|goroutine 7 [running]:|main.(*log).get(0xc00012)|/a/b.go:3", "panic: lost in main.(*log).get"),
        ("thread 'main' (41) panicked at src/main.rs:3:5:|lost 3", "panic: lost"),
        ('Exception in thread "t-3" a.Gone: 3|at a.Log.get(Log.java:3)', "a.Gone in a.Log.get"),
        ('Traceback (most|File "/a.py", line 9, in main|File "/a.py", line 3, in get|KeyError: 3', "KeyError in get"),
    ],
)
def test_the_exception_that_ends_a_program_is_read_from_its_log(log, expected):
    assert exception_in_log(log.split("|")) == expected


@pytest.mark.parametrize(
    ("check", "trace", "expected"),
    [
        ("log_matching", trace_that_breaks("truncation", "voting"), "log_matching [after truncation and voting]"),
        ("log_matching", trace_that_breaks("voting", "truncation"), "log_matching [after truncation and voting]"),
        ("truncation", trace_that_breaks(None, "truncation"), "truncation"),
        ("log_matching", trace_that_breaks(None, None, "truncation"), "log_matching"),
        ("log_matching", trace_that_breaks("term", reference="standard Raft"), "log_matching"),
        ("recovers", trace_that_breaks("voting", demand="leader"), "recovers [waits for leader, after voting]"),
    ],
)
def test_a_signature_has_the_rules_before_the_violation_and_the_unmet_demand(check, trace, expected):
    assert str(Signature.of(Violation(check, "in term 3", 2), trace)) == expected


def test_the_signature_of_a_run_that_is_not_shrunk_has_only_its_first_rule():
    violation, trace = Violation("log_matching", "in term 3", 2), trace_that_breaks("voting", "truncation")

    assert str(Signature.of(violation, trace, is_shrunk=False)) == "log_matching [after voting]"
