"""Tests of `scenarios/commands/projects`."""
