"""The ways to run the code of a node."""
