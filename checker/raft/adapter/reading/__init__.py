"""Turns the servers, messages and replies of a user's Raft into the views of `checker/raft/view.py`."""
