"""A journal on a disk with pending writes."""

from attrs import evolve, frozen

from checker.model.system import EventKind, Step


@frozen
class Disk:
    found: str = ""
    stored: str = ""
    pending: str = ""


class PendingJournal:
    """The same journal as an SDK shows it."""

    actors = ("ann", "bob")
    local_kinds = (*(EventKind(name, name) for name in ("write", "restart", "fail write")), EventKind("finish_write"))

    def initial(self, _actor):
        return Disk()

    def step(self, _actor, disk, event):
        if event.kind == "restart":
            return Step(Disk(disk.stored, disk.stored))
        if event.kind == "write":
            return Step(evolve(disk, pending=disk.pending + "abc"))
        written = disk.pending[: event.kind == "finish_write"]
        return Step(Disk(disk.found, disk.stored + written, disk.pending[1:])) if disk.pending else None
