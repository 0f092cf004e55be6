"""A NaN differs from itself, but a step that sends one is deterministic."""

import math

import pytest

from checker import Bounds, ObjectSystem, check


@pytest.mark.parametrize(
    ("wrap", "unwrap"),
    [(lambda x: x, lambda m: m), (lambda x: {"mean": [x]}, lambda m: m["mean"][0]), (lambda x: (x,), lambda m: m[0])],
    ids=["alone", "nested", "tuple"],
)
def test_a_nan_arrives_and_properties_read_it(wrap, unwrap):
    class Sensor:
        def __init__(self, name, node):
            self.send, self.values = node.send, []

        def report(self):
            self.send("b", wrap(float("nan")))

        def receive(self, sender, message):
            self.values.append(unwrap(message))

    def has_numbers(nodes):
        return not any(type(value) is float and math.isnan(value) for value in nodes["b"].values)

    sensors = ObjectSystem(["a", "b"], Sensor, Sensor.receive, events={"report": Sensor.report})

    report = check(sensors, properties=[has_numbers], bounds=Bounds({"report": 1}))

    assert [one.property for one in report.violations] == ["has_numbers"]
