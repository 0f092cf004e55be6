"""Tests of `checker/objects/world/network`."""
