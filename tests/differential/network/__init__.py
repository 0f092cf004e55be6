"""Programs that run both on real sockets, which they open on loopback, and on the nodes of an `ObjectSystem`."""
