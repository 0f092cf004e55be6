"""Keeps what is needed to read the files that earlier releases of the built-in Raft have written."""
