"""Tests of `scenarios/commands/processes`."""
