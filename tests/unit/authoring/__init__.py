"""A new project: its files, its settings, and Hypothesis."""
