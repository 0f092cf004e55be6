//go:build linux && (amd64 || arm64)

package goroutines

import (
	"cmp"
	"encoding/binary"
	"io"
	"maps"
	"math"
	"path/filepath"
	"raftframe/internal/shared"
	"runtime"
	"slices"
	"syscall"
	"unsafe"
)

var hasFileFaults = shared.IsEnabled("file_faults")

var initialCgoCalls = runtime.NumCgoCall()

const (
	writeInStart = "a node writes files while it starts (%s), and no crash or failure comes between those writes; " +
		"to try that, do not leave out faults_in_starts, or open the store at the first request"
	writeInHandle = "a node writes files in Handle, and no crash or failure comes between those writes; write in a goroutine"

	workingFolder, keepSize         = -100, 1 // AT_FDCWD and FALLOC_FL_KEEP_SIZE
	openFileLock, awaitOpenFileLock = 37, 38  // F_OFD_SETLK and F_OFD_SETLKW
	syncFlags                       = 2 | 4   // RWF_DSYNC and RWF_SYNC
)

// systemCall is a call of the service that has not happened yet. See overlay/syscalls.go.txt.
type systemCall interface {
	Number() uintptr
	Argument(place int) uintptr
	ByteAt(place, offset int) byte // behind an argument that is an address
	SetByteAt(place, offset int, value byte)
	Run() (result uintptr, err syscall.Errno)
}

// fileCall is a system call of a node that has a folder.
type fileCall struct {
	systemCall
	*fileTree
	node *Node
}

// onSystemCall makes a call of the service, and notes what it changes in the folder.
func (n *Node) onSystemCall(given any) (result, errno uintptr) {
	call, f := given.(systemCall), n.folder
	var err syscall.Errno
	if f.tree == nil || f.isOwnWork {
		result, err = call.Run()
	} else {
		f.isOwnWork = true
		defer func() { f.isOwnWork = false }()
		scheduler.WithoutSwitches(func() { result, err = fileCall{call, f.tree, n}.handle() })
	}
	if err != 0 {
		result = math.MaxUint64
	}
	return result, uintptr(err)
}

func (c fileCall) handle() (uintptr, syscall.Errno) {
	number, second := c.Number(), 2
	if newer, isOld := oldCalls[number]; isOld {
		number, second = newer, 1
	}
	switch number {
	case syscall.SYS_WRITE, syscall.SYS_PWRITE64, syscall.SYS_WRITEV, syscall.SYS_PWRITEV, sysPwritev2:
		if file := c.file(0); file != nil {
			return c.write(file)
		}
	case syscall.SYS_READ, syscall.SYS_PREAD64, syscall.SYS_READV, syscall.SYS_PREADV, sysPreadv2:
		return c.read()
	case syscall.SYS_GETDENTS64:
		if folder := c.inodeOf(c.integer(0)); folder != nil && folder.isFolder() && !c.node.folder.isOver {
			return c.list()
		}
	case syscall.SYS_FSYNC, syscall.SYS_FDATASYNC:
		if file := c.inodeOf(c.integer(0)); file != nil {
			return 0, c.syncAll(file)
		}
	case syscall.SYS_MSYNC:
		for _, mapped := range c.mappings {
			if mapped.file != nil && c.Argument(0)-mapped.address < mapped.length {
				return 0, c.syncAll(mapped.file)
			}
		}
	case syscall.SYS_SYNC, sysSyncfs:
		return 0, c.syncAll(c.inodes...)
	case syscall.SYS_FTRUNCATE:
		return c.truncate(c.file(0), int64(c.Argument(1)))
	case syscall.SYS_TRUNCATE:
		return c.truncate(c.fileAt(c.text(0)), int64(c.Argument(1)))
	case syscall.SYS_FALLOCATE:
		if file := c.file(0); file != nil {
			return c.allocate(file)
		}
	case syscall.SYS_OPENAT:
		return c.open(c.path(0), c.integer(second))
	case syscall.SYS_RENAMEAT, sysRenameat2:
		return c.changeNames(c.path(0), true, c.path(second))
	case syscall.SYS_LINKAT:
		return c.changeNames(c.path(0), false, c.path(second))
	case syscall.SYS_UNLINKAT, syscall.SYS_MKDIRAT:
		return c.changeNames(c.path(0), false, "")
	case syscall.SYS_SYMLINKAT:
		return c.changeNames("", false, c.path(1))
	case syscall.SYS_FLOCK, syscall.SYS_FCNTL, syscall.SYS_CLOSE:
		return c.lock()
	case syscall.SYS_MMAP:
		return c.mapFile(c.file(4))
	case syscall.SYS_MUNMAP, syscall.SYS_MREMAP: // close must not unmap addresses that have another owner by then
		c.mappings = slices.DeleteFunc(c.mappings, func(one mapping) bool { return c.Argument(0)-one.address < one.length })
	case syscall.SYS_SENDFILE: // after this error, package os copies by reads and writes
		if c.file(0) != nil {
			return 0, syscall.EINVAL
		}
	case sysCopyFileRange, syscall.SYS_SPLICE:
		if c.file(2) != nil {
			return 0, syscall.EINVAL
		}
	}
	return c.Run()
}

func (c fileCall) integer(place int) int { return int(int32(c.Argument(place))) }

func (c fileCall) text(place int) string {
	var text []byte
	for c.Argument(place) != 0 && c.ByteAt(place, len(text)) != 0 {
		text = append(text, c.ByteAt(place, len(text)))
	}
	return string(text)
}

// path returns the path that begins at an argument, or "" if it is outside of the folder.
func (c fileCall) path(place int) string {
	base := workingFolder
	if _, isOld := oldCalls[c.Number()]; !isOld {
		base, place = c.integer(place), place+1
	}
	path := c.text(place)
	if base != workingFolder && !filepath.IsAbs(path) {
		folder := c.inodeOf(base)
		if folder == nil {
			return ""
		}
		path = filepath.Join(folder.path, path)
	}
	if !c.node.folder.has(path) {
		return ""
	}
	return path
}

// file returns the regular file of the folder whose descriptor is an argument, or nil.
func (c fileCall) file(place int) *inode {
	if file := c.inodeOf(c.integer(place)); file != nil && file.isFile() {
		return file
	}
	return nil
}

// fileAt returns the regular file of the folder at a path, or nil.
func (c fileCall) fileAt(path string) *inode {
	var status syscall.Stat_t
	if syscall.Stat(path, &status) != nil || status.Mode&syscall.S_IFMT != syscall.S_IFREG {
		return nil
	}
	return c.byIdentity[identityOf(&status)]
}

// await waits for the disk, and returns EIO if the write fails. Other goroutines may change the folder meanwhile.
func (c fileCall) await(canFail bool, operation string) syscall.Errno {
	defer c.leave()()
	switch n := c.node; {
	case n.folder.isOver:
	case n.faultPoint(canFail, operation) != nil:
		return syscall.EIO
	case n.service == nil: // the start may wait for a goroutine that writes
		if !interrupts.starts {
			warnOfFile(writeInStart, operation)
		}
	case scheduler.IsMain():
		if !interrupts.handlers || !n.isHandling {
			warnOnce(scheduler.ServiceCalls(), writeInHandle)
		}
	case n.write(func() {}, canFail, operation) != nil:
		return syscall.EIO
	}
	return 0
}

// leave lets other goroutines use the folder while this one waits, until it calls the result.
func (c fileCall) leave() (enter func()) {
	c.node.folder.isOwnWork = false
	return func() { c.node.folder.isOwnWork = true }
}

// lock handles the calls that take or release a lock. A wait in the kernel would stop all nodes of the process.
func (c fileCall) lock() (uintptr, syscall.Errno) {
	var try func() error
	switch command := c.integer(1); {
	case c.Number() == syscall.SYS_FLOCK && command&(syscall.LOCK_NB|syscall.LOCK_UN) == 0:
		try = func() error { return syscall.Flock(c.integer(0), command|syscall.LOCK_NB) }
	case c.Number() == syscall.SYS_FCNTL && command == awaitOpenFileLock:
		var lock syscall.Flock_t
		for at, bytes := 0, (*[unsafe.Sizeof(lock)]byte)(unsafe.Pointer(&lock)); at < len(bytes); at++ {
			bytes[at] = c.ByteAt(2, at)
		}
		try = func() error { return syscall.FcntlFlock(c.Argument(0), openFileLock, &lock) }
	}
	if try == nil || c.inodeOf(c.integer(0)) == nil && !c.node.folder.isOver { // the tree lacks files from after the run
		if c.unlocked != nil && !c.node.folder.isOver {
			close(c.unlocked)
			c.unlocked = nil
		}
		return c.Run()
	}
	for {
		err, _ := try().(syscall.Errno)
		if err != syscall.EAGAIN || c.node.folder.isOver {
			return 0, err
		} else if c.unlocked == nil {
			c.unlocked = make(chan struct{})
		}
		c.awaitUnlock()
	}
}

func (c fileCall) awaitUnlock() {
	defer c.leave()()
	Receive(c.node, c.unlocked)
}

// change makes the call, which changes a file as it was saved.
func (c fileCall) change(file *inode, saved undo) (uintptr, syscall.Errno) {
	result, err := c.Run()
	if err == 0 {
		c.log(file, saved)
	}
	return result, err
}

func (c fileCall) read() (uintptr, syscall.Errno) {
	if c.node.faults.untilFailedRead > 0 {
		if file := c.file(0); file != nil && c.node.readFails() {
			c.node.noteDiskError("a read of " + c.shown(file.path) + " failed")
			return 0, syscall.EIO
		}
	}
	return c.Run()
}

func (c fileCall) write(file *inode) (uintptr, syscall.Errno) {
	flags, _, _ := syscall.Syscall(syscall.SYS_FCNTL, c.Argument(0), syscall.F_GETFL, 0)
	isRest := file.failsAt > 0 && file.failsAt == c.offset(file, flags)
	if file.failsAt = 0; isRest {
		return 0, syscall.EIO
	}
	failure := c.await(true, "write to "+c.shown(file.path))
	start := c.offset(file, flags)
	end := start + c.length()
	if failure != 0 {
		if end = c.drawShortEnd(file, start, end); end == start {
			return 0, failure
		}
	}
	saved := file.save(start, start+c.length(), false)
	written, err := c.Run()
	if err != 0 {
		return 0, err
	} else if excess := start + int64(written) - end; excess > 0 {
		c.shorten(file, saved, end, excess)
		written -= uintptr(excess)
	}
	if file.dataEnd = max(file.dataEnd, end); c.node.faults.hasStarted {
		saved.start, saved.end = start, start+int64(written)
	}
	hasSyncFlag := c.Number() == sysPwritev2 && c.integer(5)&syncFlags != 0
	if c.log(file, saved); written > 0 && (flags&syscall.O_DSYNC != 0 || hasSyncFlag) { // O_SYNC includes this bit
		changes := file.changes()
		if c.node.faults.tearsWrites && failure == 0 { // the power can fail before such a write returns
			c.await(false, "sync of "+c.shown(file.path))
		}
		c.sync(file, file.syncPages(changes, start, start+int64(written)))
	}
	return written, 0
}

// usesPosition reports whether a write moves the position of its descriptor.
func (c fileCall) usesPosition() bool {
	return c.Number() == syscall.SYS_WRITE || c.Number() == syscall.SYS_WRITEV || int64(c.Argument(3)) < 0
}

// offset returns the place at which a write begins.
func (c fileCall) offset(file *inode, flags uintptr) int64 {
	if flags&syscall.O_APPEND != 0 {
		return file.realSize()
	} else if !c.usesPosition() {
		return int64(c.Argument(3))
	}
	position, _ := syscall.Seek(c.integer(0), 0, io.SeekCurrent) // after an error, the write fails too
	return position
}

// drawShortEnd returns the offset up to which a failed write stores its data. A file can stop growing at any byte, as
// at a limit of its size. But old data is replaced in whole sectors, on which etcd's wal relies.
func (c fileCall) drawShortEnd(file *inode, start, end int64) int64 {
	if faults := c.node.faults; !faults.shortensWrites || !faults.hasStarted || end-start < 2 {
		return start
	}
	if end = start + 1 + int64(scheduler.Draw(int(end-start-1))); end < file.realSize() {
		end -= end % sectorBytes
	}
	return max(start, end)
}

// shorten takes the last bytes of a write back. As on Linux, only the attempt to write them again gets the error.
func (c fileCall) shorten(file *inode, saved undo, end, excess int64) {
	file.undoFrom(end, saved)
	maps.DeleteFunc(saved.pages, func(page int64, _ []byte) bool { return page*pageBytes >= end })
	if file.failsAt = end; c.usesPosition() {
		_, err := syscall.Seek(c.integer(0), -excess, io.SeekCurrent)
		check(err)
	}
	c.node.Mark("stores a part")
}

// length returns the number of bytes that a write is given.
func (c fileCall) length() (total int64) {
	if c.Number() == syscall.SYS_WRITE || c.Number() == syscall.SYS_PWRITE64 {
		return int64(c.Argument(2))
	}
	for vector := range c.integer(2) { // each has an address and a length
		var length [8]byte
		for at := range length {
			length[at] = c.ByteAt(1, 16*vector+8+at)
		}
		total += int64(binary.NativeEndian.Uint64(length[:]))
	}
	return total
}

// syncAll stores the files as they are when the sync begins. A real sync would only take time.
func (c fileCall) syncAll(files ...*inode) syscall.Errno {
	changes := make([]int, len(files))
	for at, file := range files {
		changes[at] = file.changes()
	}
	operation := "sync of " + c.shown(files[0].path)
	if len(files) > 1 {
		operation = "sync of all files"
	} else if files[0].isFolder() {
		operation += "/"
	}
	err := c.await(c.Number() != syscall.SYS_SYNC, operation)
	for at, file := range slices.Backward(files) { // a folder comes after its files, which are younger
		if err != 0 && file.isFolder() && shared.FailedSyncLosesData {
			if len(c.node.writes)+len(c.node.paused) == 0 { // another goroutine would get the error too
				file.droppedAt = folderVersion{c.node, file.changedAt}
			}
		} else if err != 0 {
			file.failSync()
		} else if !c.node.folder.isOver && file.droppedAt != (folderVersion{c.node, file.changedAt}) {
			c.sync(file, changes[at])
		}
	}
	return err
}

func (c fileCall) truncate(file *inode, size int64) (uintptr, syscall.Errno) {
	if file == nil {
		return c.Run()
	}
	c.await(false, "truncation of "+c.shown(file.path))
	return c.change(file, file.save(max(0, size), file.realSize(), true))
}

// allocate reserves no blocks: with etcd's 64 MB for each segment, the nodes of a search would fill the real disk.
func (c fileCall) allocate(file *inode) (uintptr, syscall.Errno) {
	mode, start, length := c.integer(1), int64(c.Argument(2)), int64(c.Argument(3))
	if mode&^keepSize != 0 || start < 0 || length <= 0 {
		return c.truncate(file, start) // it may change all that follows
	} else if mode == keepSize {
		return 0, 0
	}
	c.await(false, "allocation of "+c.shown(file.path))
	saved := file.save(0, 0, false)
	check(syscall.Ftruncate(file.descriptor, max(file.realSize(), start+length)))
	c.log(file, saved)
	return 0, 0
}

func (c fileCall) open(path string, flags int) (descriptor uintptr, err syscall.Errno) {
	if path == "" {
		return c.Run()
	}
	creates, truncates := flags&syscall.O_CREAT != 0, flags&syscall.O_TRUNC != 0
	if exists := c.fileAt(path) != nil; exists && truncates {
		c.await(false, "truncation of "+c.shown(path))
	} else if !exists && creates {
		c.await(false, "creation of "+c.shown(path))
	}
	if file := c.fileAt(path); file == nil && creates {
		descriptor, err = c.runAndScan()
	} else if file != nil && truncates {
		descriptor, err = c.change(file, file.save(0, file.realSize(), true))
	} else {
		descriptor, err = c.Run()
	}
	if err == 0 {
		c.descriptors[int(descriptor)] = true
	}
	return descriptor, err
}

// changeNames handles a call with one or two paths. Making or removing a folder is no crash point.
func (c fileCall) changeNames(source string, isRename bool, target string) (uintptr, syscall.Errno) {
	if source == "" && target == "" {
		return c.Run()
	}
	var status syscall.Stat_t
	if syscall.Lstat(source, &status) == nil && (isRename || status.Mode&syscall.S_IFMT != syscall.S_IFDIR) {
		operation, destination := "removal of "+c.shown(source), cmp.Or(c.shown(target), "a path outside")
		if isRename {
			operation = "rename of " + c.shown(source) + " to " + destination
		} else if c.Number() == syscall.SYS_LINKAT || oldCalls[c.Number()] == syscall.SYS_LINKAT {
			operation = "link of " + c.shown(source) + " to " + destination
		}
		if err := c.await(isRename, operation); err != 0 {
			return 0, err
		}
	}
	return c.runAndScan()
}

func (c fileCall) runAndScan() (uintptr, syscall.Errno) {
	if c.node.folder.isOver {
		return c.Run()
	}
	if runtime.NumCgoCall() > initialCgoCalls { // a scan takes much of a run's time
		c.scanForUnseen()
	}
	defer c.scanAfterCall()
	return c.Run()
}

func (c fileCall) mapFile(file *inode) (uintptr, syscall.Errno) {
	flags := c.integer(3)
	if file == nil || flags&syscall.MAP_ANONYMOUS != 0 {
		return c.Run()
	} else if flags&syscall.MAP_SHARED != 0 && c.integer(2)&syscall.PROT_WRITE != 0 {
		defer c.leave()()
		c.node.onRealUse("mapping", "", scheduler.ServiceCalls())
	}
	address, err := c.Run()
	if err == 0 {
		c.mappings = append(c.mappings, mapping{address, c.Argument(1), file})
	}
	return address, err
}
