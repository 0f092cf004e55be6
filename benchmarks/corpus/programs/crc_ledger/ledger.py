"""A key-value store with a checksummed write-ahead log and a snapshot."""

import json
import os
import struct
import zlib
from pathlib import Path

HEADER = struct.Struct("<II")  # the length of the payload, and its CRC-32
RECORDS_PER_SNAPSHOT = 5


def sync_folder(folder):
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def records_in(data):
    """Yield each whole record with the offset of its end. Stop at the first damaged one."""
    offset = 0
    while offset + HEADER.size <= len(data):
        length, checksum = HEADER.unpack_from(data, offset)
        payload = data[offset + HEADER.size : offset + HEADER.size + length]
        if not length or len(payload) < length or zlib.crc32(payload) != checksum:
            return
        offset += HEADER.size + length
        yield json.loads(payload), offset


class Ledger:
    """An OSError is fatal: the process must end, and the next one recovers."""

    def __init__(self, folder):
        self.folder = Path(folder)
        self.folder.mkdir(exist_ok=True)
        sync_folder(self.folder.parent)
        self.data, self.sequence, self.logged = {}, 0, 0
        snapshot = self.folder / "snapshot.json"
        if snapshot.exists():
            self.sequence, self.data = json.loads(snapshot.read_bytes())
        self.log = os.open(self.folder / "wal", os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o644)
        good = 0
        for (sequence, key, value), good in records_in((self.folder / "wal").read_bytes()):  # noqa: B007
            self.logged += 1
            if sequence > self.sequence:
                self.sequence, self.data[key] = sequence, value
        os.ftruncate(self.log, good)
        os.fsync(self.log)
        sync_folder(self.folder)

    def get(self, key):
        return self.data.get(key)

    def put(self, key, value):
        payload = json.dumps([self.sequence + 1, key, value]).encode()
        self.append(HEADER.pack(len(payload), zlib.crc32(payload)) + payload)
        self.sequence += 1
        self.data[key] = value
        self.logged += 1
        if self.logged >= RECORDS_PER_SNAPSHOT:
            self.take_snapshot()

    def cas(self, key, old, new):
        if self.data.get(key) != old:
            return False
        self.put(key, new)
        return True

    def append(self, record):
        while record:
            record = record[os.write(self.log, record) :]
        os.fdatasync(self.log)

    def take_snapshot(self):
        temporary = self.folder / "snapshot.tmp"
        with temporary.open("wb") as file:
            file.write(json.dumps([self.sequence, self.data]).encode())
            file.flush()
            os.fsync(file.fileno())
        temporary.replace(self.folder / "snapshot.json")
        sync_folder(self.folder)
        os.ftruncate(self.log, 0)
        os.fsync(self.log)
        self.logged = 0
