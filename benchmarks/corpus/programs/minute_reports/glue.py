from reporting import REPORTS, Archive, Worker

from checker import ObjectSystem
from checker.workloads import Service

WORKERS = ["w1", "w2"]


def make(name, node):
    return Archive(node.send) if name == "archive" else Worker(name, WORKERS, node.send).start()


def sound(nodes):
    archive = nodes["archive"]
    assert all(len(authors) == 1 for authors in archive.authors.values()), "two workers made one report"
    for name in WORKERS:
        for report, minute in nodes[name].made.items():
            assert report in nodes[name].outbox or archive.newest.get(report, "") >= minute, "a report is lost"


def complete(nodes):
    return set(nodes["archive"].newest) == REPORTS


nodes = ObjectSystem([*WORKERS, "archive"], make, Worker.receive, events={"resend": Worker.resend})
system = Service(nodes, timers=["resend"], faults_at=WORKERS, recovered=complete)
