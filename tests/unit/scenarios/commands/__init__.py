"""Tests of `scenarios/commands`."""
