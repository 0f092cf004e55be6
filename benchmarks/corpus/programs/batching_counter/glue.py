from counter import Counter

from checker import ObjectSystem
from checker.workloads import AtomicCounter, Service


def start(counter, request):
    request.ok(getattr(counter, request.name)(*request.args))


system = Service(ObjectSystem(["counter"], lambda name, node: Counter()), AtomicCounter(), start=start, faults_at=[])
