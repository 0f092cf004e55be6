import asyncio

from roster import Member, Registry

from checker import ObjectSystem
from checker.workloads import Service

MEMBERS = ["m1", "m2"]


async def make(name, node):
    process = Registry(node.send) if name == "registry" else Member(node.send)
    process.task = asyncio.create_task(process.run())
    return process


def all_enrolled(nodes):
    return nodes["registry"].sessions == {name: nodes[name].session for name in MEMBERS}


# At worst a member needs 7 s: a timeout, the longest backoff, a refused renewal and a pause before it joins.
system = Service(
    ObjectSystem(["registry", *MEMBERS], make, on_message=Member.on_message),
    recovered=all_enrolled,
    recovery_time_s=12,
)
