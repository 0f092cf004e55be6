"""A queue on Redis, whose workers poll. A job has a lease, and a worker requeues the expired ones now and then."""

import threading
import time
from contextlib import suppress
from itertools import count

import redis

from checker import ObjectSystem, Redis
from checker.workloads import JobQueue, Service

SUBMIT = "if redis.call('SADD', 'seen', ARGV[1]) == 1 then redis.call('LPUSH', 'ready', ARGV[1]) end"
CLAIM = """local job = redis.call('RPOP', 'ready')
if job then redis.call('ZADD', 'leases', redis.call('TIME')[1] + 30, job) end
return job"""
REQUEUE = """for _, job in ipairs(redis.call('ZRANGEBYSCORE', 'leases', '-inf', redis.call('TIME')[1])) do
redis.call('ZREM', 'leases', job) redis.call('LPUSH', 'ready', job) end"""
FINISH = "if redis.call('ZREM', 'leases', ARGV[1]) == 1 or ARGV[2] then redis.call('RPUSH', 'done', ARGV[1]) end"


class Worker:
    """Unless it *checks_lease*, it records a job that it has lost to another worker."""

    def __init__(self, polls_per_sweep, *, checks_lease=True):
        self.client, self.polls_per_sweep, self.checks_lease = redis.Redis(), polls_per_sweep, checks_lease
        threading.Thread(target=self.work, daemon=True).start()

    def work(self):
        for poll in count(1):
            with suppress(redis.RedisError):
                if poll % self.polls_per_sweep == 0:
                    self.client.eval(REQUEUE, 0)
                if job := self.client.eval(CLAIM, 0):
                    self.client.eval(FINISH, 0, job, *([] if self.checks_lease else ["anyway"]))
            time.sleep(1)

    def start(self, request):
        try:
            if request.name == "submit":
                self.client.eval(SUBMIT, 0, *request.args)
                request.ok()
            else:
                request.ok([*map(int, self.client.lrange("done", 0, -1))])
        except redis.RedisError as error:
            request.unknown(type(error).__name__)


def job_queue(polls_per_sweep, **options):
    cache = Redis(config={"appendonly": "yes", "appendfsync": "always"})
    system = ObjectSystem(["a", "b"], lambda *_: Worker(polls_per_sweep, **options), servers={"db": cache})
    return Service(system, JobQueue(exactly_once=True), start=Worker.start)
