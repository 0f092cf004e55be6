"""The workloads: the operations that clients call, and the results that a correct service may return."""

from __future__ import annotations

import copy
from collections import Counter
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence
from functools import cached_property
from itertools import permutations, product
from typing import Any, Final, cast

from attrs import evolve

from checker.errors import USER_ERRORS, CannotCheckError, UsageError, did_you_mean
from checker.linearizability.calls import ClientCall
from checker.linearizability.judge import judge
from checker.linearizability.models import SequentialModel, as_plain, model_of_class
from checker.linearizability.search import NO_LIMITS, SearchLimits
from checker.model.caveats import Caveat, CaveatKind, Remedy, join_caveats, split_caveats, untried
from checker.model.describing.description import show
from checker.model.describing.tracebacks import with_condition
from checker.model.properties import as_tuple, failed_assertion
from checker.model.step_runner import describe_error
from checker.objects.ground.values import thaw
from checker.workloads.operations import NEW, OLD, Operation, operation_text, parse_operation, value_of, value_text

MOST_KEYS: Final = 10_000
MOST_ACCOUNTS: Final = 200  # each pair has its own operations
_CAS_ON_ABSENT_KEYS: Final = "cas_on_absent_keys"
_CAS_NONE: Final = "cas-none"
_UNEXPLAINED: Final = "no order of the calls explains that"
_UNDECIDED_REFUSAL: Final = untried(
    "a history had too many pending calls to decide if the model refuses another, so its recovery was not demanded",
    Remedy.NONE,
)
_UNDECIDED: Final = Caveat(
    "a history had too many calls without a result to decide whether it is linearizable, so a wrong result in it may "
    "have passed: section 6 of `raftframe help limits` shows how to search with fewer calls",
    CaveatKind.INCONCLUSIVE,
)


class Workload:
    """Defines the operations that clients call, and checks their results. A subclass overrides `problem_with`.

    *templates* are the operations that a search calls, as in `put x {new}`. `{new}` is a number that no other call has,
    and `{old}` is the client's last `value_seen` with the same `key_of`.
    *probes* are those of them that must succeed after the faults, one after the other. By default that is the first
    one without `{old}`, and each other operation must get an answer. While one waits or is refused,
    clients call the others, since `dequeue` may need an `enqueue`.
    """

    name = "linearizable"
    """The name of the property."""
    without_result: tuple[str, ...] = ()
    """The operations whose results are ignored."""
    converges = False
    """If True, each probe like the last is called at every node, until `disagreement` accepts the results."""

    _probes_all = False  # the operations outside the probes must get an answer too
    _warning: str | None = None  # about the histories that it has judged
    _may_refuse = True  # and a refusal counts, as for an empty queue
    _has_preconditions = True  # an operation may wait or be refused until another one is called
    _has_late_effects = False  # so the last probe is repeated after the pending timeouts
    _has_model = False  # so `_may_be_impossible` can tell

    def __init__(self, templates: Iterable[str], probes: Iterable[str] | None = None) -> None:
        texts = as_tuple("operations", templates)
        if not texts or not all(isinstance(text, str) and text.strip() for text in texts):
            raise UsageError(f'operations is {show(texts)}; write strings, as in ["enqueue {NEW}", "dequeue"]')
        self.templates = tuple(dict.fromkeys(map(parse_operation, texts)))
        first = tuple(template for template in self.templates if OLD not in template)[:1] or self.templates[:1]
        self.probes = first if probes is None else tuple(map(parse_operation, as_tuple("probes", probes)))
        for word in (word for text in texts for word in text.split() if word[0] == "{" and word not in (NEW, OLD)):
            raise UsageError(f"the operations have the placeholder {word}; write {NEW} or {OLD}")
        if type(self) is Workload:  # A pass must not claim that the history is linearizable.
            self.name = "replies_have_requests"
        elif type(self).problem_with is Workload.problem_with:
            raise UsageError(f"{type(self).__name__} would accept every result: give it the method `problem_with`")
        self._probes_all |= probes is None
        known = set(self.templates)
        for probe in self.probes:
            if probe not in known or OLD in probe:
                raise UsageError(f"the probe `{operation_text(probe)}` must be one of the operations, without {OLD}")

    def _is_read(self, operation: Operation) -> bool:
        """Guess whether *operation* changes nothing. This only steers a search."""
        return operation[0] in ("read", "get", "query")

    def _other_operations(self) -> Mapping[str, Sequence[Operation]]:
        """Return the templates of each operation that recovery demands beside the probes."""
        others: dict[str, list[Operation]] = {}
        probed = {probe[0] for probe in self.probes}
        for template in self.templates:
            if self._probes_all and template[0] not in probed:
                others.setdefault(str(template[0]), []).append(template)
        return others

    def _may_be_impossible(
        self, calls: Sequence[ClientCall], operations: Sequence[Operation], refusals: Sequence[object] = (None, False)
    ) -> bool:
        """Check whether a correct service may be able to run none of *operations* after *calls*, as when sold out.

        A model refuses a call if it raises, or if it changes nothing and returns one of the *refusals*.
        """
        return False

    def _warn_if_vague(self, calls: Sequence[ClientCall], operations: Sequence[Operation]) -> None:
        """Rule out a pass if only a result of None excuses *operations*, although such a call has succeeded with it."""
        name = operations[0][0]
        text = (
            f"a hang was excused, because the model's `{name}` returns None and changes nothing, which "
            "counts as a refusal: return True if the call succeeds, or False if it may wait"
        )
        is_vague = any(
            cast(Operation, one.operation)[0] == name and one.returned and one.answer is None for one in calls
        )
        is_new = is_vague and text not in split_caveats(self._warning)
        if is_new and not self._may_be_impossible(calls, operations, [False]):
            self._warn(Caveat(text, CaveatKind.INCONCLUSIVE))

    def _warn(self, caveat: Caveat) -> None:
        self._warning = join_caveats([self._warning, caveat])

    def check_operation(self, operation: Operation) -> None:
        """Raise UsageError unless a scenario may call *operation*."""
        known = [template for template in self.templates if template[0] == operation[0]]
        if not known:
            names = dict.fromkeys(template[0] for template in self.templates)
            raise UsageError(f"the workload has no operation {operation[0]!r}; {did_you_mean(operation[0], names)}")
        if all(len(template) != len(operation) for template in known):
            example = operation_text(known[0]).replace(OLD, "4").replace(NEW, "5")
            raise UsageError(f"`{operation_text(operation)}` has the wrong number of arguments; write `{example}`")

    def key_of(self, operation: Operation) -> Hashable:
        """Return the part of the service that *operation* uses."""
        return None

    def read_result(self, operation: Operation, result: Any) -> Any:
        """Return *result* as the history keeps it. Raise ValueError if *operation* can have no such result."""
        return result

    def value_seen(self, operation: Operation, result: Any) -> Any:
        """Return the value that a client knows after a successful call, or None."""
        return result if isinstance(result, int | str) and not isinstance(result, bool) else None

    def may_guess_old(self, template: Operation) -> bool:
        """Check whether a client that has seen no value may take another call's `{new}` for `{old}`."""
        return False

    def problem_with(self, calls: Sequence[ClientCall], last: Operation) -> str | None:
        """Return why no correct service has the history *calls*, or None. A call of *last* has just ended.

        A call has the fields `client`, `operation` (a tuple of the name and the arguments), `answer`, and the positions
        `called` and `returned`. The latter is None while its outcome is unknown. Calls that have failed are missing.
        A plain `Workload` accepts every history, so that only your own properties judge the service.
        """
        return None

    def disagreement(self, calls: Sequence[ClientCall], results: Mapping[str, Any]) -> str | None:
        """Return why the *results* of the last probe, by node, are not final yet, or None."""
        return None


def ask(method: Callable[..., Any], *arguments: object) -> Any:
    """Return the result of a *method* of a workload. Its exception is a mistake in the test, not in the service.

    Two exceptions judge the service: a failed `assert` in place of a sentence, and the ValueError of `read_result`.
    """
    try:
        return method(*arguments)
    except USER_ERRORS as error:
        name = getattr(method, "__name__", "method")
        if name in ("problem_with", "disagreement") and (reason := failed_assertion(error)):
            return reason
        if name == "read_result" and isinstance(error, ValueError | AssertionError):
            raise
        is_about_call = isinstance(error, AttributeError) and isinstance(error.obj, ClientCall)
        hint = "; a call has `client`, `operation`, `answer`, `called` and `returned`" * is_about_call
        raise CannotCheckError(f"the workload's {name} raised {describe_error(error)}{hint}") from error


def _wrong_type(operation: Operation, result: object, expected: str) -> ValueError:
    return ValueError(f"`{operation_text(operation)}` returns {show(result)}; it must return {expected}")


def _number(operation: Operation, result: object) -> int:
    number = value_of(result) if isinstance(result, str) else result
    if isinstance(number, bool) or not isinstance(number, int | float) or number % 1:
        raise _wrong_type(operation, result, "a whole number")
    return int(number)


def _truth(operation: Operation, result: object) -> bool:
    if not isinstance(result, bool):
        raise _wrong_type(operation, result, "true or false")
    return result


def _elements(operation: Operation, result: object) -> list[Any]:
    if not isinstance(result, list | tuple | frozenset | None):
        raise _wrong_type(operation, result, "a list or a set")
    elements = (value_of(one) if isinstance(one, str) else one for one in result or ())
    return sorted(elements, key=lambda one: (len(value_text(one)), value_text(one)))


def _expect_amounts(operation: Operation, amounts: Iterable[object]) -> None:
    if not all(type(amount) is int for amount in amounts):
        raise UsageError(f"`{operation_text(operation)}` needs a whole number as its amount")


class _Sequential(Workload):
    """A workload whose calls must be linearizable: they behave like those of one object with `initial` and `apply`."""

    initial: Hashable = None
    _limits = NO_LIMITS
    _has_preconditions, _has_model = False, True
    reads: tuple[str, ...] = ()  # the operations that never change the state

    def apply(self, state: Any, operation: Operation) -> tuple[Any, Any]:
        """Return the state after *operation*, and its result."""
        raise NotImplementedError

    def _model(self) -> SequentialModel:
        return SequentialModel(self.initial, self.apply, only_reads=self._only_reads, overwrites=self._overwrites)

    def _only_reads(self, call: Any) -> bool:
        return call.operation[0] in self.reads

    def _overwrites(self, operation: Operation) -> bool:
        return False

    def problem_with(self, calls: Sequence[Any], last: Operation) -> str | None:
        """Return a sentence unless the calls with the key of *last* are linearizable."""
        key, model = self.key_of(last), self._model()
        part = [call for call in calls if self.key_of(call.operation) == key]
        return None if self._may_be_linearizable(part, model) else _UNEXPLAINED

    def _may_be_impossible(
        self, calls: Sequence[ClientCall], operations: Sequence[Operation], refusals: Sequence[object] = (None, False)
    ) -> bool:
        """Check whether some order of *calls* leaves a model that refuses all *operations*, which have one key."""
        calls = [call for call in calls if self.key_of(cast(Operation, call.operation)) == self.key_of(operations[0])]
        now = max((call.returned or call.called for call in calls), default=0) + 1
        question = ClientCall("", ("is impossible",), now, now + 1, True)

        def apply(state: Any, called: Any) -> tuple[Any, Any]:
            if called != question.operation:
                return self.apply(state, called)
            return state, all(self._refuses(state, operation, refusals) for operation in operations)

        model = evolve(self._model(), apply=apply)
        return self._may_be_linearizable([*calls, question], model, is_question=True)

    def _refuses(self, state: Any, operation: Operation, refusals: Sequence[object]) -> bool:
        try:
            after, answer = self.apply(state, operation)
        except Exception:
            return True
        return after == state and any(answer is refusal for refusal in refusals)

    def _may_be_linearizable(
        self, calls: Sequence[ClientCall], model: SequentialModel, *, is_question: bool = False
    ) -> bool:
        judged = judge(calls, lambda given: (list(given), model), self._limits)
        if judged.verdict == "unknown":  # Fifty calls that block can take effect in more orders than we may try.
            self._warn(_UNDECIDED_REFUSAL if is_question else _UNDECIDED)
        # A typo in the model looks like a wrong result of the service, so the report must name the exception.
        if judged.failed and not is_question:
            for error in filter(None, map(judged.failed.table.error_of, calls)):
                self._warning = Caveat(f"the model raised {error!r}, which counts as a refusal of that call")
        return not judged.failed


class KeyValue(_Sequential):
    """A linearizable key-value store. A search calls the *operations* on the *keys*.

    `get KEY` returns the value, or None. `cas KEY OLD NEW` returns whether the value was OLD. The results of
    `put KEY VALUE`, `append KEY VALUE` and `delete KEY` are ignored. Values are compared as strings.

    A client calls `cas` with a value that it has seen. If it has seen none, OLD is a value that another call may write
    later (`cas_on_absent_keys`). In a `Service`, OLD can also be None, and such a call must create an absent key
    (`cas-none`).
    """

    _GET, _PUT = "get", "put"
    reads = ("get",)
    _probes_all, _may_refuse = True, False
    without_result: tuple[str, ...] = ("put", "append", "delete")
    _guesses_old = True
    _ARGUMENTS: Final = {"put": NEW, "get": "", "cas": f"{OLD} {NEW}", "append": NEW, "delete": ""}

    def __init__(self, operations: Iterable[str] = ("get", "put", "cas"), keys: Iterable[str] = ("x", "y")) -> None:
        names, keys = as_tuple("operations", operations), as_tuple("keys", keys, MOST_KEYS)
        creates = _CAS_NONE in names
        names = tuple("cas" if name == _CAS_NONE else name for name in names)
        for name in (name for name in names if name not in self._ARGUMENTS):
            raise UsageError(f"KeyValue has no operation {name!r}; {did_you_mean(name, [*self._ARGUMENTS, _CAS_NONE])}")
        write = next((name for name in ("put", "append") if name in names), None)
        if write is None or "get" not in names or not keys:
            raise UsageError("KeyValue needs a key, the operation get, and put or append")
        templates = [f"{name} {key} {self._ARGUMENTS[name]}" for name in names for key in keys]
        if creates:
            templates += [f"cas {key} none {NEW}" for key in keys]
        # The reads come first, because the write would hide a lost value.
        super().__init__(templates, [*(f"get {key}" for key in keys), f"{write} {keys[0]} {NEW}", f"get {keys[0]}"])

    def key_of(self, operation: Operation) -> Hashable:
        """Return the key."""
        return value_text(operation[1])

    def _other_operations(self) -> Mapping[str, Sequence[Operation]]:
        """Return `cas` first, while the key has the value that the last probe has read."""
        return dict(sorted(super()._other_operations().items(), key=lambda item: item[0] != "cas"))

    def _leaving_out(self, names: Collection[str]) -> KeyValue:
        """Return this workload with the further calls of `cas`, except for those that *names* leaves out."""
        other = copy.copy(self)
        other._guesses_old = _CAS_ON_ABSENT_KEYS not in names
        if _CAS_NONE not in names:
            creating = [("cas", template[1], None, NEW) for template in self.templates if template[0] == "cas"]
            other.templates = tuple(dict.fromkeys((*self.templates, *creating)))
        return other

    def _demand_of(self, template: Operation, *, has_seen_key: bool) -> str | None:
        """Return the demand for which a client calls *template*, if `without` can leave that call out."""
        if template[0] != "cas":
            return None
        return _CAS_NONE if OLD not in template else None if has_seen_key else _CAS_ON_ABSENT_KEYS

    def may_guess_old(self, template: Operation) -> bool:
        """Check whether *template* is a `cas` that may meet an absent key. Many stores answer that with an error."""
        return template[0] == "cas" and self._guesses_old

    def read_result(self, operation: Operation, result: Any) -> Any:
        """Return a number for the text of a number, and None for an empty text."""
        if operation[0] == "cas":
            return _truth(operation, result)
        text = result.decode(errors="replace") if isinstance(result, bytes) else result
        return (value_of(text) if text else None) if isinstance(text, str) else text

    def value_seen(self, operation: Operation, result: Any) -> Any:
        """Return the value that the call has read or written."""
        if operation[0] == self._GET:
            return super().value_seen(operation, result)
        return operation[-1] if operation[0] == self._PUT or result is True else None

    def _overwrites(self, operation: Operation) -> bool:
        return operation[0] in (self._PUT, "delete")

    def problem_with(self, calls: Sequence[Any], last: Operation) -> str | None:
        """Return a sentence unless the calls are linearizable. An invented value is not a stale one."""
        problem = super().problem_with(calls, last)
        if problem is None or last[0] != self._GET:
            return problem
        part = [call for call in calls if self.key_of(call.operation) == self.key_of(last)]
        written = [None, *(call.operation[-1] for call in part if call.operation[0] in (self._PUT, "cas"))]
        is_invented = any(call.operation[0] == self._GET and call.answer not in written for call in part)
        has_append = any(call.operation[0] == "append" for call in part)
        return with_condition(problem, "never written") if is_invented and not has_append else problem

    def apply(self, state: Any, operation: Operation) -> tuple[Any, Any]:
        """Run *operation* on the value of its key."""
        match operation:
            case (self._GET, _):
                return state, state
            case ("cas", _, old, new):
                return (new, True) if state == old else (state, False)
            case ("append", _, value):
                return value_of(("" if state is None else value_text(state)) + value_text(value)), None
            case (self._PUT, _, value):
                return value, None
        return None, None


class AtomicCounter(_Sequential):
    """A linearizable counter that begins at 0. The result of `add AMOUNT` is ignored, and `read` returns the sum."""

    initial = 0
    reads: tuple[str, ...] = ("read",)
    without_result = ("add",)

    def __init__(self) -> None:
        super().__init__([f"add {NEW}", "read"], [f"add {NEW}", "read"])

    def check_operation(self, operation: Operation) -> None:
        """Raise UsageError also for an amount that is no number."""
        super().check_operation(operation)
        _expect_amounts(operation, operation[1:])

    def read_result(self, operation: Operation, result: Any) -> Any:
        """Return the number that `read` has returned."""
        return _number(operation, result)

    def apply(self, state: int, operation: Operation) -> tuple[int, Any]:
        """Add to the sum, or return it."""
        return (state, state) if operation[0] == "read" else (state + operation[1], None)


class Bank(AtomicCounter):
    """A linearizable account that begins at 0. `credit AMOUNT`, `debit AMOUNT` and `query` return the new balance.

    A debit of more than the balance changes nothing, and returns False or a text that begins with `refused`.
    """

    reads = ("query",)
    _probes_all = True

    def __init__(self) -> None:
        Workload.__init__(self, [f"credit {NEW}", f"debit {NEW}", "query"], [f"credit {NEW}", "query"])

    def read_result(self, operation: Operation, result: Any) -> Any:
        """Return the balance, or `refused`."""
        is_refused = operation[0] == "debit" and (result is False or str(result).startswith("refused"))
        return "refused" if is_refused else _number(operation, result)

    def apply(self, state: int, operation: Operation) -> tuple[int, Any]:
        """Change the balance, unless it would fall below 0."""
        after = state + {"credit": 1, "debit": -1, "query": 0}[operation[0]] * sum(operation[1:])
        return (state, "refused") if after < 0 else (after, after)


class Transfers(Workload):
    """Jepsen's bank test: `transfer FROM TO AMOUNT` moves money between accounts. They begin with *balances*.

    `read` returns all balances as a mapping. Their sum must never change, and none may be negative.
    """

    name = "total_balance"
    without_result = ("transfer",)
    _probes_all, _has_preconditions = True, False

    def __init__(self, balances: Mapping[str, int] | None = None) -> None:
        self.balances = {"x": 10, "y": 10} if balances is None else dict(balances)
        if len(self.balances) < 2:
            raise UsageError("Transfers needs two accounts, as in balances={'x': 10, 'y': 10}")
        as_tuple("balances", self.balances, MOST_ACCOUNTS)
        amounts = sorted({1, max(1, max(self.balances.values()) * 2 // 3)})  # two large ones overdraw an account
        moves = [
            f"transfer {one} {other} {amount}" for one, other in permutations(self.balances, 2) for amount in amounts
        ]
        super().__init__([*moves, "read"], ["read"])

    def check_operation(self, operation: Operation) -> None:
        """Raise UsageError also for an amount that is no number."""
        super().check_operation(operation)
        _expect_amounts(operation, operation[3:])

    def read_result(self, operation: Operation, result: Any) -> Any:
        """Return the balances that `read` has returned."""
        if not isinstance(result, Mapping) or not all(type(balance) is int for balance in result.values()):
            raise _wrong_type(operation, result, "a mapping from each account to a whole number")
        return result

    def problem_with(self, calls: Sequence[Any], last: Operation) -> str | None:
        """Return a sentence if a read has the wrong sum, or a negative balance."""
        total = sum(self.balances.values())
        for balances in (call.answer.values() for call in calls if call.answer is not None):
            if sum(balances) != total:
                return with_condition(f"the balances must add up to {total}, not {sum(balances)}", "wrong sum")
            if min(balances, default=0) < 0:
                return with_condition("no balance may be negative", "negative balance")
        return None


class GrowingSet(Workload):
    """An eventually consistent set with `add ELEMENT` and `read`, which returns a collection.

    A read may be stale, but has only elements that a client has tried to add. After the faults, all nodes must come to
    return the same elements, and among them every acknowledged one.
    """

    name = "only_added_elements"
    without_result = ("add",)
    converges = True
    _has_preconditions = False

    def __init__(self) -> None:
        # The nodes must agree before the write too, because it may spread the elements that lost messages had.
        super().__init__([f"add {NEW}", "read"], ["read", f"add {NEW}", "read"])

    def read_result(self, operation: Operation, result: Any) -> Any:
        """Return the elements that `read` has returned, in order."""
        return tuple(dict.fromkeys(_elements(operation, result)))

    def problem_with(self, calls: Sequence[Any], last: Operation) -> str | None:
        """Return a sentence if a read has an element whose `add` has failed, or was never called."""
        added = {call.operation[1] for call in calls if call.operation[0] != "read"}
        answers = (call.answer for call in calls if call.answer and not added.issuperset(call.answer))
        strange = [element for answer in answers for element in answer if element not in added]
        return f"a read has returned {value_text(strange[0])}, which no call has added" if strange else None

    def disagreement(self, calls: Sequence[Any], results: Mapping[str, Any]) -> str | None:
        """Return a sentence if a node lacks an acknowledged element, or one that another node has."""
        acknowledged = [
            call.operation[1] for call in calls if call.operation[0] != "read" and call.returned is not None
        ]
        owners = [("was acknowledged", acknowledged), *((f"{node} has", some) for node, some in results.items())]
        for why, elements in owners:
            for node, own in results.items():
                if lacking := [one for one in elements if one not in own]:
                    return f"{node} still lacks the value {value_text(lacking[0])}, which {why}"
        return None


class JobQueue(Workload):
    """A queue of jobs. `submit JOB` succeeds when the service has accepted the job, which is a number.

    `finished` returns a list of the jobs that have run anywhere in the service, with one item for each run. It may be
    stale, but has only jobs that a client has submitted and that were not refused. With *exactly_once*, it has none
    twice. After the faults, it must come to have every accepted job, at each node that answers.
    """

    name = "job_runs"
    without_result = ("submit",)
    converges = True
    _has_preconditions = False

    def __init__(self, *, exactly_once: bool = False) -> None:
        if not isinstance(exactly_once, bool):
            raise UsageError(f"exactly_once is {show(exactly_once)}; write True or False")
        self._is_exact = self._has_late_effects = exactly_once
        # The old jobs must run before a new one is submitted, because that may wake a worker that has missed them.
        super().__init__([f"submit {NEW}", "finished"], ["finished", f"submit {NEW}", "finished"])

    def _is_read(self, operation: Operation) -> bool:
        return operation == ("finished",)

    def read_result(self, operation: Operation, result: Any) -> Any:
        """Return the jobs that `finished` has returned, in order."""
        if result is None or (self._is_exact and isinstance(result, frozenset)):
            raise _wrong_type(operation, result, "a list with one item for each run of a job")
        return tuple(_elements(operation, result))

    def problem_with(self, calls: Sequence[Any], last: Operation) -> str | None:
        """Return a sentence if a job has run too often, or although its `submit` has failed or was never called."""
        submitted = {call.operation[1] for call in calls if call.operation[0] == "submit"}
        for job, runs in (pair for call in calls for pair in Counter(call.answer or ()).items()):
            if job not in submitted:
                return with_condition(f"the job {value_text(job)} was refused or never submitted", "invented job")
            if runs > 1 and self._is_exact:
                return with_condition(f"the job {value_text(job)} must run only once", "repeated job")
        return None

    def disagreement(self, calls: Sequence[Any], results: Mapping[str, Any]) -> str | None:
        """Return a sentence if a node knows no run of an accepted job."""
        accepted = [call.operation[1] for call in calls if call.operation[0] == "submit" and call.returned is not None]
        for job, node in product(accepted, results):
            if job not in results[node]:
                return f"the job {value_text(job)} was accepted, but `finished` at {node} shows no run of it"
        return None


class UniqueIds(Workload):
    """A generator of ids: each call of `generate` must return a different value."""

    name = "unique_ids"
    _has_preconditions = False

    def __init__(self) -> None:
        super().__init__(["generate"])

    def read_result(self, operation: Operation, result: Any) -> Any:
        """Return the id."""
        if result is None:
            raise _wrong_type(operation, result, "an id")
        return result

    def problem_with(self, calls: Sequence[ClientCall], last: Operation) -> str | None:
        """Return a sentence if two calls have returned the same id."""
        ids = [call.answer for call in calls if call.returned is not None]
        return "an earlier call has returned the same id" if len(set(ids)) < len(ids) else None


class Linearizable(_Sequential):
    """The service must behave like one object of the class *model*, whose methods are the *operations*.

    *model* may also be an application with `initial_state` and `apply`. It then gets the text of each operation.
    """

    _has_preconditions = True
    # Each new step of the user's model saves and compares an object, so these take several seconds. With the default
    # limit, one run with many calls that have no result would stall the whole search.
    _limits = SearchLimits(steps=20_000)

    def __init__(self, model: Any, operations: Iterable[str], probes: Iterable[str] | None = None) -> None:
        super().__init__(operations, probes)
        self._class = model
        self._takes_texts = hasattr(model, "initial_state") and hasattr(model, "apply")
        if not self._takes_texts and not callable(model):
            raise UsageError(f"model is {show(model)}; write a class whose methods are the operations")
        for name in () if self._takes_texts else (template[0] for template in self.templates):
            if isinstance(model, type) and not callable(getattr(model, name, None)):
                methods = [one for one in vars(model) if not one.startswith("_")]
                raise UsageError(f"{model.__name__} has no method {name!r}; {did_you_mean(name, methods)}")

    @cached_property
    def _specification(self) -> SequentialModel:
        return model_of_class(self._class).model

    def __getstate__(self) -> dict[str, Any]:
        return {name: value for name, value in vars(self).items() if name != "_specification"}

    def _model(self) -> SequentialModel:
        return SequentialModel(self._specification.initial, self.apply)

    def apply(self, state: Any, operation: Operation) -> tuple[Any, Any]:
        """Call the method of the model."""
        return self._specification.apply(state, operation_text(operation) if self._takes_texts else operation)

    def read_result(self, operation: Operation, result: Any) -> Any:
        """Return *result* in the form that the results of the model have."""
        return as_plain(thaw(result))


WORKLOADS: Final[Mapping[str, Callable[[], Workload]]] = {
    "key-value": KeyValue,
    "counter": AtomicCounter,
    "set": GrowingSet,
    "job-queue": JobQueue,
    "unique-ids": UniqueIds,
    "bank": Bank,
    "transfers": Transfers,
}
"""The workloads that need no argument, by name."""
