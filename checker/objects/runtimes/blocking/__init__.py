"""Blocking sockets for the nodes that run on threads. They share the network of asyncio's transports.

`sockets.py` has the socket that the user's code holds, `selecting.py` the waits for several of them, and `install.py`
leads Python's functions there. The kernel's side is in `world/network/buffers.py`.
"""
