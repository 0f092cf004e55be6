"""Tests of `scenarios/editor`."""
