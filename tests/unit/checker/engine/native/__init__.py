"""Tests of `checker/engine/native`."""
