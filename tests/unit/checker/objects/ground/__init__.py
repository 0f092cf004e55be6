"""Tests of `checker/objects/ground`."""
