"""Reads, compares, copies and restores all that a node remembers: its object, and variables outside of it."""
