"""A module that only a step imports."""

from . import elsewhere

SEEN = []
elsewhere.KNOWN.add("registered by the import")
