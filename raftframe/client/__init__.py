"""Clients of a running cluster: `Client`, the `ClientPort` of a server, and the encrypted stream between them.

A server accepts clients at the TCP port whose number is that of its UDP port. Clients use TCP because commands may be
large, and because a lost connection tells the client something that a lost datagram would not.
"""

from raftframe.client.client import Client
from raftframe.client.history import HistoryFile
from raftframe.client.port import ClientPort, PortStats
from raftframe.client.requests import RequestError, Unavailable

__all__ = ["Client", "ClientPort", "HistoryFile", "PortStats", "RequestError", "Unavailable"]
