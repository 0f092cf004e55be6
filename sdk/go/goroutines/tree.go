//go:build linux && (amd64 || arm64)

package goroutines

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"raftframe/internal/shared"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

const (
	unseenChange = "a change in a node's folder without a system call of Go, as by cgo or RawSyscall; " + withoutFileFaults
	unsyncedFile = "the new file %s was synced, but not its folder: the file survives a crash here, as on ext4, XFS and Btrfs; " +
		"for other POSIX systems, sync both"
	unsyncedFolder = "the new folder %s was used, but its parent was not synced: a sync inside it lets it survive a crash here, " +
		"as on ext4; for other POSIX systems, sync the parent too"
)

// fileTree knows which names in the folder of a node would survive a power failure. The rules are those of Python's disk:
//
//  1. A change of a folder is durable when that folder is synced.
//  2. The sync of a new file also stores its name, unless that would replace another file.
//  3. A rename is atomic: a sync of either folder stores both halves.
//  4. A stored name also stores those of the folders above it.
//
// POSIX promises neither 2 nor 4, so a crash warns of a name that it keeps only by one of them.
type fileTree struct {
	root            *inode
	links           string // a folder with a hard link to each file, so that a crash can bring a removed one back
	inodes          []*inode
	byIdentity      map[identity]*inode
	present, synced map[entry]*inode

	// The journal of ext4 stores the changes of all folders in order, and a sync commits it up to the last change of its
	// inode. These count the changes, and those of them that ext4 would have committed.
	version, committedOnExt4 int

	descriptors map[int]bool // that the service has had for the files; some are closed
	mappings    []mapping
	listings    map[int][][]byte // by descriptor, the records that the service has yet to read
	unlocked    chan struct{}    // it is closed when a lock may have become free; nil if nobody waits
}

type identity struct{ device, number uint64 }

// entry is a name in a folder.
type entry struct {
	folder *inode
	name   string
}

type mapping struct {
	address, length uintptr
	file            *inode // nil after a crash
}

func identityOf(status *syscall.Stat_t) identity { return identity{uint64(status.Dev), status.Ino} }

// track makes a subfolder durable, with which a node begins.
func (f *realFolder) track(name string) {
	if f.tree == nil {
		root := filepath.Clean(f.path)
		f.tree = &fileTree{links: root + ".links", byIdentity: map[identity]*inode{}, synced: map[entry]*inode{}, descriptors: map[int]bool{}}
		f.tree.listings = map[int][][]byte{}
		check(os.Mkdir(f.tree.links, 0o700))
		f.tree.root = f.tree.inodeAt(root)
	}
	if t := f.tree; t.present[entry{t.root, name}] == nil {
		t.scan()
		t.store(t.present[entry{t.root, name}])
	}
}

// inodeAt returns the inode at a path, which may be a new one.
func (t *fileTree) inodeAt(path string) *inode {
	var status syscall.Stat_t
	check(syscall.Lstat(path, &status))
	found := t.byIdentity[identityOf(&status)]
	if found == nil {
		found = &inode{number: len(t.inodes), mode: status.Mode, dropped: map[int64][]byte{}}
		t.inodes, t.byIdentity[identityOf(&status)] = append(t.inodes, found), found
		if !found.isFolder() {
			check(syscall.Link(path, t.linkTo(found)))
		}
		if found.isFile() {
			check(syscall.Chmod(path, 0o600)) // the service may have made it read-only
			descriptor, err := syscall.Open(path, syscall.O_RDWR|syscall.O_CLOEXEC, 0)
			check(cmp.Or(err, syscall.Chmod(path, status.Mode&0o7777)))
			found.descriptor = descriptor
			found.checkSize()
		}
	}
	found.path = path
	return found
}

func (t *fileTree) linkTo(file *inode) string {
	return filepath.Join(t.links, strconv.Itoa(file.number))
}

// inodeOf returns the inode behind a descriptor, or nil if that is not in the folder.
func (t *fileTree) inodeOf(descriptor int) *inode {
	var status syscall.Stat_t
	if syscall.Fstat(descriptor, &status) != nil {
		return nil
	}
	return t.byIdentity[identityOf(&status)]
}

// scan reads the present names from the real folder.
func (t *fileTree) scan() {
	t.present = map[entry]*inode{}
	folders := []*inode{t.root}
	for at := 0; at < len(folders); at++ {
		children, err := os.ReadDir(folders[at].path)
		check(err)
		for _, child := range children {
			found := t.inodeAt(filepath.Join(folders[at].path, child.Name()))
			if t.present[entry{folders[at], child.Name()}] = found; found.isFolder() {
				folders = append(folders, found)
			}
		}
	}
	// No link holds a removed folder, so the file system may give its number to another file.
	maps.DeleteFunc(t.byIdentity, func(_ identity, one *inode) bool { return one.isFolder() && !slices.Contains(folders, one) })
}

// scanAfterCall notes the names that a system call has changed.
func (t *fileTree) scanAfterCall() {
	before := t.present
	t.scan()
	changed := differences(before, t.present)
	t.version += min(1, len(changed))
	for _, name := range changed {
		name.folder.changedAt, cmp.Or(t.present[name], before[name]).changedAt = t.version, t.version
	}
}

// log notes a change of a file that has happened.
func (t *fileTree) log(file *inode, saved undo) {
	if file.log(saved); file.size != saved.size {
		file.changedAt = t.version
	}
}

// scanForUnseen refuses the changes of names that no system call of Go has made. Their syncs would be unseen too.
func (t *fileTree) scanForUnseen() {
	before := t.present
	if t.scan(); !maps.Equal(before, t.present) {
		panic(shared.Unmodelled(unseenChange))
	}
}

// differences returns the names that differ between two tables, in an order that is the same in each run.
func differences(one, other map[entry]*inode) (names []entry) {
	for _, table := range []map[entry]*inode{one, other} {
		for name := range table {
			if one[name] != other[name] {
				names = append(names, name)
			}
		}
	}
	return sorted(names)
}

func sorted(names []entry) []entry {
	slices.SortFunc(names, func(a, b entry) int { return cmp.Or(a.folder.number-b.folder.number, cmp.Compare(a.name, b.name)) })
	return slices.Compact(names)
}

func namesOf(file *inode, table map[entry]*inode) (names []entry) {
	for name, one := range table {
		if one == file {
			names = append(names, name)
		}
	}
	return sorted(names)
}

// store replaces the synced names of an inode by its present ones, and likewise those of a file that it displaces.
func (t *fileTree) store(file *inode) {
	maps.DeleteFunc(t.synced, func(name entry, one *inode) bool { return one == file && t.present[name] != file })
	for _, name := range namesOf(file, t.present) {
		displaced := t.synced[name]
		if t.synced[name] = file; displaced != file {
			t.store(displaced)
		}
		if !t.hasSyncedNames(name.folder) {
			name.folder.hasOnlyOwnSync = true
		}
		t.store(name.folder)
	}
}

func (t *fileTree) hasSyncedNames(file *inode) bool {
	return slices.Equal(namesOf(file, t.synced), namesOf(file, t.present))
}

// sync makes the names in a folder durable, or the first changes of a file.
func (t *fileTree) sync(synced *inode, changes int) {
	t.committedOnExt4 = max(t.committedOnExt4, synced.changedAt)
	if synced.isFile() {
		synced.sync(changes)
		isFree := func(name entry) bool { return t.synced[name] == nil }
		if namesOf(synced, t.synced) == nil && slices.ContainsFunc(namesOf(synced, t.present), isFree) {
			t.store(synced)
			synced.hasOnlyOwnSync = true
		}
		return
	}
	for _, name := range differences(t.synced, t.present) {
		if name.folder == synced {
			t.store(t.synced[name])
			t.store(t.present[name])
		}
	}
	for name, file := range t.present {
		file.hasOnlyOwnSync = file.hasOnlyOwnSync && name.folder != synced
	}
}

// shown returns a path as the user knows it, which is relative to [Node.Folder].
func (t *fileTree) shown(path string) string {
	if path = strings.TrimPrefix(path, t.root.path+"/"); path == "data" {
		return "."
	}
	return strings.TrimPrefix(path, "data/")
}

func (t *fileTree) partOf(file *inode) string { return writesTo(t.shown(file.path)) }

// warnOfName warns if a file or folder owes its present name to rule 2 or 4. After an unsynced rename, it does not: the
// crash can take that name on any file system.
func (t *fileTree) warnOfName(file *inode) {
	if !file.hasOnlyOwnSync || namesOf(file, t.present) == nil || !t.hasSyncedNames(file) {
		return
	} else if file.isFolder() {
		warnOfFile(unsyncedFolder, t.shown(file.path))
	} else {
		warnOfFile(unsyncedFile, t.shown(file.path))
	}
}

// unsyncedParts leaves out the files to which no name can lead after a crash.
func (t *fileTree) unsyncedParts() (parts []string) {
	for _, file := range t.inodes {
		isUnsynced := len(file.undoLog)+len(file.dropped) > 0
		if isUnsynced && (namesOf(file, t.present) != nil || namesOf(file, t.synced) != nil) {
			parts = append(parts, t.partOf(file))
		}
	}
	if !maps.Equal(t.present, t.synced) {
		parts = append(parts, allFolders)
	}
	return parts
}

// tears leaves out the files without a name.
func (t *fileTree) tears() (tears []tear) {
	for _, file := range t.inodes {
		if namesOf(file, t.present) != nil {
			tears = append(tears, file.tears(t.partOf(file))...)
		}
	}
	return tears
}

func (t *fileTree) storedFiles() (files []storedFile) {
	for _, file := range t.inodes {
		if !file.isFile() || namesOf(file, t.present) == nil {
			continue
		}
		if bytes := min(file.realSize(), file.dataEnd); bytes > 0 {
			files = append(files, storedFile{t.shown(file.path), bytes, file.flip})
		}
	}
	return files
}

// crash leaves the real folder as the next life finds it, and describes what is lost.
func (t *fileTree) crash(wasIdle bool, keep keeper) (losses []string) {
	t.release()
	t.scanForUnseen()
	lostWrites := make([]string, len(t.inodes))
	for at, file := range t.inodes {
		if wasIdle {
			t.warnOfName(file)
		}
		if file.hasOnlyOwnSync = false; file.isFile() {
			lostWrites[at] = file.crash(t.partOf(file), keep)
		}
	}
	undone := t.crashFolders(keep)
	for at, loss := range lostWrites {
		if loss != "" && namesOf(t.inodes[at], t.present) != nil { // nobody misses the data of a file that is gone
			losses = append(losses, loss)
		}
	}
	return append(losses, undone...)
}

// crashFolders keeps or undoes the unsynced changes of all folders, which count as one change.
func (t *fileTree) crashFolders(keep keeper) (undone []string) {
	if maps.Equal(t.present, t.synced) {
		return nil
	}
	kept := keep.count(allFolders, 1)
	if kept == 0 {
		for _, name := range differences(t.synced, t.present) {
			if change := t.changeOf(name); change != "" {
				undone = append(undone, "undoes the "+change)
			}
		}
		if t.committedOnExt4 == t.version {
			undone = append(undone, "impossible_on_ext4")
		}
		for name := range t.present {
			if name.folder == t.root {
				check(os.RemoveAll(filepath.Join(t.root.path, name.name)))
			}
		}
		maps.DeleteFunc(t.byIdentity, func(_ identity, one *inode) bool { return one.isFolder() && one != t.root })
		t.rebuild(t.root, t.root.path)
		t.scan()
	}
	if kept != allUnsynced {
		t.synced = maps.Clone(t.present)
	}
	return undone
}

// changeOf describes the unsynced change of a name. It is empty for the source of a rename, which its target describes.
func (t *fileTree) changeOf(name entry) string {
	show := func(name entry) string { return t.shown(filepath.Join(name.folder.path, name.name)) }
	before, now := t.synced[name], t.present[name]
	if now == nil {
		if slices.ContainsFunc(namesOf(before, t.present), func(other entry) bool { return t.synced[other] != before }) {
			return ""
		}
		return "removal of " + show(name)
	}
	for _, source := range namesOf(now, t.synced) {
		if t.present[source] != now {
			return "rename of " + show(source) + " to " + show(name)
		}
	}
	if before != nil {
		return "replacement of " + show(name)
	}
	return "creation of " + show(name)
}

// rebuild fills an empty folder with its synced names.
func (t *fileTree) rebuild(folder *inode, path string) {
	for _, name := range sorted(slices.Collect(maps.Keys(t.synced))) {
		if child, childPath := t.synced[name], filepath.Join(path, name.name); name.folder != folder {
			continue
		} else if child.isFolder() {
			check(syscall.Mkdir(childPath, child.mode&0o7777))
			t.rebuild(child, childPath)
		} else {
			check(syscall.Link(t.linkTo(child), childPath))
		}
	}
}

// release takes the locks and the mappings from a crashed life. Its addresses stay reserved until its goroutines end.
func (t *fileTree) release() {
	for descriptor := range t.descriptors {
		if t.inodeOf(descriptor) != nil { // the service may have locked it, or not
			_ = syscall.Flock(descriptor, syscall.LOCK_UN)
			_ = syscall.FcntlFlock(uintptr(descriptor), openFileLock, &syscall.Flock_t{Type: syscall.F_UNLCK})
		}
	}
	clear(t.descriptors)
	t.unlocked = nil
	for at, mapped := range t.mappings {
		const flags = syscall.MAP_FIXED | syscall.MAP_PRIVATE | syscall.MAP_ANONYMOUS
		syscall.Syscall6(syscall.SYS_MMAP, mapped.address, mapped.length, syscall.PROT_NONE, flags, ^uintptr(0), 0)
		t.mappings[at].file = nil
	}
}

// close frees what a run has left. The process has limits for mappings and descriptors, and takes thousands of runs.
func (t *fileTree) close() {
	for _, mapped := range t.mappings {
		syscall.Syscall(syscall.SYS_MUNMAP, mapped.address, mapped.length, 0)
	}
	for _, file := range t.inodes {
		if file.isFile() {
			syscall.Close(file.descriptor)
		}
	}
	_ = os.RemoveAll(t.links) // the root is removed later anyway
}
