"""Real servers as nodes. `lockstep.py` has the idea, and the interface that each kind of server implements.

lockstep    gives a real server one input at a time, and takes it back to earlier states
keeper      starts and ends the server's processes, also when raftframe is killed
programs    finds the installed programs
nodes       puts a server on the simulated network
setup       runs the user's migrations, and keeps them from any other server
clients     adapts the client libraries; `libpq.py` does so for those that are written in C
postgres    knows PostgreSQL; `postgres_wire.py` reads its protocol
redis       knows Redis and Valkey

The servers are the real programs, because a mock would have to guess their locks and isolation levels. To go back, a
server starts anew on the files of its setup: truncating tables would leave sequences, roles and DDL behind. Only a
crash is modelled, because a real one takes long, and would lose no unsynced write.
"""
