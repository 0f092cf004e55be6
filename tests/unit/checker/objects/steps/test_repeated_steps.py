"""The repetition of a step, which tests its determinism, leaves no state behind that a run could reach."""

import pickle

from checker import ObjectSystem
from checker.model.system import Local


class Table:
    def __init__(self):
        self.keys, self.rows = {0, 8}, {}

    def fill(self):
        self.rows = dict.fromkeys(self.keys)

    def fill_backwards(self):
        self.rows = dict.fromkeys([8, 0])


tables = ObjectSystem(["a"], lambda *_: Table(), events={"fill": Table.fill, "backwards": Table.fill_backwards})


def test_a_state_equals_its_copy_although_a_repetition_has_met_it_first():
    start = tables.initial("a")
    for _ in range(2):  # the second time, the set has another order
        assert [*tables.step("a", start, Local("fill")).state.rows] == [0, 8]

    state = tables.step("a", start, Local("backwards")).state

    assert pickle.loads(pickle.dumps(state)) is state
