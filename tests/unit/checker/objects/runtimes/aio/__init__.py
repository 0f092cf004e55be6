"""Tests of `checker/objects/runtimes/aio`."""
