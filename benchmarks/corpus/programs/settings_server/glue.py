import settingsd

from checker import ObjectSystem
from checker.workloads import KeyValue, Service


class App:
    pass


def make(name, node):
    return node.run_program("python settingsd.py 7000") if name == "server" else App()


def start(app, request):
    try:
        request.ok(settingsd.call("server", 7000, *request.operation))
    except OSError as e:
        request.unknown(type(e).__name__)


system = Service(
    ObjectSystem(["server", "app1", "app2"], make),
    KeyValue(),
    start=start,
    nodes=["app1", "app2"],
    faults_at=["server"],
    network="tcp",
)
