"""Finds out whether steps and code are the same in another process, or in a later search."""
