from orset import NAMES, Replica

from checker import ObjectSystem
from checker.workloads import GrowingSet, Service, Workload


class SetWithRemoval(GrowingSet):
    """Clients remove what they have added. The nodes must come to agree, and keep all other acknowledged elements."""

    without_result = ("add", "remove")

    def __init__(self):
        Workload.__init__(self, ["add {new}", "remove {old}", "read"], ["read", "add {new}", "read"])

    def value_seen(self, operation, result):
        return operation[1] if operation[0] == "add" else None

    def disagreement(self, calls, results):
        removed = {call.operation[1] for call in calls if call.operation[0] == "remove"}
        return super().disagreement([call for call in calls if not removed & set(call.operation[1:])], results)


system = ObjectSystem(NAMES, Replica, Replica.receive, events={"tick": Replica.tick})
service = Service(system, SetWithRemoval(), start=Replica.start, faults_at=[])
