"""The catalogue of public reports that the mutants restate. A mutant names its entry in `catalogue`.

A mutant has the kind of bug that the report describes, in the rules of raftframe. It has none of that project's code.
`name#123` is an issue or a pull request of that project on GitHub, and seven hexadecimal digits are a commit.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

SOURCES: Final[Mapping[str, str]] = {
    # Elections
    "A1": "xraft#33, akka-raft#46, little-raft#44",
    "A2": "akka-raft#45, xraft#27",
    "A3": "akka-raft#56, CCF#5891, xraft#29",
    "A4": "PySyncObj#84, barge#5, hashicorp/raft f4d3b1e",
    "A5": "hashicorp/raft 901ac15",
    "A6": "PySyncObj#201",
    "A7": "akka-raft#30, jgroups-raft#14",
    "A8": "hashicorp/raft#94, where a voter compared the indexes whatever the terms",
    "A12": "hashicorp/raft 163a55f",
    "A14": "CCF#3837, CCF#3948",
    "A15": "hashicorp/raft#308, hashicorp/raft#483, etcd db54973",
    "A16": "etcd#10998, raft-rs#58",
    "A17": "hashicorp/raft#90, akka-raft#43",
    "A18": "hashicorp/raft#609",
    "A19": "hashicorp/raft#74, hashicorp/raft#605",
    "A21": "verdi-raft#29",
    "A22": "etcd#8243, for pre-votes",
    # The follower's log
    "B1": "raftos#26, akka-raft#66",
    "B2": "raftos 0.2.6, in the line of raftos#26",
    "B4": "copycat#265, scylladb#9965, rabbitmq/ra#508",
    "B5": "PySyncObj#166",
    "B6": "CCF#6001",
    "B7": "WRaft#118, RedisRaft#148",
    "B12": "scylladb#30936",
    # The leader
    "C1": "logcabin#44, PySyncObj#169, CCF#3828, canonical/raft#302",
    "C3": "raftos#30",
    "C4": "raftos#25, PySyncObj#167, raft.tla#18",
    "C7": "willemt/raft#97, where it did no harm",
    "C13": "WRaft#118",
    "C14": "WRaft#118",
    "C15": "etcd 42419da, etcd-io/raft#31",
    # Snapshots
    "D1": "etcd 80615be, camunda#6092",
    "D3": "WRaft#118, RedisRaft#47",
    "D4": "WRaft#118",
    "D6": "canonical/raft#250",
    "D7": "atomix#341, RedisRaft#568",
    "D8": "shaj13/raft#27, hashicorp/raft 59ac4df",
    "D10": "RedisRaft#43",
    "D11": "hashicorp/raft 596cfa1",
    # Members
    "E1": "Diego Ongaro on the list raft-dev in July 2015 (thread t4xj6dJTP6E), copycat#23",
    "E2": "etcd#5004, etcd#12133",
    "E3": "etcd 1ebcc2d",
    "E4": "andy-yx-chen/jraft#1",
    "E6": "etcd a3afec7",
    "E7": "CCF#5919",
    "E8": "hashicorp/raft#12, nats-server#5331",
    "E11": "raftframe 0.2.0",
    # Pre-votes, quorum checks and transfers
    "F1": "etcd#8243",
    "F2": "etcd#8501, raft-rs 3012d3c",
    "F3": "etcd#8334, raft-rs#84",
    "F4": "raft-rs#83",
    "F6": "etcd's test TestFreeStuckCandidateWithCheckQuorum",
    "F7": "etcd 7b8cdf3",
    "F9": "Kafka's issue KAFKA-15489",
    "F10": "DaosRaft#70",
    "F11": "hashicorp/raft#581",
    "F12": "etcd 36d7d43",
    "F14": "a comment on canonical/raft#302",
    "F15": "WRaft#118",
    "F16": "hashicorp/raft#696",
    # Reads, leases and clients
    "G1": "etcd#7331, TiKV#9208, RedisRaft#18",
    "G3": "d-engine#383; Jepsen's analysis of etcd and Consul in 2014",
    "G5": "TiKV#1593, openraft#1747",
    "G6": "TiKV#964 and etcd#6005, on leases and time",
    "G10": "vesoft-inc/nebula#5352, raftframe 0.2.0",
    "G11": "raftframe 0.2.0",
    "G12": "apache/ratis#1339",
    # Storage
    "H1": "etcd's test async_storage_writes_append_aba_race.txt, rabbitmq/ra#516",
    "H3": "PySyncObj#84",
    "H6": "raftframe 0.2.0",
    "H7": "canonical/raft#470",
}
