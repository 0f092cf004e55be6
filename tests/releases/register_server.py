"""A server of a register, for any release: `python register_server.py NAME ADDRESSES FOLDER OPTIONS`.

It reads commands as lines of JSON, and answers each with its status. The state is bytes that are valid msgpack, so a
server that confuses a state with its encoding goes on with a wrong state.
"""

import json
import logging
import sys
from contextlib import suppress
from pathlib import Path

from raftframe import Configuration, Options, StandardStateMap
from raftframe.api.app import Applied
from raftframe.comms.keys import ClusterKey
from raftframe.comms.udp import UDPComms
from raftframe.server import Server, Timing
from raftframe.storage.sqlite import SqliteLogStore
from raftframe.timers import ThreadTimers


class Register:
    def initial_state(self):
        return b"\xa0"

    def problem_with(self, operation):
        return None

    def apply(self, state, operation):
        return Applied(b"\xa3" + operation.encode() if operation else state, None)


def main(name, addresses, folder, options):
    logging.basicConfig(filename=Path(folder, f"{name}.log"))
    addresses = {server: tuple(address) for server, address in json.loads(addresses).items()}
    path = Path(folder, f"{name}.sqlite")
    server = Server(
        name,
        Configuration(addresses),
        StandardStateMap(Register(), Options(prevote=True, **json.loads(options))),
        store=SqliteLogStore(path, cluster="mixed", identity=name, create=not path.exists()),
        comms=UDPComms(name, addresses, cluster="mixed", key=ClusterKey.read(Path(folder, "key"))),
        timers=ThreadTimers(),
        timing=Timing((0.3, 0.6), 0.03),
    )
    server.start()
    for line in sys.stdin:
        with suppress(TimeoutError):  # a leader without a majority never answers
            for client, serial, operation in json.loads(line):
                server.submit(operation, client=client, serial=serial).result(1)
        status = server.status()
        print(json.dumps([str(status.role), status.applied_index, server.state.app_state.hex()]), flush=True)
    server.stop()


if __name__ == "__main__":
    main(*sys.argv[1:])
