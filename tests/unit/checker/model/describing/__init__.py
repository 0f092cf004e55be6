"""Tests of `checker/model/describing`."""
