import meterd

from checker import ObjectSystem
from checker.workloads import AtomicCounter, Service


class App:
    pass


def make(name, node):
    return node.run_program("python meterd.py 7000") if name == "server" else App()


async def start(app, request):
    try:
        request.ok(await meterd.call("server", 7000, " ".join(map(str, request.operation))))
    except OSError as e:
        request.unknown(type(e).__name__)


system = Service(
    ObjectSystem(["server", "app"], make),
    AtomicCounter(),
    start=start,
    nodes=["app"],
    faults_at=["server"],
    network="tcp",
)
