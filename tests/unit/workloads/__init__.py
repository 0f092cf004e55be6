"""Tests of ready workloads: `checker.workloads`, and the scenarios of a service."""
