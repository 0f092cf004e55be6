from checker import ObjectSystem
from checker.workloads import GrowingSet, Service

COMMANDS = {"a": "python noticeboard.py a b", "b": "python noticeboard.py b a"}


async def start(program, request):
    if request.name == "add":
        request.ok(await program.board.post(*request.args))
    else:
        request.ok(program.board.read())


system = Service(
    ObjectSystem(list(COMMANDS), lambda name, node: node.run_program(COMMANDS[name])),
    GrowingSet(),
    start=start,
)
