"""A running bank gains and loses servers, finds them by host name, and hands its leadership over."""

from __future__ import annotations

import socket
from contextlib import ExitStack

import pytest

from bank_app.app import Balance, Credit
from bank_app.client import bank_client
from bank_app.udp_server import UDPBankTellerServer
from raftframe import Configuration, Role
from raftframe.api.comms import CommsError
from raftframe.comms import address_book
from raftframe.comms.keys import ClusterKey
from raftframe.comms.udp import UDPComms, loopback_addresses
from raftframe.effects import Done, Timer
from raftframe.membership import Change
from raftframe.server import Timing
from tests.unit.raftframe.support import PATIENCE_S, eventually

from .calling import bank

NO_ELECTIONS = Timing((600.0, 600.0), 0.02)  # so each change of the leader is one that the test has caused


class Bank:
    """Servers in this process. s1 leads s2 and s3 at first."""

    def __init__(self, folder, running, host="127.0.0.1"):
        self.folder, self.running, self.servers = folder, running, {}
        self.key = ClusterKey.random()
        self.key.write(folder / "key")
        self.addresses = {
            name: (host, port) for name, (_, port) in loopback_addresses(["s1", "s2", "s3", "s4"]).items()
        }
        self.first = {name: self.addresses[name] for name in ("s1", "s2", "s3")}

    def begin(self):
        for name in self.first:
            self.start(name, self.first, create=True)
        self.elect("s1")
        return self

    def start(self, name, addresses, **how):
        server = UDPBankTellerServer(name, addresses, key=self.key, data=self.folder, timing=NO_ELECTIONS, **how)
        self.running.callback(server.port.stop)
        self.running.callback(server.server.stop, hand_over=False)
        server.start()
        self.servers[name] = server

    def elect(self, name):
        server = self.servers[name].server
        running = [one.server for one in self.servers.values() if one.server.phase.is_up]
        # A majority can commit an entry before this server has it. It would then lose its only election.
        assert eventually(lambda: all(server.status().last_index >= one.status().last_index for one in running))
        peers = [other for other in server.configuration.others(name) if self.servers[other].server.phase.is_up]
        assert eventually(lambda: sum(server._comms.incarnation_of(peer) > 0 for peer in peers) == len(peers))
        server.fire(Timer.ELECTION)
        assert eventually(lambda: server.status().role is Role.LEADER and server.status().commit_index > 0)

    def command(self, *words):
        listed = ",".join(f"{name}={host}:{port}" for name, (host, port) in self.first.items())
        result = bank(*words, "--servers", listed, "--key-file", self.folder / "key")
        return result.exit_code, result.output.strip()

    def add_s4(self, *words):
        host, port = self.addresses["s4"]
        return self.command("add", f"s4={host}:{port}", *words)

    def credit(self, amount):
        with bank_client(self.first, self.key) as client:
            return client.ask(Credit(amount), timeout_s=PATIENCE_S)


@pytest.fixture
def cluster(tmp_path):
    with ExitStack() as running:
        yield Bank(tmp_path, running, host="localhost").begin()


def test_a_server_replaces_another_and_clients_find_it_when_it_leads(cluster):
    cluster.credit(10)
    cluster.servers["s3"].stop()
    cluster.start("s4", cluster.addresses, create=True, join=True)

    assert cluster.add_s4() == (0, "ok, the members are [s1 s2 s3 s4]")
    assert cluster.command("remove", "s3") == (0, "ok, the members are [s1 s2 s4]")
    cluster.elect("s4")
    assert cluster.credit(5) == Done(Balance(15))
    assert cluster.command("status")[1].endswith("the members are [s1 s2 s4]")


def test_a_server_that_has_missed_an_addition_follows_the_added_leader(cluster):
    cluster.servers["s3"].stop()
    cluster.start("s4", cluster.addresses, create=True, join=True)
    cluster.add_s4()
    cluster.elect("s4")

    cluster.start("s3", cluster.first)

    assert eventually(lambda: "s4" in cluster.servers["s3"].server.configuration.voters)


def test_the_address_of_an_added_member_survives_a_restart(cluster):
    cluster.start("s4", cluster.addresses, create=True, join=True)
    cluster.add_s4()
    cluster.servers["s2"].server.stop()
    cluster.servers["s2"].stop()
    cluster.servers["s4"].stop()

    cluster.start("s2", cluster.first)

    assert eventually(lambda: cluster.servers["s2"].server._comms._book.of("s4") is not None)


def test_a_server_that_does_not_answer_stays_a_learner(cluster):
    code, output = cluster.add_s4("--timeout", 0.3)

    assert (code, output.partition(" (")[0]) == (1, "not done: s4 is only a learner")
    assert cluster.command("remove", "s4") == (0, "ok, the members are [s1 s2 s3]")


def test_a_removal_that_would_leave_no_majority_is_refused(cluster):
    cluster.servers["s3"].stop()

    assert cluster.command("remove", "s2") == (
        1,
        "not done: s3 does not answer, so without s2 no majority would be left",
    )


@pytest.mark.parametrize(
    ("addresses", "cause"),
    [
        ({}, "s4 has no address"),
        ({"s4": ("a b", 1)}, "neither an IP address nor a host name"),
        ({"s4": ("::1", 1)}, "IPv6"),
    ],
)
def test_a_member_without_a_usable_address_is_refused(cluster, addresses, cause):
    change = Change(learners=("s4",), addresses=addresses)

    outcome = cluster.servers["s1"].server.reconfigure(change, client="operator", serial=1).result(PATIENCE_S)

    assert cause in outcome.reason


def test_a_joining_server_is_no_member_after_a_restart_without_the_flag(cluster):
    cluster.start("s4", cluster.addresses, create=True, join=True)
    cluster.servers["s4"].stop()

    cluster.start("s4", cluster.addresses)

    assert cluster.servers["s4"].server.configuration == Configuration(cluster.first)


def test_a_leader_that_stops_hands_over_to_a_server_that_runs(cluster):
    cluster.credit(10)

    cluster.servers["s1"].stop()

    assert cluster.credit(5) == Done(Balance(15))


def test_status_fails_if_no_server_answers(tmp_path):
    with ExitStack() as running:
        assert Bank(tmp_path, running).command("status")[0] == 1


def test_a_peer_with_another_key_is_logged_once(cluster, caplog):
    stranger = UDPComms("s4", cluster.addresses, cluster="bank", key=ClusterKey.random())
    stranger.start(lambda _message: None)
    stranger.stop()
    again = UDPComms("s4", cluster.addresses, cluster="bank", key=ClusterKey.random())
    again.start(lambda _message: None)
    again.stop()

    comms = cluster.servers["s1"].server._comms
    assert eventually(lambda: comms.stats().dropped["unauthenticated"] == 2)
    port = cluster.addresses["s4"][1]
    assert [text for text in caplog.messages if text.startswith("s1")] == [
        f"s1 refuses a datagram from 127.0.0.1:{port}: it was not made with the cluster's key"
    ]


def test_a_host_name_is_followed_when_it_appears_and_when_it_moves(monkeypatch, caplog):
    hosts = {}

    def look_up(host, port, _family, kind):
        if host not in hosts:
            raise socket.gaierror("unknown")
        return [(socket.AF_INET, kind, 0, "", (hosts[host], port))]

    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    monkeypatch.setattr(address_book, "LOOK_UP_EVERY_S", 0.001)
    book = address_book.PeerAddresses("s1", {"s1": ("127.0.0.1", 1), "s2": ("peer", 2)})
    book.start()

    for host in ("127.0.0.2", "127.0.0.3"):
        hosts["peer"] = host
        assert eventually(lambda host=host: book.of("s2") == (host, 2))
    book.stop()
    assert caplog.messages == ["s1 cannot find 'peer', the host of s2: unknown"]
    with pytest.raises(CommsError, match="s1 cannot find its host 'own'"):
        address_book.PeerAddresses("s1", {"s1": ("own", 1)})
