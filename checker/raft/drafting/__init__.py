"""Drafts a `RaftAdapter` for Python servers, from an election and two commands that it watches.

`draft.py` leads through these stages: `watching.py` runs the servers, `commands.py` lists the calls that may propose a
command, and `guesses.py` and `messages.py` find the fields. `source.py` holds the guesses and the user's hints, and
prints them. `hints.py` warns of hints that have no effect. `inference.py` completes an adapter for a command line with
the same stages, whenever that adapter is first used.
"""
