"""Lists the calls that may propose a command, the likeliest first: methods and functions.

No argument is invented. A call is complete only if its parameters are a command, or a key and a value, perhaps in a
protobuf request. In any other call, the user has to replace each `<name>`: a wrong server id or term there would make a
correct Raft fail.
"""

from __future__ import annotations

import inspect
import re
import sys
from collections.abc import Iterator
from types import FunctionType
from typing import Any, Final, NamedTuple

from checker.objects.memory.namespaces import Namespace
from checker.objects.runtimes.programs.inspecting import definitions_in
from checker.raft.adapter.inference.values import is_atom, is_users, is_users_module, literal, parts_of, walk
from checker.raft.adapter.reading.spellings import plain_name

_RANKS: Final = (
    "propose|submit",
    "client",
    "command|cmd|put|set|write|execute|operation",
    "append|replicate|add|request|entry|log|value|kv|key|store|message|data|broadcast",
)
_OTHER_WORDS: Final = re.compile(
    "get|read|delete|remove|vote|votes|election|heartbeats?|timer|timeout|apply|load|save|persist|snapshot|role|state|term|"
    "peers?|partition|status|response|reply|connection|truncate|commit|committed|print|dump|follower|servicer|index|"
    "encode|decode|parse|serialize"
)
_SUCCESS: Final = re.compile("(?i)(200 )?ok|success(ful)?|succeeded|committed|applied|done")
_TEXT, _DICT = 'f"set x {number}"', '{"op": "set", "key": "x", "value": str(number)}'
_COMMANDS: Final = {  # by the annotation of a single parameter
    **dict.fromkeys(("empty", "any", "object"), (_TEXT, _DICT)),
    **{"str": (_TEXT,), "bytes": (f"{_TEXT}.encode()",), "int": ("number",), "dict": (_DICT,)},
}
_ARGUMENTS: Final = {"key": '"x"', "value": "str(number)", "val": "str(number)"}
_SCALARS: Final = {9: "{text}", 12: "{text}.encode()"} | dict.fromkeys((3, 4, 5, 13), "{number}")
"""The value for each type of protobuf: a string, bytes, and the integers."""


class Candidate(NamedTuple):
    """An expression of `s` and `number`. Unless it `is_complete`, it has gaps."""

    code: str
    is_complete: bool


def required_parameters(function: Any) -> list[inspect.Parameter]:
    """Return the positional parameters of *function* that have no default."""
    try:
        parameters = inspect.signature(function).parameters.values()
    except (TypeError, ValueError):
        return []
    return [each for each in parameters if each.kind <= each.POSITIONAL_OR_KEYWORD and each.default is each.empty]


def methods_of(thing: Any) -> dict[str, Any]:
    """Return the bound methods that the Raft's own classes give to *thing*, the public ones first."""
    members = {name: inspect.getattr_static(type(thing), name, None) for name in dir(type(thing)) if name[:2] != "__"}
    names = [name for name, member in members.items() if inspect.isfunction(member) and _is_written(member)]
    return {name: getattr(thing, name) for name in sorted(names, key=lambda name: name.startswith("_"))}


def _is_written(definition: Any) -> bool:
    return is_users_module(definition.__module__) and "_pb2" not in definition.__module__


def command_calls(server: Any) -> list[Candidate]:
    """Return the calls of *server*, which is an object or the variables of a program."""
    return [*dict.fromkeys(call for _, call in sorted(_ranked_calls(server), key=lambda pair: pair[0]))]


def _ranked_calls(server: Any) -> Iterator[tuple[int, Candidate]]:
    nearest: dict[int, tuple[str, Any]] = {}
    for path, value in [("s", server), *walk(server)]:
        nearest.setdefault(id(value), (path, value))
    owners = [(path, thing) for path, thing in nearest.values() if is_users(thing)]
    functions = {f"{path}.{name}": method for path, thing in owners for name, method in methods_of(thing).items()}
    defined = {f"s.{path}": one for path, one in definitions_in(server).items()} if type(server) is Namespace else {}
    functions |= {path: one for path, one in defined.items() if type(one) is FunctionType and _is_written(one)}
    for path, function in functions.items():
        owner, _, name = path.rpartition(".")
        if (rank := _rank(name)) is not None:
            is_storage = re.search("log|stor|wal|db|machine|cache|engine", owner.rpartition(".")[2].lower())
            yield from ((rank + len(_RANKS) * bool(is_storage), call) for call in _calls(path, function))


def _rank(name: str) -> int | None:
    """Return how unlikely it is that a client writes through *name*, or None if that has another purpose."""
    words = _words_of(name)
    if any(map(_OTHER_WORDS.fullmatch, words)) or "appendentries" in plain_name(name):
        return None
    ranks = (rank for rank, pattern in enumerate(_RANKS) if any(re.fullmatch(f"({pattern})s?", w) for w in words))
    rank = next(ranks, None)
    return rank + len(_RANKS) if rank is not None and name.startswith("_") else rank


def success_test(result: Any) -> str:
    """Return the Python that tells whether a `result` reports a success as *result* does, or an empty string."""
    tests = []
    for step, value in parts_of(result).items():
        part = f"result.get({step[1:-1]})" if step.startswith('["') else f"result{step}"
        if value is True or (type(value) is str and _SUCCESS.fullmatch(value)):
            tests.append(f"{part} {'is' if value is True else '=='} {literal(value)}")
    return " and ".join(["result"] * bool(tests and not is_atom(result)) + tests)


def _words_of(name: str) -> list[str]:
    return [word.lower() for word in re.findall("[A-Z]+(?![a-z])|[A-Z]?[a-z]+", name)]


def _request_type(method: Any) -> Any:
    """Return the descriptor of the request of a gRPC servicer's *method*, with the name of its module, or None."""
    stubs = (sys.modules.get(base.__module__) for base in type(getattr(method, "__self__", None)).__mro__)
    imported = (one for stub in stubs if stub and stub.__name__.endswith("_pb2_grpc") for one in vars(stub).values())
    for module in (one for one in imported if inspect.ismodule(one) and one.__name__.endswith("_pb2")):
        for service in module.DESCRIPTOR.services_by_name.values():
            rpc = service.methods_by_name.get(method.__name__)
            if rpc and not rpc.client_streaming and hasattr(module, rpc.input_type.name):
                return rpc.input_type, module.__name__
    return None


def _rpc(path: str, request: Any, module: str, context: str = ", None") -> Candidate:
    """Return a call with a protobuf *request*. It is complete if that has a command, or a key and a value."""
    forms, texts = {one.name: _SCALARS.get(one.type) for one in request.fields if not one.is_repeated}, _ARGUMENTS
    if len(request.fields) == 1 and not any(map(_OTHER_WORDS.fullmatch, _words_of(request.fields[0].name))):
        texts = {request.fields[0].name: _TEXT}
    values = {
        name: form.format(text=texts[name], number=1 if name == "key" else "number")
        for name, form in forms.items()
        if form and name in texts
    }
    arguments = ", ".join(f"{one.name}={values.get(one.name, f'<{one.name}>')}" for one in request.fields)
    is_complete = 0 < len(values) == len(request.fields)
    return Candidate(f'{path}(import_module("{module}").{request.name}({arguments}){context})', is_complete)


def _calls(path: str, function: Any) -> list[Candidate]:
    if (request := _request_type(function)) is not None:
        return [_rpc(path, *request)]
    parameters = required_parameters(function)
    if len(parameters) == 1 and not any(map(_OTHER_WORDS.fullmatch, _words_of(parameters[0].name))):  # such as a term
        annotation = parameters[0].annotation
        for name, module in sys.modules.items():  # The `__module__` of a generated class can lack its package.
            if name.endswith("_pb2") and any(one is annotation for one in vars(module).values()):
                return [_rpc(path, annotation.DESCRIPTOR, name, "")]
        kind = annotation.__name__ if isinstance(annotation, type) else str(annotation).removeprefix("typing.")
        if commands := _COMMANDS.get(plain_name(kind.partition("[")[0])):
            return [Candidate(f"{path}({command})", True) for command in commands]
    names = [parameter.name for parameter in parameters]
    arguments = ", ".join(_ARGUMENTS.get(name, f"<{name}>") for name in names)
    return [Candidate(f"{path}({arguments})", len(names) == 2 and {*names} <= _ARGUMENTS.keys())] if names else []
