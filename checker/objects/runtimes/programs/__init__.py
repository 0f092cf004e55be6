"""Runs a command line as a node, on the runtime with threads. `Node.run_program` is the entrance.

command     parses the command line
importing   gives each process its own copy of the project's modules
enums       lets the processes share constant enumerations
hashing     gives each process its own `hash` of strings
settings    keeps the recursion limit and the like within a process
streams     the standard streams, as files and as transports of asyncio
running     the main thread, from the start of the process to its exit
inspecting  finds the objects and definitions that no variable lists
install     leads `input`, `atexit` and the like to the running program
"""
