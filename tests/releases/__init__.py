"""The two promises: programs of every release work, and what every release stored opens."""
