"""Converts what earlier releases have stored. Each module holds old names, and returns today's values.

Only the reader of a file calls these modules, so that the rest of the checker knows one shape of each thing.
"""
