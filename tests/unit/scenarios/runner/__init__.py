"""Tests of `scenarios/runner`."""
