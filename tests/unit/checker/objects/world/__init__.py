"""Tests of `checker/objects/world`."""
