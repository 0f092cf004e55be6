"""A system can begin when its nodes have opened their connections."""

import socket
import threading
from contextlib import closing

import pytest

from checker import ObjectSystem


class Peer:
    """Greets the other node, and notes its greeting."""

    def __init__(self, name):
        self.heard, self.listener = None, socket.create_server(("", 7000))
        self.link = socket.create_connection(("b" if name == "a" else "a", 7000))
        self.link.sendall(name.encode())
        threading.Thread(target=self.listen).start()

    def listen(self):
        self.heard = self.listener.accept()[0].recv(1)


@pytest.mark.parametrize(("is_greeting", "heard"), [(True, [b"b", b"a"]), (False, [None, None])])
def test_states_and_live_nodes_begin_behind_the_greetings_if_all_messages_are_such(is_greeting, heard):
    system = ObjectSystem(["a", "b"], lambda name, _node: Peer(name))

    system.begin_connected(lambda _message: is_greeting)

    assert [system.initial(name).heard for name in "ab"] == heard
    with closing(system.live()) as live:
        assert [state.heard for state in live.begin(0).values()] == heard
