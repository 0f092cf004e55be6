"""Tests of `checker/objects/audit`."""
