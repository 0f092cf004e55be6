"""A standing corpus of small programs with seeded bugs. README.md describes it."""
