"""Machine code for the compiled loops: made by numba once, cached on disk, loaded by LLVM alone.

`compiled` finds, loads and calls machine code. `compiler` makes it, and is imported only when the cache has none.
`interpreter` runs a function as Python until `background` has compiled it in another process. `abi` has what all must
agree on. None of them knows anything about searches.
"""
