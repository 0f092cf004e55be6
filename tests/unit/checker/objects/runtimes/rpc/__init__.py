"""Tests of `checker/objects/runtimes/rpc`."""
