"""Tests of `checker/objects/steps`."""
