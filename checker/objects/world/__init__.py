"""The machine of a node: clock, disk, randomness and network. Every other way to the real machine is refused."""
