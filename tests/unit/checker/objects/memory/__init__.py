"""Tests of `checker/objects/memory`."""
