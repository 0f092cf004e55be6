"""`socket.setdefaulttimeout` in a node changes neither other nodes nor the real process."""

import socket
import threading

import pytest

from checker import Local, ObjectSystem
from checker.model.system import as_steps


class Client:
    def __init__(self, name, _node):
        if name == "impatient":
            socket.setdefaulttimeout(1)

    def look(self):
        self.timeout = socket.getdefaulttimeout()


class ThreadedClient(Client):
    def __init__(self, name, node):
        super().__init__(name, node)
        threading.Thread(target=int).start()


@pytest.mark.parametrize("program", [Client, ThreadedClient])
def test_the_default_timeout_belongs_to_its_node(program, request):
    request.addfinalizer(lambda: socket.setdefaulttimeout(None))
    system = ObjectSystem(["impatient", "patient"], program, events={"look": Client.look})

    steps = [as_steps(system.step(name, system.initial(name), Local("look")))[0] for name in system.actors]

    assert [step.state.timeout for step in steps] == [1, None]
    assert socket.getdefaulttimeout() is None
