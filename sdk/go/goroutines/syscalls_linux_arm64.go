package goroutines

const sysRenameat2, sysSyncfs, sysCopyFileRange, sysPreadv2, sysPwritev2 = 276, 267, 285, 286, 287

// oldCalls is empty, since arm64 has only the calls with a descriptor of a folder.
var oldCalls map[uintptr]uintptr
