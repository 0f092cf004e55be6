"""A set of members in an append-only journal with checksums, which goes on after a failed write."""

import os
import zlib


def encode(body: bytes) -> bytes:
    return b"%08x %s\n" % (zlib.crc32(body), body)


class Journal:
    def __init__(self, path: str) -> None:
        self.members: set[int] = set()
        self.size = 0
        self.descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND)
        with open(path, "rb") as file:
            for line in file:
                if encode(line[9:-1]) != line:
                    break
                self.members.add(int(line[9:]))
                self.size += len(line)
        os.ftruncate(self.descriptor, self.size)
        os.fsync(self.descriptor)
        folder = os.open(".", os.O_RDONLY)
        os.fsync(folder)
        os.close(folder)
        self.torn = False

    def add(self, member: int) -> None:
        if self.torn:
            os.ftruncate(self.descriptor, self.size)
            self.torn = False
        record = rest = encode(b"%d" % member)
        try:
            while rest:
                rest = rest[os.write(self.descriptor, rest) :]
            os.fsync(self.descriptor)
        except OSError:
            self.torn = True
            raise
        self.size += len(record)
        self.members.add(member)

    def read(self) -> list[int]:
        return sorted(self.members)
