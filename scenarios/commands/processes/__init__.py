"""The process of a command: its signals, its workers, and its signs of life."""
