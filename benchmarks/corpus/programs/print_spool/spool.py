"""A first-in, first-out print spool with one file for each job."""

import json
import os
from pathlib import Path


def sync_directory(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


class Spool:
    def __init__(self, folder: str) -> None:
        self.folder = Path(folder)
        self.folder.mkdir(exist_ok=True)
        sync_directory(self.folder.parent)
        sync_directory(self.folder)
        self.jobs = sorted(self.folder.glob("*.job"))
        self.serial = max((int(path.stem) for path in self.jobs), default=0)

    def submit(self, document: int) -> None:
        self.serial += 1
        path = self.folder / f"{self.serial:08}.job"
        draft = path.with_suffix(".tmp")
        with draft.open("w") as file:
            json.dump({"document": document}, file)
            file.flush()
            os.fsync(file.fileno())
        draft.replace(path)
        self.jobs.append(path)
        sync_directory(self.folder)

    def take(self) -> int | None:
        if not self.jobs:
            return None
        document: int = json.loads(self.jobs[0].read_text())["document"]
        self.jobs[0].unlink()
        self.jobs.pop(0)
        sync_directory(self.folder)
        return document
