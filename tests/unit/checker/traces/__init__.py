"""Tests of `checker/traces`."""
