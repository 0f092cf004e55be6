"""The dialect of a `checker.workloads.Service`: `client c1 put k 5 to a => ok`, `await` and `recovers`."""
