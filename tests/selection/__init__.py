"""Decides which tests each target of the Makefile runs, and reports on the run. See docs/internals/testing.md."""
