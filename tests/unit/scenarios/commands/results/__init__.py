"""Tests of `scenarios/commands/results`."""
