"""Writes the projects of `raftframe init`."""
