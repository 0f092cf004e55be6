"""A key-value store with a write-ahead log, which a background thread compacts into a snapshot."""

import json
import os
import threading
from pathlib import Path

RECORDS_PER_SEGMENT = 3
SNAPSHOT = Path("snapshot.json")


def sync_folder():
    folder = os.open(".", os.O_RDONLY)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)


def segments():
    return sorted(int(path.stem) for path in Path().glob("*.wal"))


def write_snapshot(data, next_segment):
    temporary = SNAPSHOT.with_suffix(".tmp")
    with temporary.open("w") as file:
        json.dump({"data": data, "next_segment": next_segment}, file)
        file.flush()
        os.fsync(file.fileno())
    temporary.replace(SNAPSHOT)
    sync_folder()
    for number in segments():
        if number < next_segment:
            Path(f"{number}.wal").unlink()


class Store:
    def __init__(self):
        self.lock, self.full = threading.Lock(), threading.Event()
        self.recover()
        self.open_segment()
        threading.Thread(target=self.compact_forever, daemon=True).start()

    def recover(self):
        snapshot = json.loads(SNAPSHOT.read_text()) if SNAPSHOT.exists() else {"data": {}, "next_segment": 0}
        self.data, self.segment = snapshot["data"], snapshot["next_segment"]
        for number in segments():
            if number >= snapshot["next_segment"]:
                # The last item is empty, or a record that was cut off.
                for line in Path(f"{number}.wal").read_text().split("\n")[:-1]:
                    key, value = json.loads(line)
                    self.data[key] = value
                self.segment = number + 1
        # The last record may not be durable yet, and no client may read it before it is.
        write_snapshot(self.data, self.segment)

    def open_segment(self):
        self.log, self.records = os.open(f"{self.segment}.wal", os.O_WRONLY | os.O_CREAT | os.O_APPEND), 0
        sync_folder()

    def get(self, key):
        with self.lock:
            return self.data.get(key)

    def put(self, key, value):
        with self.lock:
            record = json.dumps([key, value]).encode() + b"\n"
            while record:  # a write can be short
                record = record[os.write(self.log, record) :]
            os.fsync(self.log)
            self.data[key] = value
            self.records += 1
            if self.records >= RECORDS_PER_SEGMENT:
                self.full.set()

    def compact(self):
        with self.lock:
            data = dict(self.data)
            os.close(self.log)
            self.segment += 1
            self.open_segment()
        write_snapshot(data, self.segment)

    def compact_forever(self):
        while True:
            self.full.wait()
            self.full.clear()
            self.compact()
