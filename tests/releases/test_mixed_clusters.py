"""Servers of this version on the files of earlier releases and beside them, as processes on loopback."""

import itertools
import json
import subprocess
import sys
import time
from pathlib import Path

import pytest

from raftframe.comms.keys import ClusterKey
from raftframe.comms.udp import loopback_addresses

from .support import RELEASES, source_of

NAMES = ("s1", "s2", "s3")
EARLIER = ("0.3.0", [*RELEASES][-1])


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

    def restart(self):
        """Stop all servers, and start this version on their files."""
        for name in NAMES:
            self.stop(name)
        for name in NAMES:
            self.start(name)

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


@pytest.mark.parametrize("release", EARLIER)
def test_an_upgrade_keeps_the_state(cluster, release):
    for name in NAMES:
        cluster.start(name, release)
    cluster.write("ann")
    cluster.wait_for_value("ann")

    cluster.restart()

    cluster.wait_for_value("ann")
    cluster.write("bob")
    cluster.wait_for_value("bob")


def test_an_upgrade_keeps_the_commands_that_were_applied_twice(cluster):
    cluster.options = {}
    for name in NAMES:
        cluster.start(name, EARLIER[-1])
    for value in ("ann", "bob"):  # both are the first command of one client
        wait_for(lambda value=value: any(cluster.status(one, [value], "c")[2][1:].decode() == value for one in NAMES))
        cluster.wait_for_value(value)

    cluster.restart()

    cluster.wait_for_value("bob")


def test_servers_agree_on_late_first_commands_after_an_upgrade_from_0_7(cluster):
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

    cluster.restart()

    cluster.wait_for_value("ann")  # they have replayed the copy too
    for client in ("cid", "dan"):
        open_session(client)
    send("cid")
    cluster.wait_for_value("dan")


@pytest.mark.parametrize(("majority", "latecomer"), [("0.1.0", None), (None, EARLIER[-1])])
def test_a_server_that_does_not_encrypt_is_refused(cluster, majority, latecomer):
    for name in ("s1", "s2"):
        cluster.start(name, majority)
    cluster.write("ann")

    cluster.start("s3", latecomer)

    wait_for(lambda: any("run the same release" in path.read_text() for path in cluster.folder.glob("*.log")))
    assert cluster.status("s3")[1:] == (0, b"\xa0")
