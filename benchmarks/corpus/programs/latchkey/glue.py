from latchkey import Directory, Lock

from checker import ObjectSystem
from checker.workloads import Linearizable, Service


class Mutex:
    def __init__(self):
        self.held = False

    def lock(self):
        was_free, self.held = not self.held, True
        return was_free

    def unlock(self):
        was_held, self.held = self.held, False
        return was_held


async def make(name, node):
    return (Directory if name == "directory" else Lock)(node.send)


def start(lock, request):
    if reason := lock.call(request.name):
        request.fail(reason)
    else:
        request.ok(True)


def has_session(nodes):
    return nodes["door"].online and "door" in nodes["directory"].sessions


def service(operations, **options):
    return Service(
        ObjectSystem(["directory", "door"], make, Directory.on_message, events={"tick": Lock.tick}),
        Linearizable(Mutex, operations),
        start=start,
        nodes=["door"],
        faults_at=["directory"],  # the lock has no disk
        recovered=has_session,
        **options,
    )


system = service(["unlock", "lock"])
with_period = service(["lock", "unlock"], tick_period_s=0.5)
