"""Tests of `checker/objects/runtimes/blocking`."""
