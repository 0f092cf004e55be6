package goroutines

import "syscall"

const sysRenameat2, sysSyncfs, sysCopyFileRange, sysPreadv2, sysPwritev2 = 316, 306, 326, 327, 328

// oldCalls has the calls without a descriptor of a folder. Go avoids them, but C that was translated to Go does not.
var oldCalls = map[uintptr]uintptr{
	syscall.SYS_OPEN: syscall.SYS_OPENAT, syscall.SYS_RENAME: syscall.SYS_RENAMEAT, syscall.SYS_UNLINK: syscall.SYS_UNLINKAT,
	syscall.SYS_RMDIR: syscall.SYS_UNLINKAT, syscall.SYS_MKDIR: syscall.SYS_MKDIRAT, syscall.SYS_LINK: syscall.SYS_LINKAT,
}
