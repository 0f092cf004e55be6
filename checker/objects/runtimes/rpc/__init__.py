"""Stands in for the channels and servers of gRPC, whose threads and sockets are in C code.

The generated stubs and the servicers run as they are. `common.py` has what both interfaces share, `blocking.py` the
one for threads, and `aio.py` that of `grpc.aio`. The frames are in `world/network/calls.py`. These modules import grpc,
so they are imported only when the user's code has done that.
"""
