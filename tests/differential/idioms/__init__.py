"""Idioms of ordinary Python, each as a function that sets something up and returns two others: `add` and `count`.

`add` changes state, and `count` returns a value that depends on it. That value is the same in every real run.
"""
