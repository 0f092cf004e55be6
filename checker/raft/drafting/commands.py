"""Lists the calls that may propose a command, the likeliest first: methods, functions, gRPC methods and HTTP routes.

Arguments follow from the names and types of parameters, and from the keys that a function's source looks up. Only a run
shows whether a call is right.
"""

from __future__ import annotations

import inspect
import keyword
import linecache
import re
from collections.abc import Callable, Iterable, Iterator
from enum import Enum
from http.server import BaseHTTPRequestHandler
from types import FunctionType
from typing import Any, Final

from checker.objects.memory.namespaces import Namespace
from checker.objects.runtimes.programs.inspecting import definitions_in
from checker.raft.adapter.spellings import plain_name
from checker.raft.drafting.values import is_users, is_users_module, literal, walk

HELPERS: Final = {
    "raft_http": '''def raft_http(handler, server, request, body):
    """Give a client's request to a handler of http.server."""
    import io, json, types

    text = json.dumps(body)
    data = f"{request} HTTP/1.0\\r\\nContent-Type: application/json\\r\\nContent-Length: {len(text)}\\r\\n\\r\\n{text}"
    connection = types.SimpleNamespace(makefile=lambda *_: io.BytesIO(data.encode()), sendall=len)
    handler(connection, ("127.0.0.1", 1), server)''',
    "RaftRequest": '''class RaftRequest:
    """Imitates a client's HTTP request."""

    def __init__(self, body):
        self.match_info = self.query = self.query_params = self.fields = body

    async def json(self):
        return self.fields''',
    "RaftContext": '''class RaftContext:
    """Imitates the context of a client's gRPC call."""

    def set_code(self, code): pass
    def set_details(self, details): pass
    def is_active(self): return True
    def peer(self): return "client"
    def abort(self, code, details): raise RuntimeError(f"not leader: {details}")''',
}
"""The definitions that calls may need, by their names."""

_MOST_CALLS: Final = 30
_DEEPEST: Final = 2  # objects within an argument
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
_LEADER_CHECK: Final = re.compile(r"\b(if|assert) .*leader", re.IGNORECASE)
_SHAPES: Final = ("text", "dict", "lower", "bytes")  # of a command whose type is unknown
_KEY: Final = re.compile(r"""(?:\.get\(|[\w)]\[)["'](\w+)["']""")
_COMMAND_KEY: Final = re.compile(r"""(?:command|cmd|op|operation)["']?\]?(?:\.get\(|\[)["'](\w+)["']""")
_VERB: Final = re.compile(r"""(?:==|case|in [(\[{]|startswith\() ?["'](set|put) ?["']""", re.IGNORECASE)
_VERB_NAMES: Final = re.compile("op|operation|action|kind|method|verb|.*type")
_COMMAND_NAMES: Final = re.compile("command|cmd|op|operation|entry|request|req|data|payload|body|msg|message|item|log")
_LIST: Final = re.compile(r"[\w.]*(?:list|List|Sequence|Iterable)\[(.*)\]")
_OPTIONAL: Final = re.compile(r"^[\w.]*Optional\[(.*)\]$|^None \| | \| None$")
_PROTOBUF_TYPES: Final = {8: "bool", 9: "str", 12: "bytes"}  # the other scalars are numbers


def required_parameters(function: Any) -> list[inspect.Parameter]:
    """Return the positional parameters of *function* that have no default."""
    return [parameter for parameter in _parameters(function) if parameter.default is parameter.empty]


def _parameters(function: Any, last_kind: int = inspect.Parameter.POSITIONAL_OR_KEYWORD) -> list[inspect.Parameter]:
    try:
        parameters = inspect.signature(function).parameters.values()
    except (TypeError, ValueError):
        return []
    return [each for each in parameters if each.kind <= last_kind and each.kind != each.VAR_POSITIONAL]


def methods_of(thing: Any) -> dict[str, Any]:
    """Return the bound methods that the Raft's own classes give to *thing*, the public ones first."""
    members = {name: inspect.getattr_static(type(thing), name, None) for name in dir(type(thing)) if name[:2] != "__"}
    names = [name for name, member in members.items() if inspect.isfunction(member) and _is_written(member)]
    return {name: getattr(thing, name) for name in sorted(names, key=lambda name: name.startswith("_"))}


def _is_written(definition: Any) -> bool:
    return is_users_module(definition.__module__) and "_pb2" not in definition.__module__


class _SourceFiles(dict[str, list[str]]):
    """The lines of source files. Real files cannot be read while a node is, so a first pass collects their names."""

    def text_of(self, function: Any) -> str:
        code = getattr(inspect.unwrap(function), "__code__", None)
        if code is None:
            return ""
        last = max(end or 0 for _, end, _, _ in code.co_positions())
        return "".join(self.setdefault(code.co_filename, [])[code.co_firstlineno - 1 : last])


def command_calls(read: Callable[[Callable[[Any], list[str]]], list[str]]) -> list[str]:
    """Return Python expressions of `s` and `number`. read(question) returns question(server)."""
    files = _SourceFiles()
    read(lambda server: _ranked_calls(server, files))
    files.update({name: linecache.getlines(name) for name in files})
    return read(lambda server: _ranked_calls(server, files))


def _ranked_calls(server: Any, sources: _SourceFiles) -> list[str]:
    finder = _CallFinder(server, sources)
    ranked = [(rank, call) for shape in _SHAPES for rank, call in finder.calls(shape)]
    return [*dict.fromkeys(call for _, call in sorted(ranked, key=lambda pair: pair[0]))][:_MOST_CALLS]


def _rank(name: str, source: str = "") -> int | None:
    """Return how unlikely it is that a client writes through *name*, or None if that has another purpose.

    A function with an unknown name comes last, if its *source* checks for a leader.
    """
    words = [word.lower() for word in re.findall("[A-Z]+(?![a-z])|[A-Z]?[a-z]+", name)]
    if any(map(_OTHER_WORDS.fullmatch, words)) or "appendentries" in plain_name(name):
        return None
    ranks = (rank for rank, pattern in enumerate(_RANKS) if any(re.fullmatch(f"({pattern})s?", w) for w in words))
    rank = next(ranks, 2 * len(_RANKS) if _LEADER_CHECK.search(source) else None)
    return rank + len(_RANKS) if rank is not None and name.startswith("_") else rank


class _CallFinder:
    """Knows the objects, functions and classes of one server, each by the Python that reads it."""

    def __init__(self, server: Any, sources: _SourceFiles) -> None:
        self.source_of, self.shape = sources.text_of, _SHAPES[0]
        nearest: dict[int, tuple[str, Any]] = {}
        for path, value in [("s", server), *walk(server)]:
            nearest.setdefault(id(value), (path, value))
        self.objects = dict(nearest.values())
        defined = definitions_in(server) if isinstance(server, Namespace) else {}
        self.objects |= {
            f"s.{path}": app for path, app in defined.items() if type(app).__name__ in ("Flask", "FastAPI")
        }
        self.classes = {f"s.{path}": kind for path, kind in defined.items() if issubclass(type(kind), type)}
        self.functions = {
            f"{path}.{name}": method
            for path, thing in self.objects.items()
            if is_users(thing)
            for name, method in methods_of(thing).items()
        }
        self.functions |= {f"s.{path}": f for path, f in defined.items() if type(f) is FunctionType and _is_written(f)}
        text = "\n".join(map(self.source_of, self.functions.values()))
        self.verb = next(iter(_VERB.findall(text)), "set")
        self.command_keys = [*dict.fromkeys(_COMMAND_KEY.findall(text))]

    def calls(self, shape: str) -> Iterator[tuple[int, str]]:
        """Yield each call with its rank, with commands in *shape*."""
        self.shape = shape
        for path, function in self.functions.items():
            owner, _, name = path.rpartition(".")
            if (rank := _rank(name, self.source_of(function))) is not None and (arguments := self._arguments(function)):
                is_storage = re.search("log|stor|wal|db|machine|cache|engine", owner.rpartition(".")[2].lower())
                yield rank + len(_RANKS) if is_storage else rank, f"{path}({arguments})"
        for name, call in (*self._routes(), *self._handlers()):
            if (rank := _rank(name)) is not None:
                yield min(rank, 2), call

    def _routes(self) -> Iterator[tuple[str, str]]:
        """Yield the routes of Flask and FastAPI."""
        for path, app in self.objects.items():
            if type(app).__name__ == "Flask":
                for rule in app.url_map.iter_rules():
                    body, url = self._body(app.view_functions[rule.endpoint]), re.sub("<.*?>", "x", rule.rule)
                    for verb in sorted(rule.methods & {"POST", "PUT"}):
                        call = f"{path}.test_client().{verb.lower()}({literal(url)}, json={body})"
                        yield f"{rule.rule} {rule.endpoint} data", call
            elif type(app).__name__ == "FastAPI":
                for place, route in enumerate(app.routes):
                    is_write = {"POST", "PUT"} & {*(getattr(route, "methods", None) or ())}
                    if is_write and route.endpoint not in self.functions.values():
                        call = f"{path}.routes[{place}].endpoint({self._arguments(route.endpoint)})"
                        yield f"{route.path} {route.name} data", call

    def _handlers(self) -> Iterator[tuple[str, str]]:
        """Yield the paths of the handlers of `http.server`."""
        servers = [path for path, thing in self.objects.items() if hasattr(type(thing), "serve_forever")]
        kinds = {
            f"{path}.RequestHandlerClass, {path}": getattr(self.objects[path], "RequestHandlerClass", None)
            for path in servers
        }
        for given, kind in (kinds or {f"{path}, None": kind for path, kind in self.classes.items()}).items():
            if not (isinstance(kind, type) and issubclass(kind, BaseHTTPRequestHandler)):
                continue
            for verb in ("POST", "PUT"):
                parts = re.split(r"""["'](/[\w/-]+)["']""", self.source_of(getattr(kind, f"do_{verb}", None)))
                for url, text in zip(parts[1::2], parts[2::2], strict=True):
                    body = self._dict(_KEY.findall(text) or ("command", "key", "value"), 1)
                    yield url, f'raft_http({given}, "{verb} {re.sub("/$", "/x", url)}", {body})'

    def _arguments(self, function: Any) -> str:
        """Return the arguments for *function*, or nothing if none of them can carry the command's number."""
        parameters, text = required_parameters(function) or _parameters(function)[:1], self.source_of(function)
        names = [parameter.name for parameter in parameters]
        if len(names) == 2 and plain_name(names[1]) in ("context", "ctx", ""):
            request = self._grpc_request(function.__name__)
            return f"{request}, RaftContext()" if "number" in request else ""
        if "now" in names:  # its caller owns the clock, and usually sends the messages that it returns
            return ""
        given = []
        for parameter in parameters:
            keys = re.findall(rf"""\b{parameter.name}(?:\.get\(|\[)["'](\w+)["']""", text)
            if f"await {parameter.name}.json()" in text:
                given.append(f"RaftRequest({self._body(function)})")
            elif keys:
                given.append(self._dict(keys, 1))
            else:
                name = "command" if len(names) == 1 else parameter.name
                given.append(self._value(name, names, parameter.annotation, 0))
        given += ["value=str(number)" for each in _parameters(function)[len(given) :] if each.name == "value"]
        return ", ".join(given) if "number" in "".join(given) else ""

    def _body(self, function: Any) -> str:
        keys = [
            key for key in _KEY.findall(self.source_of(function)) if not re.search("term|index|success", key.lower())
        ]
        return self._dict(keys or ("command", "key", "value"), 1)

    def _dict(self, keys: Iterable[str], depth: int) -> str:
        names = [*dict.fromkeys(keys)]
        text = ", ".join(f"{literal(name)}: {self._value(name, names, None, depth)}" for name in names)
        return f"{{{text}}}" if "number" in text else self._dict([*names, "key", "value"], depth)

    def _value(self, name: str, siblings: Iterable[str], annotation: Any, depth: int) -> str:
        """Return the Python for the parameter, field or key *name*."""
        name, kind = plain_name(name), annotation.__name__ if isinstance(annotation, type) else str(annotation)
        if item := _LIST.fullmatch(_OPTIONAL.sub(r"\1", kind)):
            return f"[{self._value(name, siblings, item[1], depth)}]"
        if "Literal[" in kind and (choices := re.findall(r"""["'](\w+)["']""", kind)):
            return literal(_write_among(choices))
        if depth <= _DEEPEST and (made := self._object(kind, depth)):
            return made
        if kind in ("int", "float", "bool"):
            return "False" if kind == "bool" else "number + 1"
        has_key = "key" in siblings
        if name == "key":
            text = '"x"'
        elif name in ("command", "cmd") and has_key and self.shape != "lower":
            text = literal(self.verb)
        elif _VERB_NAMES.fullmatch(name) and (has_key or depth >= _DEEPEST or not _COMMAND_NAMES.fullmatch(name)):
            text = literal(self.verb.swapcase() if self.shape == "lower" else self.verb)
        elif _COMMAND_NAMES.fullmatch(name) and depth < _DEEPEST:
            return self._command(kind)
        else:
            text = "None" if re.search("callback|ttl|future", name) else "5" if "timeout" in name else "str(number)"
        return f"{text}.encode()" if kind == "bytes" else text

    def _command(self, kind: str) -> str:
        is_open = kind not in ("str", "bytes")
        prefers_dict = self.shape == ("text" if self.command_keys else "dict")
        fields = self._dict(self.command_keys or ("op", "key", "value"), _DEEPEST)
        if "dict" in kind.lower() or (is_open and prefers_dict):
            return fields
        text = f'f"{self.verb.swapcase() if self.shape == "lower" else self.verb} x {{number}}"'
        if not is_open and prefers_dict:
            text = f'__import__("json").dumps({fields})'
        return f"{text}.encode()" if kind == "bytes" or (is_open and self.shape == "bytes") else text

    def _object(self, annotation: str, depth: int) -> str:
        """Return the Python that makes an object of the program's class that *annotation* names, or nothing."""
        words = re.findall(r"\w+", annotation)
        for path, kind in self.classes.items():
            if kind.__name__ not in words or not is_users_module(kind.__module__):
                continue
            if issubclass(kind, Enum):
                return f"{path}.{_write_among(kind.__members__)}"
            if hasattr(kind, "DESCRIPTOR"):
                return f"{path}({self._protobuf_fields(kind.DESCRIPTOR, depth)})"
            every = _parameters(kind, inspect.Parameter.KEYWORD_ONLY)
            types = {p.name: p.annotation for p in every if p.default is p.empty or p.name in ("key", "value")}
            return f"{path}({', '.join(f'{n}={self._value(n, types, t, depth + 1)}' for n, t in types.items())})"
        return ""

    def _grpc_request(self, method: str) -> str:
        messages = {
            kind.DESCRIPTOR: path for path, kind in reversed(self.classes.items()) if hasattr(kind, "DESCRIPTOR")
        }
        for service in (service for message in messages for service in message.file.services_by_name.values()):
            if (
                method in service.methods_by_name
                and (request := service.methods_by_name[method].input_type) in messages
            ):
                return f"{messages[request]}({self._protobuf_fields(request, 0)})"
        return ""

    def _protobuf_fields(self, message: Any, depth: int) -> str:
        given, names = {}, [field.name.lower() for field in message.fields]
        for field in message.fields:
            if field.default_value == []:  # it is repeated
                continue
            if field.enum_type is not None:
                given[field.name] = literal(_write_among(field.enum_type.values_by_name))
            elif field.message_type is None:
                given[field.name] = self._value(field.name, names, _PROTOBUF_TYPES.get(field.type, "int"), 1)
            elif depth < _DEEPEST:
                given[field.name] = f"dict({self._protobuf_fields(field.message_type, depth + 1)})"
        return ", ".join(f"{name}={value}" for name, value in given.items() if not keyword.iskeyword(name))


def _write_among(members: Iterable[str]) -> str:
    return min(members, key=lambda name: not re.search("set|put|write", name.lower()))
