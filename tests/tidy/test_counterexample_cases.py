"""The edits of the benchmark of counterexamples still fit the examples."""

from __future__ import annotations

import ast
import tomllib

from benchmarks.counterexamples.__main__ import versions_of

from .repository import ROOT


def test_each_case_has_a_bug_three_edits_and_a_fix():
    table = tomllib.loads((ROOT / "benchmarks/counterexamples/cases.toml").read_text())

    for name, case in table["cases"].items():
        program = table["programs"][case["program"]]
        texts = versions_of(case, program).values()

        assert len(set(texts)) == 5, name
        assert "file" in program or all(map(ast.parse, texts))
