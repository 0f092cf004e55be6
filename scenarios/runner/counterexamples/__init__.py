"""Saves counterexamples as scenario files, and replays them after the code has changed."""
