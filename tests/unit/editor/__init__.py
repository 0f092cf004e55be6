"""Tests of the support for editors."""
