"""Tests of the converters of stored scenarios."""
