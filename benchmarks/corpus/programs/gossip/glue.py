from registry import Registry

from checker import ObjectSystem

NAMES = ["a", "b", "c"]


async def make(name, node):
    registry = Registry(name, NAMES)
    await registry.start()
    return registry


def deploy(registry):
    version = registry.tables[registry.name]["version"]
    registry.announce(f"web{version % 3}", 8000 + version)


def retire(registry):
    services = registry.services(registry.name)
    if not services:
        return False
    registry.announce(min(services), None)
    return True


system = ObjectSystem(NAMES, make, events={"deploy": deploy, "retire": retire})


def converged(nodes):
    return all(node.services(owner) == nodes[owner].services(owner) for node in nodes.values() for owner in NAMES)
