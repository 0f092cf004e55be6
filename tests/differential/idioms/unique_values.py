"""Clocks, random numbers and names that must differ."""

import asyncio
import dataclasses
import datetime
import os
import random
import secrets
import string
import time
import uuid
from time import monotonic

import pydantic

from . import elsewhere


def _distinct(draw):
    names = set()
    return lambda: names.add(draw()), lambda: len(names)


def random_bytes():
    return _distinct(lambda: os.urandom(16))


def first_part_of_a_uuid():
    return _distinct(lambda: uuid.uuid4().hex[:8])


def last_part_of_a_uuid():
    return _distinct(lambda: str(uuid.uuid1())[:8] + uuid.uuid4().hex[-8:])


def token():
    return _distinct(secrets.token_urlsafe)


def many_random_bits():
    return _distinct(lambda: random.getrandbits(128))


def large_random_number():
    return _distinct(lambda: random.SystemRandom().randint(0, 2**63))


def random_letters():
    return _distinct(lambda: "".join(random.choices(string.ascii_lowercase, k=12)))


def uuid_from_another_module():
    return _distinct(elsewhere.stamp)


def import_inside_of_a_function():
    def draw():
        import uuid as names

        return names.uuid4()

    return _distinct(draw)


def generator_with_a_seed():
    generator = random.Random(7)
    return generator.random, lambda: generator.randrange(1000)


def module_with_a_seed():
    random.seed(7)
    return random.random, lambda: (random.randint(0, 1000), random.gauss(0, 1))


def generator_for_each_key():
    keys = []
    return lambda: keys.append(1), lambda: tuple(random.Random(len(keys)).sample(range(9), 3))


@dataclasses.dataclass
class Entry:
    name: uuid.UUID = dataclasses.field(default_factory=uuid.uuid4)
    at: float = dataclasses.field(default_factory=time.time)


def factories_of_a_dataclass():
    entries = []
    return lambda: entries.append(Entry()), lambda: len({entry.name for entry in entries})


class Account(pydantic.BaseModel):
    name: uuid.UUID = pydantic.Field(default_factory=uuid.uuid4)
    opened: datetime.datetime = pydantic.Field(default_factory=datetime.datetime.now)
    payments: list[int] = []
    _notes: list[str] = pydantic.PrivateAttr(default_factory=list)


def model_that_changes():
    account = Account()
    return lambda: (account.payments.append(1), account._notes.append("paid")), lambda: len(account._notes)


def factories_of_a_model():
    accounts = []
    return lambda: accounts.append(Account()), lambda: len({account.name for account in accounts})


def model_that_is_copied_through_json():
    accounts = [Account()]

    def add():
        accounts[0] = Account.model_validate_json(accounts[0].model_dump_json())
        accounts[0].payments += [1]

    return add, lambda: (len(accounts[0].payments), len(accounts[0].model_fields_set))


def clocks_that_agree():
    def count():
        moments = (Account().opened.timestamp(), time.time_ns() / 1e9, time.mktime(time.localtime()), Entry().at)
        return max(moments) - min(moments) < 60, str(datetime.date.today()) == time.strftime("%Y-%m-%d")

    return lambda: None, count


def sleep_that_takes_time():
    slept = []

    def add():
        begin = monotonic()
        time.sleep(0.002)
        slept.append(monotonic() - begin > 0.001)

    return add, lambda: sum(slept)


def event_loop_of_one_call():
    done = []

    async def work():
        async with asyncio.TaskGroup() as group:
            group.create_task(asyncio.sleep(0))
        done.append(await asyncio.to_thread(len, done))

    return lambda: asyncio.run(work()), lambda: tuple(done)
