"""Small helpers that every part of raftframe may import: files, processes, the machine and the user's project."""
