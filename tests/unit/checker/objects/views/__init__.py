"""Tests of `checker/objects/views`."""
