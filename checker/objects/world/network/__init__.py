"""The network as the sockets of a node see it: addresses, datagrams and connections.

A connect and its request are separate events. A connect that succeeds before its server accepts would let a client
reconnect to a dead server without end, which looks like a livelock. Most random runs deliver a handshake in one go
instead, and the two segments that close a finished connection enter no node.
"""
