from profiles import Profiles

from checker import ObjectSystem
from checker.workloads import Linearizable, Service


class Model:
    def __init__(self):
        self.data = {}

    def put(self, key, value):
        self.data[key] = value

    def get(self, key):
        return self.data.get(key)


system = ObjectSystem(["store"], lambda name, node: Profiles())
service = Service(
    system,
    Linearizable(Model, ["put a {new}", "get a", "put b {new}", "get b"]),
    start=lambda store, request: store.submit(request.name, request.args, request.ok),
)
