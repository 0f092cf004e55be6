"""Checks the steps themselves: whether they repeat, and whether their states differ without need."""
