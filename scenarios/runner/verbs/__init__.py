"""The handler of each kind of statement that works for every system, in every mode."""

from __future__ import annotations

from scenarios.runner.dialect import Handlers
from scenarios.runner.verbs import checks, faults, flow, messages, search, structure, sweep

HANDLERS: Handlers = {
    **messages.HANDLERS,
    **flow.HANDLERS,
    **faults.HANDLERS,
    **checks.HANDLERS,
    **structure.HANDLERS,
    **search.HANDLERS,
    **sweep.HANDLERS,
}
