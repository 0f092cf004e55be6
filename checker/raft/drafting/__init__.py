"""Drafts a `RaftAdapter` for Python servers, from an election and two commands that it watches.

`draft.py` leads through these stages: `command_lines.py` starts a program, `watching.py` runs the servers,
`commands.py` lists the calls that may propose a command, `guesses.py` and `messages.py` find the fields, and
`validating.py` corrects the result. `source.py` holds the guesses and the user's hints, and prints them.
`hints.py` warns of hints that have no effect.
"""
