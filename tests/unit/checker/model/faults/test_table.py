"""The row of a fault is all that hints, traces and random runs know about it."""

from checker.model.faults.table import EVENT_WORDS, FAULTS, MEDIA_FAULTS, Draw, budgets_drawn
from checker.model.faults.without import event_hint

EVENTS = [(name, row, kind) for name, row in {**FAULTS, **MEDIA_FAULTS}.items() for kind in row.events]


def test_each_event_spends_the_budget_of_its_row():
    assert [kind.name for name, row, kind in EVENTS if kind.budget != (row.budget or name)] == []


def test_the_hint_for_an_event_names_what_its_fault_needs():
    assert [kind.name for _, row, kind in EVENTS if row.needs not in event_hint(f"{kind.name} at a")] == []


def test_the_words_of_each_event_name_its_node():
    assert [name for name, text in EVENT_WORDS.items() if text.count("{}") != 1] == []


def test_seeded_runs_draw_the_rare_faults_in_a_fixed_order():
    released = ["short_reads", "graceful_stops", "unreachable_hosts", "refused_datagrams", "time_wait"]

    assert budgets_drawn(Draw.IN_FEW_RUNS)[: len(released)] == released
