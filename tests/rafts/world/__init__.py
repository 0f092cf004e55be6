"""One ticket office in each language, for test_world.py."""
