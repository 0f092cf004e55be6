"""Tests of `scenarios/language`."""
