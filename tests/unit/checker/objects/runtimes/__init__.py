"""Tests of `checker/objects/runtimes`."""
