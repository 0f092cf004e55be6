"""Services that miss a demand of the recovery check."""

from checker import ObjectSystem
from checker.runs.run import Run
from checker.simulation.recovery import FaultEnding
from checker.workloads import Linearizable, Service
from checker.workloads.recovery import ServiceRecovery


class Permits:
    def __init__(self):
        self.free = 0

    def give(self):
        self.free += 1

    def take(self, count):
        if count > self.free:
            raise BlockingIOError
        self.free -= count


class Forgetful(Permits):
    """Never wakes a call that had to wait."""

    def __init__(self, _name, node):
        self.free, self.waiting, self.send = 0, [], node.send

    def serves(self, request):
        try:
            request.ok(getattr(self, request.name)(*request.args))
        except BlockingIOError:
            return False
        return True

    def start(self, request):
        if not self.serves(request):
            self.waiting.append(request)

    def on_message(self, _sender, message):
        try:
            self.send(
                message["client"], {"id": message["id"], "result": getattr(self, message["type"])(*message["args"])}
            )
        except BlockingIOError:
            self.waiting.append(message["id"])


def service(kind, names="a", probes=None, **options):
    system = ObjectSystem([*names], kind, kind.on_message)
    options = {"start": kind.start, "faults_at": [], "recovery_rounds": 20} | options
    return Service(system, Linearizable(Permits, ["give", "take 1", "take 2"], probes), nodes=["a"], **options)


def recovers(service):
    run = Run.of(service)
    try:
        return ServiceRecovery(service, run, FaultEnding(False, None, 0)).problem() is None
    finally:
        run.nodes.close()


def service_of(kind, *arguments, **options):
    events = {"tick": kind.tick} if hasattr(kind, "tick") else {}
    system = ObjectSystem(["a"], lambda *_: kind(*arguments), events=events)
    return Service(system, recovered=lambda nodes: nodes["a"].is_well, faults_at=[], **options)


class CountedLease:
    def __init__(self, renews):
        self.renews, self.is_well, self.age = renews, True, 0

    def tick(self):
        self.age = 0 if self.renews else self.age + 1
        self.is_well = self.age < 30


class Flickers:
    is_well = True

    def tick(self):
        self.is_well = not self.is_well


class RepairedByWrites:
    is_stale = False

    def damage(self):
        self.is_stale = True

    def start(self, request):
        self.is_stale = False
        request.ok(request.id)


def is_fresh(nodes):
    return not nodes["a"].is_stale
