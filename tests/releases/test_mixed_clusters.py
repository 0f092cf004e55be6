"""Servers of this version beside the oldest and the newest release that they accept, as processes on loopback."""

import itertools
import json
import subprocess
import sys
import time
from pathlib import Path

import pytest

from raftframe.comms.keys import ClusterKey
from raftframe.comms.udp import loopback_addresses
from raftframe.release import RELEASE

from .support import RELEASES, source_of

NAMES = ("s1", "s2", "s3")
ACCEPTED = ("0.3.0", [*RELEASES][-1])


class MixedCluster:
    def __init__(self, folder):
        self.folder, self.addresses, self.running = folder, loopback_addresses(NAMES), {}
        self.serials = itertools.count(1)
        self.options = {"snapshot_every": 5}
        ClusterKey.random().write(folder / "key")

    def start(self, name, release=None):
        # A shared folder would be unpacked again while another server imports from it.
        environment = release and source_of(release, self.folder / f"{name}-{release}", "raftframe")
        script = Path(__file__).with_name("register_server.py")
        command = [sys.executable, script, name, json.dumps(self.addresses), self.folder, json.dumps(self.options)]
        pipe = subprocess.PIPE
        self.running[name] = subprocess.Popen(command, env=environment, stdin=pipe, stdout=pipe, text=True)

    def stop(self, name):
        self.running.pop(name).communicate(timeout=30)

    def status(self, name, operations=(), opening=None):
        """Submit *operations* to *name*, and return its role, applied index and state.

        With *opening*, they are the first command of that client.
        """
        process = self.running[name]
        commands = [(opening, 1, one) if opening else ("ann", next(self.serials), one) for one in operations]
        print(json.dumps(commands), file=process.stdin, flush=True)
        role, applied, state = json.loads(process.stdout.readline())
        return role, applied, bytes.fromhex(state)

    def write(self, value):
        """Write *value*, and enough other entries behind it that only a snapshot has it."""

        def is_written():
            leaders = [name for name in self.running if self.status(name)[0] == "leader"]
            for name in leaders:
                before, (_, after, state) = self.status(name)[1], self.status(name, [value, *[""] * 15])
                if after >= before + 15 and state == b"\xa3" + value.encode():
                    return True
            return False

        wait_for(is_written)

    def wait_for_value(self, value):
        wait_for(lambda: {self.status(name)[2] for name in self.running} == {b"\xa3" + value.encode()})


def wait_for(condition):
    end = time.monotonic() + 40
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.03)


@pytest.fixture
def cluster(tmp_path):
    cluster = MixedCluster(tmp_path)
    yield cluster
    for process in cluster.running.values():
        process.kill()
        process.communicate()


@pytest.mark.parametrize("release", ACCEPTED)
def test_a_rolling_upgrade_keeps_the_state(cluster, release):
    for name in NAMES:
        cluster.start(name, release)
    cluster.write("ann")
    cluster.wait_for_value("ann")

    for name in NAMES:
        cluster.stop(name)
        cluster.start(name)
        assert cluster.status(name)[2] in (b"\xa3ann", b"\xa0")  # from its snapshot, or before it has applied any
        cluster.write("ann")
    cluster.wait_for_value("ann")

    cluster.write("bob")
    cluster.wait_for_value("bob")


def test_servers_agree_on_late_first_commands_during_an_upgrade_from_0_7(cluster):
    def send(client):
        return [cluster.status(name, [client], opening=client)[2][1:].decode() for name in NAMES]

    def open_session(client):
        wait_for(lambda: client in send(client))
        cluster.wait_for_value(client)

    cluster.options = {"sessions": True, "most_sessions": 1}
    for name in NAMES:
        cluster.start(name, "0.7.0")
    for client in ("ann", "bob", "ann"):  # 0.7.0 applies the copy
        open_session(client)

    for name in NAMES:
        cluster.stop(name)
        cluster.start(name)
        if name == "s1":
            cluster.wait_for_value("ann")  # it has replayed the copy too
        open_session(f"a{name}")
        open_session(f"b{name}")
        send(f"a{name}")
        wait_for(lambda: len({cluster.status(one)[1:] for one in NAMES}) == 1)

    cluster.wait_for_value("bs3")


@pytest.mark.parametrize(
    ("majority", "latecomer"),
    [pair for release in ACCEPTED for pair in ((release, None), (None, release))],
)
def test_snapshots_travel_between_this_version_and_a_release(cluster, majority, latecomer):
    for name in ("s1", "s2"):
        cluster.start(name, majority)
    cluster.write("ann")

    cluster.start("s3", latecomer)

    cluster.wait_for_value("ann")


@pytest.mark.parametrize(("majority", "latecomer"), [("0.1.0", None), (None, "0.2.0")])
def test_a_server_before_0_3_is_refused_with_both_versions(cluster, majority, latecomer):
    for name in ("s1", "s2"):
        cluster.start(name, majority)
    cluster.write("ann")

    cluster.start("s3", latecomer)

    def logged():
        return "".join(path.read_text() for path in cluster.folder.glob("*.log"))

    wait_for(lambda: f"raftframe 0.1.0 or 0.2.0, and this server runs raftframe {RELEASE}" in logged())
    assert cluster.status("s3")[1:] == (0, b"\xa0")
