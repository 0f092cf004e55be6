"""Tests of `checker/objects`."""
