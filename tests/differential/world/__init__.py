"""Calls that must give the same results on the real machine and in a step."""
