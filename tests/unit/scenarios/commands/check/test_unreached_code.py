"""A pass names the user's code that never ran, and never a line that ran."""

import json
import os
import subprocess
import sys
from pathlib import Path

from coverage import CoverageData

from scenarios.commands.check.unreached import unreached_in

STORE = """\
import sys

from checker import ObjectSystem

IS_WORKER = sys.argv[0] == "-c"


def make_system():
    class Store:  # a worker gets a copy of its code
        writes = 0

        def put(self):
            self.writes += 1
            if self.writes > 1_000_000:
                self.compact()
            in_worker()

        def compact(self):
            self.writes = 0
            self.is_compact = True

    return ObjectSystem(["a"], lambda name, node: Store(), events={"put": Store.put})


def in_worker():
    if IS_WORKER:
        len("worker")


system = make_system()
"""
THREADS = """\
import threading
from checker import ObjectSystem

class Counter:
    count = 0

    def add(self):
        threading.Thread(target=self.work).start()

    def work(self):
        count = self.count
        self.count = (count + 1) % 3

    def unused(self):
        return self.count * 2

system = ObjectSystem(["a"], lambda name, node: Counter(), events={"add": Counter.add})
"""


def check(folder, *flags, python=(), source=STORE):
    (folder / "store.py").write_text(source)
    script = Path(sys.executable).with_name("raftframe")
    command = [sys.executable, *python, script, "check", "--system", "store.py:system", "--runs", "2", *flags]
    environment = os.environ | {"RAFTFRAME_SECOND_PROCESS": "off"}
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=True, timeout=300)


def test_a_pass_names_the_largest_code_first_and_writes_the_lines_that_ran(tmp_path):
    done = check(tmp_path, "--workers", "1", "--coverage-file", "out/data")
    data = CoverageData(tmp_path / "out/data")
    data.read()

    assert (
        "  never ran: Store.compact (store.py:18), store.py:15 in Store.put, store.py:27 in in_worker\n" in done.stdout
    )
    assert {*data.lines(str(tmp_path.resolve() / "store.py"))} & {*range(12, 21)} == {12, 13, 14, 16, 18}


def test_a_line_that_only_a_worker_ran_is_reached(tmp_path):
    report = json.loads(check(tmp_path, "--workers", "2", "--runs", "8", "--json").stdout)

    assert [(code["first_line"], code["kind"]) for code in report["never_ran"]] == [(18, "function"), (15, "branch")]


def test_beside_coverage_py_the_answer_is_right(tmp_path):
    done = check(tmp_path, "--workers", "1", "--json", python=["-m", "coverage", "run", "--include=store.py"])
    report = json.loads(done.stdout)

    assert [code["first_line"] for code in report["never_ran"]] == [18, 15, 27]


def test_no_data_file_is_written_without_a_measurement(call):
    code, _, errors = call("check", "--runs", "1", "--workers", "1", "--coverage-file", "data")

    assert (code, "data was not written" in errors, Path("data").exists()) == (3, True, False)  # the core has not ended


def test_only_whole_statements_within_functions_are_listed():
    source = b"""\
def stub():
    '''Is empty.'''
def work(x):
    try:
        y = (x or
             rare())
    except OSError:
        log()
        raise
if __name__ == "__main__":
    work(1)
"""

    found = unreached_in("a.py", source, {1, 3, 4, 5, 10})

    assert [(code.function, code.first_line, code.last_line) for code in found] == [("work", 8, 9)]


def test_the_end_of_a_preempted_thread_hides_no_lines(tmp_path):
    done = check(tmp_path, "--workers", "1", "--runs", "60", "-v", source=THREADS)

    assert "never ran: Counter.unused" in done.stdout


def test_a_random_simulation_does_not_claim_that_it_missed_no_state(tmp_path):
    assert "none was missed" not in check(tmp_path, "--workers", "1", "-v").stdout
