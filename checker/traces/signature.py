"""The signature of a failure. Failures with equal signatures count as one bug.

A signature has no line number, path or value of the run, so it survives moved code and another schedule. Baselines
store its text: changing that text is a change of their format.

Some different bugs share a signature. Two places that return the same words are numbered, but not in Go, not if the
words come from a table, and not if they stand on the line of their condition. The operand that failed is named, but
not inside a node's method, a sum, an argument, a tuple that is looped over, a variable that an `assert` tests, or the
`if` before a returned sentence or a `raise`. A lost write has the signature of the next read, which is what fails.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from itertools import combinations
from typing import Final

from attrs import evolve, frozen

from checker.model.describing.tracebacks import condition_of, exception_of
from checker.model.properties import PropertyMistake
from checker.model.sentences import sentences_of
from checker.traces.trace import Trace, Violation

FIGURE_2: Final = "figure 2"
"""The reference of a departure whose differences name broken rules. Other departures name fields."""
SHARED_SIGNATURE: Final = (
    "a known failure can hide another bug that fails the same statement of a property; "
    "give each condition its own property"
)
_AND: Final = " and "


@frozen
class Signature:
    """The parts that identify a failure. Those that do not apply are empty.

    check: the name of a property, or the text of a scenario's line.
    rule: the rules that the run broke, apart from the check. With only the first one, a rule that is broken in every
        run would give all bugs the same signature.
    exception: the type and the function, as in `KeyError in Leader.on_response`.
    waits_for: the demand that a stuck cluster does not meet, such as `leader` or `commit`.
    condition: the failed assertion, the operation with a wrong result, or what a stuck service waits for.
    """

    check: str
    rule: str = ""
    exception: str = ""
    waits_for: str = ""
    condition: str = ""

    @classmethod
    def of(cls, violation: Violation, trace: Trace | None, *, is_shrunk: bool = True) -> Signature:
        """Return the signature of *violation*, which has happened in *trace*.

        Unless the trace *is_shrunk*, only its first offending step counts, since later ones are often consequences.
        """
        steps = [] if trace is None else [*_broken_rules(trace, violation.step)][: None if is_shrunk else 1]
        return cls(
            check=violation.property,
            rule=text_of_rules(rules[0] for rules in steps if violation.property not in rules),
            exception=exception_of(violation.reason),
            waits_for="" if trace is None else trace.about.get("demand", ""),
            condition=condition_of(violation.reason),
        )

    def without_condition(self) -> Signature:
        """Return the signature as a baseline of format 2 has it."""
        return evolve(self, condition="")

    @property
    def rules(self) -> tuple[str, ...]:
        """The names in `rule`."""
        return tuple(self.rule.split(_AND)) if self.rule else ()

    @property
    def names_statement(self) -> bool:
        """True if the condition is a statement or sentence of the user, whose operands are not always told apart."""
        return self.condition.startswith(("assert", "return", "if ", "raise"))

    def parts_among(self, others: Collection[str]) -> list[Signature]:
        """Return the signatures in *others* that have some of these rules, but not all, and are otherwise equal.

        Without rules, return one for each of several sentences, but only if *others* have them all.
        """
        if not self.rule:
            singles = [evolve(self, condition=sentence) for sentence in sentences_of(self.condition)]
            return singles if len(singles) > 1 and all(str(single) in others for single in singles) else []
        subsets = (subset for size in range(1, len(self.rules)) for subset in combinations(self.rules, size))
        parts = (evolve(self, rule=text_of_rules(subset)) for subset in subsets)
        return [part for part in parts if str(part) in others]

    def is_mixture_of(self, others: Collection[str]) -> bool:
        """Check whether each rule or sentence has a simpler signature in *others*. The run only combines their bugs."""
        parts = self.parts_among(others)
        return bool(parts) and {rule for part in parts for rule in part.rules} == {*self.rules}

    def is_among(self, others: Collection[str]) -> bool:
        """Check whether *others* have this signature, or the simpler ones that it combines."""
        return str(self) in others or self.is_mixture_of(others)

    def __str__(self) -> str:
        waits, after = self.waits_for and f"waits for {self.waits_for}", self.rule and f"after {self.rule}"
        details = ", ".join(filter(None, (self.exception, self.condition, waits, after)))
        return f"{self.check} [{details}]" if details else self.check


def is_other_bug(reason: str, saved: str) -> bool:
    """Check whether the *reason* of a violation shows that it is not the bug with the signature *saved*.

    A run that is not shrunk can mix several bugs. So one common sentence is enough, and broken rules do not count.
    A property that cannot be evaluated shows nothing, and neither does a signature without details.
    """
    is_same = exception_of(reason) in saved and any(text in saved for text in sentences_of(condition_of(reason)))
    return " [" in saved and not is_same and not isinstance(reason, PropertyMistake)


def text_of_rules(names: Iterable[str]) -> str:
    """Return the field `rule` for *names*. Their order depends on the schedule, so they are sorted."""
    return _AND.join(sorted({*names}))


def rules_in(signature: str) -> list[str]:
    """Return the rules in the text of a *signature*, as a baseline stores it."""
    match = re.search(r"(?:\[|, )after ([a-z_ ]+)]$", signature)
    return match[1].split(_AND) if match else []


def _broken_rules(trace: Trace, last_step: int) -> Iterator[list[str]]:
    """Yield the rules that each offending step has broken."""
    for step in trace.steps[:last_step]:
        if step.departure is not None and step.departure.reference == FIGURE_2 and step.departure.differences:
            yield [difference.name for difference in step.departure.differences]
