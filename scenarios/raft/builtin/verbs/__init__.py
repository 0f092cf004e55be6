"""The handlers of the verbs that only the built-in Raft has."""
