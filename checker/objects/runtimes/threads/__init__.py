"""Runs code that starts threads. Each thread is a greenlet, one runs at a time, and a step ends when all of them wait.

`scheduler.py` decides which thread runs. `primitives.py` leads locks, sleeps and the start of a thread to it; Python's
own conditions, events, timers, queues and pools run on top of these. `stacks.py` tells waiting threads apart, and
`loop.py` is an event loop in a thread.
"""
