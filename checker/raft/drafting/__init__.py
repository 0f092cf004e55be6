"""Drafts a `RaftAdapter` for Python servers, from an election and two commands that it watches.

`draft.py` guesses the events and validates the result, `watching.py` runs the servers, and `guesses.py` finds
the fields.
"""
