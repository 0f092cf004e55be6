"""A key-value store that writes one segment file for each put, and merges the segments when there are many."""

import json
import os
import zlib

MAX_SEGMENTS = 3
COMPRESS_ABOVE = 4096


def encode(data):
    raw = json.dumps(data).encode()
    if len(raw) > COMPRESS_ABOVE:
        return b"z" + zlib.compress(raw)
    return b"j" + raw


def decode(raw):
    if raw[:1] == b"z":
        return json.loads(zlib.decompress(raw[1:]))
    return json.loads(raw[1:])


def sync_folder():
    folder = os.open(".", os.O_RDONLY)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)


class Store:
    def __init__(self):
        self.data = {}
        sync_folder()
        names = [name for name in os.listdir(".") if name.endswith(".seg")]
        self.segments = sorted(int(name[:-4]) for name in names)
        for number in self.segments:
            with open(f"{number}.seg", "rb") as file:
                self.data.update(decode(file.read()))

    def get(self, key):
        return self.data.get(key)

    def put(self, key, value):
        self.write_segment({key: value})
        self.data[key] = value
        if len(self.segments) > MAX_SEGMENTS:
            self.merge()

    def write_segment(self, data):
        number = max(self.segments, default=0) + 1
        with open("next.tmp", "wb") as file:
            file.write(encode(data))
            file.flush()
            os.fsync(file.fileno())
        os.replace("next.tmp", f"{number}.seg")
        sync_folder()
        self.segments.append(number)

    def merge(self):
        old = list(self.segments)
        self.write_segment(self.data)
        for number in old:
            os.remove(f"{number}.seg")
        self.segments = self.segments[-1:]
