"""The real Redis in lock step."""

import datetime
import hashlib
import random
import secrets
import threading
import time
import uuid
from contextlib import closing, suppress

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from checker import ObjectSystem, Redis
from checker.errors import CannotCheckError
from checker.model.system import Local
from checker.objects.ground.clock import START
from checker.objects.servers.lockstep import RealServer
from checker.runs.run import Run
from checker.simulation.recovery import FaultEnding
from checker.workloads import Service
from checker.workloads.recovery import ServiceRecovery

from .talking import Play, Talk
from .workers import Worker

CACHE = Redis("SET greeting 'good day'")


def test_each_run_begins_with_the_setup():
    Talk(CACHE).command("a", "FLUSHALL")

    assert Talk(CACHE).command("a", "GET", "greeting") == ["a: reply 'good day'"]


def test_a_key_expires_on_the_clock_of_the_node():
    talk = Talk(CACHE)
    talk.command("a", "SET", "lock", "a", "EX", 30)
    talk.wait(29.9)
    before = talk.query("GET", "lock")
    talk.wait(0.2)

    assert (before, talk.query("GET", "lock")) == (b"a", None)


def test_the_clock_stands_still_within_a_request():
    assert Talk(CACHE).command("a", "TIME") == ["a: reply [1000000000, 1]"]


def test_a_blocking_command_ends_by_a_push_or_at_its_deadline():
    talk = Talk(CACHE)

    assert talk.command("a", "BLPOP", "jobs", 5) == talk.command("b", "BLPOP", "jobs", 7) == []
    assert talk.command("c", "RPUSH", "jobs", "x") == ["a: reply [jobs, x]", "c: reply 1"]
    assert talk.wait(6.9) == []
    assert talk.wait(talk.moment.deadline - talk.now) == ["b: reply nil"]


def test_random_and_unordered_replies_repeat_in_another_process():
    talk, script = Talk(CACHE), "return {redis.call('smembers', 's'), redis.call('spop', 's'), math.random(1000)}"
    digest = hashlib.sha1(script.encode()).hexdigest()
    talk.command("a", "SADD", "s", *"qwertyuiopasdfghjkl")
    talk.command("a", "MSET", *"qwertyuiopasdfghjklz")
    for command in ("SPOP s", "SPOP s 3", "SRANDMEMBER s -4", "SCAN 0", "KEYS *", "INFO", "CLIENT LIST", "HELLO 3"):
        assert talk.command("a", *command.split())[0].startswith("a: reply")

    talk.command("a", "SCRIPT", "LOAD", script)
    assert talk.moment.outputs[0].data == f"$40\r\n{digest}\r\n".encode()
    assert talk.command("a", "EVALSHA", digest, 0)[0].startswith("a: reply [[")
    assert talk.command("a", "SCARD", "s") == ["a: reply 14"]
    talk.repeat()


@pytest.mark.parametrize(
    ("command", "name"),
    [
        (["RANDOMKEY"], "RANDOMKEY"),
        (["config", "set", "save", ""], "CONFIG SET"),
        (["EVAL", "return redis.call('hrandfield', 'h')", 0], "HRANDFIELD in a script"),
    ],
)
def test_an_uncontrolled_request_is_refused_by_name(command, name):
    with pytest.raises(CannotCheckError, match=f"Redis got {name}, which raftframe does not control"):
        Talk(CACHE).command("a", *command)


def test_an_answer_that_does_not_repeat_is_not_blamed_on_the_user():
    talk = Talk(CACHE)
    talk.command("a", "EVAL", "return redis.call('IN' .. 'FO', 'server'):match('run_id:%w+')", 0)

    with pytest.raises(CannotCheckError, match=r"answered `EVAL .* no bug of your code"):
        talk.repeat()


def test_a_query_cannot_write():
    with pytest.raises(CannotCheckError, match="Write commands are not allowed"):
        Talk(CACHE).query("DEL", "greeting")


def test_replies_of_both_protocol_versions_read_as_values():
    talk = Talk(CACHE)
    talk.command("a", "HSET", "h", "k", "v")
    talk.command("a", "ZADD", "z", "1.5", "m")
    talk.command("b", "HELLO", 3)

    lines = ("a HGETALL h", "b HGETALL h", "b ZSCORE z m", "b GET none", "b INCR h")

    assert [talk.command(*line.split())[0].partition(" Operation")[0] for line in lines] == [
        *("a: reply [k, v]", "b: reply {k: v}", "b: reply 1.5", "b: reply nil", "b: error WRONGTYPE")
    ]


@pytest.mark.parametrize("data", [b"\x16\x03\x01\x02\x00", b"PING\r\n", b":1\r\n", b"*1\r\n:1\r\n"])
def test_bytes_that_are_no_command_are_refused(data):
    with pytest.raises(CannotCheckError, match="turn TLS off, and send commands as arrays"):
        Talk(CACHE).give("data", "a", data)


def test_a_transaction_shows_only_its_results():
    def transact(_results):
        redis.Redis().pipeline().get("n").incr("n").execute()

    with Play(transact, CACHE) as play:
        play.finish()

        assert play.texts == ["MULTI + GET n + INCRBY n 1 + EXEC", "reply OK + [nil, 1]"]


def increment(results):
    results.append(redis.Redis().incrby("n", 3))


@pytest.mark.parametrize(
    ("config", "crash", "kept"),
    [
        ({}, "restart", None),
        ({"appendonly": "yes"}, "restart", b"3"),
        ({"appendonly": "yes"}, "power_failure", None),
        ({"appendonly": "yes", "appendfsync": "always"}, "power_failure", b"3"),
    ],
)
def test_a_crash_keeps_what_the_configuration_promises(config, crash, kept):
    with Play(increment, Redis(config=config)) as play:
        play.finish()
        play.take("db", Local(crash))

        assert play.states["db"].query("GET", "n") == kept


def test_a_snapshot_keeps_the_writes_that_are_old_enough():
    with Play(increment, Redis(config={"save": "60 1"})) as play:
        play.finish()
        play.take("db", Local("elapse 61000ms"))
        play.take("db", Local("restart"))

        assert play.states["db"].query("GET", "n") == b"3"


def test_a_whole_reply_spares_the_look_at_the_process_and_changes_nothing(monkeypatch):
    talk, fast, answers = Talk(Redis()), RealServer._comes_to_rest, []
    monkeypatch.setattr("checker.objects.servers.lockstep._USUAL_ANSWER_MS", 100)
    monkeypatch.setattr(RealServer, "_comes_to_rest", lambda *given: answers.append(fast(*given)) or answers[-1])
    for line in ("a SETRANGE k 300000 x", "a GET k", "b BLPOP q 0", "a RPUSH q 1", "b SUBSCRIBE c d", "a PUBLISH c 2"):
        last = talk.command(*line.split())
    monkeypatch.setattr(RealServer, "_comes_to_rest", lambda *_: False)

    talk.repeat()

    assert True in answers and "b: reply [message, c, 2]" in last


def stamp(default=datetime.datetime.now):
    times = time.time(), default().timestamp(), datetime.datetime.now(datetime.UTC).timestamp()
    drawn = uuid.uuid4(), secrets.token_hex(), random.random()
    with redis.Redis() as client:
        client.rpush("k", *map(str, (*times, datetime.date.today().year, *drawn)))


def test_a_setup_function_runs_just_before_the_simulated_time_and_repeats():
    first, second = (Talk(Redis(stamp)).query("LRANGE", "k", 0, -1) for _ in range(2))

    assert first == second and first[3] == b"2001"
    assert START - 1 <= float(first[0]) < float(first[1]) < float(first[2]) < START


@pytest.mark.always
def test_a_recovery_check_waits_for_a_worker_that_counts_its_polls():
    assert finishes_a_job(lambda *_: Worker(600), "ZADD leases 0 7")


def finishes_a_job(make, setup=""):
    system = ObjectSystem(["a"], make, servers={"db": Redis(setup)})
    service = Service(system, recovered=lambda nodes: bool(nodes["db"].query("LLEN", "done")))
    run = Run.of(service, network="tcp")
    with closing(run.nodes):
        return ServiceRecovery(service, run, FaultEnding(False, None, 0)).problem() is None


@pytest.mark.always
@pytest.mark.parametrize(("block_s", "times_out"), [(20, False), (40, True)])
def test_a_blocking_read_times_out_in_a_recovery_check_only_when_it_is_due(block_s, times_out):
    def wait_for_timeout():
        client = redis.Redis(socket_timeout=30, retry=Retry(NoBackoff(), 0))
        with suppress(redis.TimeoutError):
            while True:
                client.blpop("ready", block_s)
        client.rpush("done", 1)

    assert finishes_a_job(lambda *_: threading.Thread(target=wait_for_timeout, daemon=True).start()) == times_out
