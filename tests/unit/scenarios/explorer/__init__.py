"""Tests of `scenarios/explorer`."""
