import hashlib

from checker import ObjectSystem

FILES = {f"report{number}": f"line of report {number}\n" * (number % 2 + 1) for number in range(6)}
COMMANDS = {"laptop": "python sender.py server 7000", "server": "python receiver.py 7000"}


def make(name, node):
    program = node.run_program(COMMANDS[name])
    return Terminal(program, node) if name == "laptop" else program


class Terminal:
    """Stand for the user, who asks for one file after the other."""

    def __init__(self, program, node):
        self.program, self.write_stdin, self.requested = program, node.write_stdin, []

    def upload(self):
        if len(self.requested) == len(FILES):
            return False
        self.requested.append(list(FILES)[len(self.requested)])
        self.write_stdin(self.requested[-1] + "\n")
        return True


def upload(node):
    return isinstance(node, Terminal) and node.upload()


system = ObjectSystem(list(COMMANDS), make, events={"upload": upload}, files=FILES)


def delivered_intact(nodes):
    for name in nodes["laptop"].program.delivered:
        expected = hashlib.sha256(FILES[name].encode()).hexdigest()
        assert nodes["server"].checksums.get(name) == expected, f"{name} is missing or damaged"


def all_delivered(nodes):
    return nodes["laptop"].program.delivered == nodes["laptop"].requested
