"""Tests of `checker/model/faults`."""
