"""Guesses the arguments of a `RaftAdapter` for Python servers, from an election and two commands that it watches.

`drafter.py` leads through these stages: `watching.py` runs the servers, `commands.py` lists the calls that may propose
a command, and `guesses.py` and `messages.py` find the fields. `source.py` holds the guesses and the user's hints as
source code. `conventions.py` completes an adapter for a command line with them, when that adapter is first used.
"""
