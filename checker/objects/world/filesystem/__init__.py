"""The calls of `os`, `fcntl` and `mmap` that work on the files and folders of a node."""
