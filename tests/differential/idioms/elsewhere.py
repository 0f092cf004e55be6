"""Another module of the same program."""

import time
import uuid

KNOWN = set()
total = 0


class Store:
    def __init__(self):
        self.items = []


STORE = Store()


def increase():
    global total
    total += 1


def stamp():
    return uuid.uuid4(), time.time()
