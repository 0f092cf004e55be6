"""An append-only journal of votes, entries and snapshots. It is compacted at each start."""

import json
import os
import zlib

PATH = "journal"
NO_SNAPSHOT = {"index": 0, "term": 0, "values": []}


def encode(records):
    bodies = [json.dumps(record).encode() for record in records]
    return b"".join(b"%08x %s\n" % (zlib.crc32(body), body) for body in bodies)


def read_records():
    """Return the records before the first damaged line, which is the rest of an interrupted write."""
    try:
        with open(PATH, "rb") as file:
            lines = file.read().split(b"\n")[:-1]
    except FileNotFoundError:
        return []
    records = []
    for line in lines:
        checksum, _, body = line.partition(b" ")
        if checksum != b"%08x" % zlib.crc32(body):
            break
        records.append(json.loads(body))
    return records


def replay(records):
    """Return the term, the vote, the newest snapshot and the entries after it."""
    snapshots = [record[1] for record in records if record[0] in ("compacted", "installed")]
    snapshot = snapshots[-1] if snapshots else NO_SNAPSHOT
    term, vote, log = 0, None, []
    for record in records:
        match record:
            case ["vote", new_term, new_vote]:
                term, vote = new_term, new_vote
            case ["installed", _]:
                log.clear()
            case ["entry", index, entry]:
                position = index - snapshot["index"] - 1
                del log[max(position, 0) :]  # an entry replaces all entries from its index on
                if position >= 0:
                    log.append(entry)
    return term, vote, snapshot, log


def entry_records(first_index, entries):
    return [["entry", index, entry] for index, entry in enumerate(entries, first_index)]


def write(path, mode, records):
    with open(path, mode) as file:
        file.write(encode(records))
        file.flush()
        os.fsync(file.fileno())


def append(*records):
    """Store the records. After an OSError, the process must end."""
    write(PATH, "ab", records)


def recover():
    """Read the journal, and replace it by a short one that is known to be on the disk."""
    term, vote, snapshot, log = replay(read_records())
    records = [["vote", term, vote], ["compacted", snapshot], *entry_records(snapshot["index"] + 1, log)]
    write(PATH + ".new", "wb", records)
    os.replace(PATH + ".new", PATH)
    folder = os.open(".", os.O_RDONLY)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)
    return term, vote, snapshot, log
