"""Tests of `checker/objects/runtimes/programs`."""
