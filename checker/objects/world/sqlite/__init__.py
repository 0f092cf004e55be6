"""The real SQLite on the simulated disk of a node.

A model of SQLite's locks and syncs would have to guess what each of its settings does.
"""
