"""Tests of `bank_app`."""
