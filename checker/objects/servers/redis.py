"""Redis and Valkey as a node.

Each process of Redis orders its sets and keys in another way, and draws other members. So the commands that would show
this run in Lua, behind `_PRELUDE`, which sorts. A script that names one of them gets that prelude too.
"""

from __future__ import annotations

import hashlib
import math
import os
import re
import shlex
import signal
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Final

import libvalkey

from checker.errors import CannotCheckError, UsageError
from checker.model.describing.description import shorten
from checker.objects.servers.lockstep import LONGEST_TEXT, Output, RealServer, RealSession
from checker.objects.servers.programs import REDIS
from checker.objects.world.network.packets import Label

_PRELUDE: Final = b" ".join(
    b"""
    local real = redis
    math.randomseed(tonumber(real.call('TIME')[2]))
    local function sorted(reply)
      if type(reply) == 'table' then table.sort(reply) end
      return reply
    end
    local function run(call, name, ...)
      local command, words = string.upper(name), {...}
      if command == 'SPOP' or command == 'SRANDMEMBER' then
        local all, taken, count = sorted(call('SMEMBERS', words[1])), {}, tonumber(words[2] or 1)
        if all.err then return all end
        if not count or count < 0 and command == 'SPOP' then return call(name, ...) end
        for i = 1, count < 0 and #all > 0 and -count or math.min(count, #all) do
          taken[i] = count < 0 and all[math.random(#all)] or table.remove(all, math.random(#all))
          if command == 'SPOP' then call('SREM', words[1], taken[i]) end
        end
        return words[2] and taken or taken[1] or false
      elseif command == 'SCAN' or command == 'SSCAN' then
        words[#words + 1], words[#words + 2] = 'COUNT', '100000000'
        local reply = call(name, unpack(words))
        sorted(reply[2])
        return reply
      elseif string.find(' KEYS SMEMBERS SINTER SUNION SDIFF ', ' ' .. command .. ' ', 1, true) then
        return sorted(call(name, ...))
      end
      return call(name, ...)
    end
    local redis = setmetatable({
      call = function(...) return run(real.call, ...) end, pcall = function(...) return run(real.pcall, ...) end
    }, {__index = real})
    local server = redis;
    """.split()
)
_FORWARD: Final = _PRELUDE + b" return redis.pcall(unpack(ARGV))"
_UNORDERED: Final = re.compile(rb"SPOP|SRANDMEMBER|S?SCAN|KEYS|SMEMBERS|SINTER|SUNION|SDIFF")
_NEEDS_PRELUDE: Final = re.compile(rb"(?i)['\"](%s)['\"]|math\.random" % _UNORDERED.pattern)
_UNCONTROLLED: Final = rb"RANDOMKEY|HRANDFIELD|ZRANDMEMBER|MIGRATE|SLOWLOG|LATENCY|MEMORY"
_REFUSED: Final = re.compile(
    rb"(%s|(BG)?SAVE|BGREWRITEAOF|WAITAOF|SHUTDOWN|REPLICAOF|SLAVEOF|FAILOVER|P?SYNC|MODULE|DEBUG|MONITOR|CONFIG SET"
    rb"|ACL (SETUSER|DELUSER|GENPASS)|CLIENT (REPLY|PAUSE)|FUNCTION RESTORE)(?= |$)" % _UNCONTROLLED
)
_REFUSED_IN_SCRIPT: Final = re.compile(rb"(?i)call\(\s*['\"](%s|INFO)['\"]" % _UNCONTROLLED)
_ROUTINE: Final = re.compile(rb"HELLO|AUTH|SELECT|CLIENT|SCRIPT|COMMAND")
_BETWEEN_SESSIONS: Final = re.compile(rb"[PS]?(UN)?SUBSCRIBE|CLIENT (TRACKING|KILL|UNBLOCK)|QUIT")
_BLOCKING: Final = re.compile(rb"B([LR]POP|ZPOPM..|RPOPLPUSH|LMOVE|[LZ]MPOP)")
_STABLE_INFO: Final = re.compile(rb"(?m)^(?:\w+_version|\w+_mode|role|cluster_enabled|loading|db\d+):[\w.=]*")
_SETTINGS: Final = {
    "port": "0",
    "unixsocket": "socket",
    "dir": "data",
    "save": "",
    "hz": "1",
    "enable-debug-command": "yes",
    **{f"{kind}-max-listpack-{what}": "100000000" for kind in ("hash", "zset") for what in ("entries", "value")},
}  # A listpack keeps its order.
_PERSISTENCE: Final = {"appendonly": "no", "appendfsync": "everysec", "save": "3600 1 300 100 60 10000"}
_CLOCK_SAMPLES: Final = 16  # Valkey reads the frozen clock now and then, and adds its counter only in between.
_UNSYNCED_S: Final = {"always": 0, "everysec": 2, "no": 30}


class Redis(RealServer):
    """A real Redis or Valkey, for the argument `servers` of an `ObjectSystem`. It needs version 7 or later.

    Each run begins with the data of *setup*: a text with one command a line, or a function that connects to localhost.
    *config* has the settings `appendonly`, `appendfsync` and `save`, which say what a restart keeps. With Redis's
    defaults, it can lose the writes of the last hour. *program* is the server's executable.
    """

    _SOCKET, _STOP_SIGNAL = "data/socket", signal.SIGKILL

    def __init__(
        self,
        setup: str | Callable[[], object] = "",
        *,
        config: Mapping[str, object] | None = None,
        port: int = 6379,
        program: str | os.PathLike[str] | None = None,
    ) -> None:
        super().__init__(setup, config, port, program)
        self._config = _PERSISTENCE | self._config
        self._aliases: dict[bytes, bytes] = {}  # the hash of each script with the prelude, by that of the client's
        forms = {"appendonly": "yes|no", "appendfsync": "|".join(_UNSYNCED_S), "save": r"(\d+ \d+ ?)*"}
        for name, value in self._config.items():
            if not re.fullmatch(forms.get(name, "(?!)"), value):
                raise UsageError(
                    f"config has {name}={value!r}; Redis takes appendonly (yes, no), appendfsync (always, everysec, "
                    "no) and save (as in '60 1')"
                )

    def _unsaved_s(self, *, loses_power: bool) -> float:
        if self._config["appendonly"] == "yes":
            return loses_power * _UNSYNCED_S[self._config["appendfsync"]]
        rules = re.findall(r"(\d+) (\d+)", self._config["save"])
        return min((int(seconds) for seconds, changes in rules if int(changes) <= 1), default=math.inf)

    def _command(self) -> list[str]:
        return [str(self._program), *(word for name, value in _SETTINGS.items() for word in (f"--{name}", value))]

    def _create(self) -> None:
        self._program = program = REDIS.require(self._program)
        # Valkey adds the processor's real counter to the time of day, unless it misses this flag of an x86.
        if b"constant_tsc" in (code := program.read_bytes()):
            self._program = self._write(program.name, code.replace(b"constant_tsc", b"constant_off"))
            self._environment["LD_LIBRARY_PATH"] = str(program.resolve().parent.with_name("lib"))
        self._launch()
        if len({tuple(self._ask("TIME")) for _ in range(_CLOCK_SAMPLES)}) > 1:
            raise self._refusal(
                f"({program}) reads a clock that libfaketime cannot stop, such as the processor's counter: name a "
                "redis-server as `program`, and let TMPDIR name a folder whose programs may run"
            )
        self._run_setup(
            lambda text: [self._ask(*words) for words in map(shlex.split, text.splitlines()) if words],
            clock_s=int(self._ask("TIME")[0]),
        )
        self._ask("SAVE")

    def _open(self, number: int) -> RealSession:
        session = _RedisSession(self, number)
        if not number:
            self._sessions[0] = session
            self._aliases.clear()
            self._ask("DEBUG", "SET-ACTIVE-EXPIRE", 0)  # That runs on the real clock. Each access still expires a key.
        return session

    def _ask(self, *words: object) -> Any:
        own = self._sessions[0]
        own.send(libvalkey.pack_command(tuple(word if isinstance(word, bytes) else str(word) for word in words)))
        self._settle()
        data, own.received = own.received, b""
        if data[:1] in b"-":
            raise self._refusal(f"rejects a command of the setup or of a query: {data[1:].decode().strip()}")
        return _decode(data)[0]

    def _look_at_clock(self) -> None:
        if any(session.deadline for session in self._sessions.values()):
            self._ask("PING")

    def _crash(self) -> None:
        self._ask("SCRIPT", "FLUSH", "SYNC")

    def _query(self, *words: Any, db: int = 0) -> Any:
        _require_known([str(word).encode() for word in words])
        self._ask("SELECT", db)
        return self._ask("EVAL_RO", _FORWARD, 0, *words)

    def _label(self, data: bytes, notes: Any) -> Label | None:
        commands = []
        with suppress(libvalkey.ProtocolError):  # It may be the rest of a long command.
            commands = [*filter(_is_command, _decode(data))]
        if not commands:
            return None
        is_routine = all(_ROUTINE.fullmatch(words[0].upper()) for words in commands)
        # The arguments of a handshake may have a password.
        shown = ([words[0].upper(), *(() if _ROUTINE.fullmatch(words[0].upper()) else words[1:])] for words in commands)
        return Label(shorten(" + ".join(" ".join(map(_word, words)) for words in shown), LONGEST_TEXT), is_routine)


class _RedisSession(RealSession):
    def __init__(self, server: Redis, number: int) -> None:
        super().__init__(server, number)
        self._aliases = server._aliases
        self._commands = _reader()
        self._asked: list[bytes] = []  # the command that awaits its reply
        self._replies, self._is_routine = b"", True
        self._affects_others = False  # or they affect it, by other means than the data

    def has_last_answer(self) -> bool:
        return not self._affects_others and len(_decode(self.received)) == 1

    def advance(self, now: float) -> bool:
        if self.received:
            self._replies += self._masked(self.received)
            self._is_routine &= bool(self._asked and _ROUTINE.fullmatch(self._asked[0]))
            self.received, self._asked, self.deadline = b"", [], None
        if not (self._asked or self.has_ended) and (words := self._next_command()):
            self._asked = [words[0].upper(), *words[1:]]
            self._affects_others |= bool(_BETWEEN_SESSIONS.match(b" ".join(words[:2]).upper()))
            self.send(libvalkey.pack_command(tuple(self._controlled(self._asked))))
            if timeout_s := _timeout_s(self._asked):
                self.deadline = now + timeout_s + 0.002  # Redis counts whole milliseconds, and waits one more.
            return True
        if self._replies:
            text = "reply ready" if self._is_routine else _text(self._replies)  # It would name the server's version.
            self.outputs.append(Output("data", self.number, self._replies, Label(text, self._is_routine)))
            self._replies, self._is_routine = b"", True
        return False

    def _next_command(self) -> list[bytes]:
        """Return the words of the client's next command, or none if that is incomplete."""
        data, self.inbox = self.inbox, b""
        self._commands.feed(data)
        with suppress(libvalkey.ProtocolError):
            if (words := self._commands.gets()) is ... or _is_command(words):
                return [] if words is ... else words
        raise CannotCheckError(f"Redis got {data[:20]!r}: turn TLS off, and send commands as arrays")

    def _controlled(self, words: list[bytes]) -> list[bytes]:
        """Return a command with the same meaning as *words*, whose reply is the same in every process."""
        _require_known(words)
        match [words[0], *map(bytes.upper, words[1:3])]:
            case [name, *_] if _UNORDERED.fullmatch(name):
                return [b"EVAL", _FORWARD, b"0", *words]
            case [b"AUTH", *_]:
                return [b"AUTH", b"default", b"any"]
            case [b"HELLO", _, b"AUTH"]:
                return [*words[:2], *words[5:]]
            case [b"EVAL" | b"EVAL_RO", _, _]:
                return [words[0], self._script(words[1]), *words[2:]]
            case [b"SCRIPT", b"LOAD", _]:
                return [*words[:2], self._script(words[2])]
            case [b"EVALSHA" | b"EVALSHA_RO", *_] | [b"SCRIPT", b"EXISTS", _]:
                end = len(words) if words[0] == b"SCRIPT" else 2
                return [*(self._aliases.get(word, word) for word in words[:end]), *words[end:]]
            case [b"FUNCTION", b"LOAD", _] if found := _NEEDS_PRELUDE.search(words[-1]) or _REFUSED_IN_SCRIPT.search(
                words[-1]
            ):
                raise _unmodelled(found[0] + b" in a function")
        return words

    def _script(self, text: bytes) -> bytes:
        if found := _REFUSED_IN_SCRIPT.search(text):
            raise _unmodelled(found[1].upper() + b" in a script")
        if not _NEEDS_PRELUDE.search(text):
            return text
        start = text.find(b"\n") + 1 if text.startswith(b"#!") else 0
        changed = b"%s%s %s" % (text[:start], _PRELUDE, text[start:])
        self._aliases[_hash(text)] = _hash(changed)
        return changed

    def _masked(self, data: bytes) -> bytes:
        """Return a reply without the numbers of the real process."""
        match [*map(bytes.upper, self._asked[:2])]:
            case _ if not data.startswith((b"$", b"=")):
                return data
            case [b"SCRIPT", b"LOAD"]:
                return _bulk(_hash(self._asked[2]))
            case [b"INFO", *_]:
                return _bulk(b"\r\n".join(_STABLE_INFO.findall(data)))
            case [b"CLIENT", b"LIST" | b"INFO"]:
                clients = re.findall(rb"\b(id=\d+ addr=\S+) .*? (name=\S*) .*? (db=\d+)", data)
                return _bulk(b"".join(b" ".join(fields) + b"\n" for fields in clients))
        return data


def _require_known(words: list[bytes]) -> None:
    if found := _REFUSED.match(b" ".join(words[:2]).upper()):
        raise _unmodelled(found[0])


def _unmodelled(name: bytes) -> CannotCheckError:
    return CannotCheckError(f"Redis got {name.decode()}, which raftframe does not control: replace it during the test")


def _timeout_s(words: list[bytes]) -> float:
    """Return the time after which a command stops blocking, or 0."""
    names = [word.upper() for word in words]
    with suppress(ValueError, IndexError):
        if names[0] == b"WAIT":
            return float(words[2]) / 1000
        if names[0].startswith(b"XREAD"):
            return float(words[names.index(b"BLOCK") + 1]) / 1000
        if _BLOCKING.fullmatch(names[0]):
            return float(words[1 if names[0].endswith(b"MPOP") else -1])
    return 0


# --- the protocol -----------------------------------------------------------------------------------------------------


def _hash(script: bytes) -> bytes:
    return hashlib.sha1(script, usedforsecurity=False).hexdigest().encode()


def _bulk(data: bytes) -> bytes:
    return b"$%d\r\n%s\r\n" % (len(data), data)


def _reader() -> libvalkey.Reader:
    """Return a parser that gives `...` while a value is incomplete."""
    # If raftframe installed the similar hiredis, that would become the parser of the redis-py under test.
    return libvalkey.Reader(notEnoughData=..., convertSetsToLists=True)


def _decode(data: bytes) -> list[Any]:
    """Return the whole values with which *data* begins."""
    (reader := _reader()).feed(data)
    return [*iter(reader.gets, ...)]


def _is_command(value: Any) -> bool:
    return isinstance(value, list) and {*map(type, value)} == {bytes}


def _word(value: Any) -> str:
    if isinstance(value, list):
        return f"[{', '.join(map(_word, value))}]"
    if isinstance(value, dict):
        return f"{{{', '.join(f'{_word(key)}: {_word(item)}' for key, item in value.items())}}}"
    if not isinstance(value, bytes):
        return "nil" if value is None else str(value)
    return value.decode() if re.fullmatch(rb"[!-~]{1,80}", value) else shorten(repr(value)[1:], 80)


def _text(data: bytes) -> str:
    *earlier, last = _decode(data)
    values = [*(value for value in earlier if value != b"QUEUED"), last]  # The reply to EXEC says more.
    kind = "error" if libvalkey.ReplyError in map(type, values) else "reply"
    return shorten(f"{kind} {' + '.join(map(_word, values))}", LONGEST_TEXT)
