from groups import Broker, Consumer

from checker import ObjectSystem


def make(name, node):
    return Broker(node.send) if name == "broker" else Consumer(node.send, str)


system = ObjectSystem(
    ["broker", "a", "b", "c"],
    make,
    Broker.on_message,
    events={"produce": Broker.produce, "poll": Consumer.poll},
)


def exactly_once(nodes):
    for records, results in zip(nodes["broker"].records, nodes["broker"].results, strict=True):
        assert results == [str(record) for record in records[: len(results)]], f"{results} stand for {records}"


def all_consumed(nodes):
    return list(map(len, nodes["broker"].results)) == list(map(len, nodes["broker"].records))
