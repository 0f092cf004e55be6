"""Tests of `checker/objects/runtimes/threads`."""
