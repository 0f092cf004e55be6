"""Store one JSON document so that it survives a power failure."""

import json
import os
from pathlib import Path


def sync_folder():
    folder = os.open(".", os.O_RDONLY)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)


def save(name, document):
    temporary = Path(name + ".tmp")
    with temporary.open("w") as file:
        json.dump(document, file)
        file.flush()
        os.fsync(file.fileno())
    temporary.replace(name)
    sync_folder()


def load(name, default):
    if not Path(name).exists():
        return default
    # The previous process may have died between its rename and its sync.
    sync_folder()
    return json.loads(Path(name).read_text())
