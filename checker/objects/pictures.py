"""Keeps the data of a node whose state takes long to come back to."""

from __future__ import annotations

from typing import Any

from checker.objects.saved_contents import ObjectSnapshot


class Pictures:
    """Takes a picture of each new state that cannot be put back, once a property has read such a state."""

    def after_step(self, root: Any, snapshot: ObjectSnapshot) -> Any:
        """Return the picture of the object *root*, or None if none is needed."""
        return None
