"""Tests of `scenarios/commands/check`."""
