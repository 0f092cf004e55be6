"""`raftframe draft`: prints the guesses of `checker/raft/adapter/inference` as an adapter, and checks the hints."""
