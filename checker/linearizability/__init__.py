"""Judges recorded histories of clients: does an order of the calls explain every answer?

`formats.py` reads a history, with `json_events.py`, `edn.py`, `jepsen.py` and `jepsen_log.py`.

`judge.py` splits it by keys, decides, and explains a wrong one. `short.py` judges short parts, and `long.py` cuts long
ones into stretches. `search.py` prepares calls for the compiled search in `kernel.py`, and runs the specification for
it. That is a class of the user, or one of `models.py`. `history_page.py` draws a history.
"""
