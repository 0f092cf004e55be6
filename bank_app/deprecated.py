"""Names that earlier releases of this package offered. `raftframe.deprecated.aliases` makes them work."""

from bank_app.app import Query
from raftframe.deprecated.aliases import Deprecations, install

ADVICE = {"is_repeatable": "bank_client, whose sessions make every operation repeatable"}
TABLE = Deprecations(
    names={
        "bank_app.client": {
            "is_repeatable": "bank_app.deprecated:is_repeatable",
            "worded": "bank_app.client:describe_outcome",
        },
    },
)


def is_repeatable(operation: object) -> bool:
    """Return whether *operation* changes nothing."""
    return isinstance(operation, Query)


install(TABLE)
