"""The network as the sockets of a node see it: addresses, datagrams and connections."""
