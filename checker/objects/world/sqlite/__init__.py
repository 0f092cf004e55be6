"""The real SQLite on the simulated disk of a node."""
