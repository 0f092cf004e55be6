"""Describes values, exceptions and source lines for reports, and lets the user debug a step."""
