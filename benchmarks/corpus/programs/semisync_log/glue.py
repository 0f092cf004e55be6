from checker import ObjectSystem

REPLICAS = ["r1", "r2"]


class Host:
    def __init__(self, name, node):
        self.name, self.node = name, node
        self.program = node.run_program("python logd.py " + ("primary r1 r2" if name == "p" else "replica"))

    def append(self, number):
        if self.name != "p":
            return False
        self.node.write_stdin(f"record-{number}\n")
        return True


logs = ObjectSystem(["p", *REPLICAS], Host, events={"append": Host.append})


def replicas_agree(nodes):
    """Check that each replica has a prefix of the primary's log, and that one has all acknowledged records."""
    primary = nodes["p"].program
    copies = [list(nodes[name].program.records) for name in REPLICAS]
    for name, copy in zip(REPLICAS, copies, strict=True):
        assert copy == list(primary.records)[: len(copy)], f"{name} has {copy}, which is no prefix of the primary's log"
    assert len(primary.acknowledged) <= max(map(len, copies)), "no replica has an acknowledged record"
