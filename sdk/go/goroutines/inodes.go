//go:build linux && (amd64 || arm64)

package goroutines

import (
	"maps"
	"raftframe/internal/shared"
	"slices"
	"syscall"
)

const seekData = 3

// inode is a real file, folder or symbolic link of a node. A file has the latest content, and its undo log leads back to
// the synced one.
type inode struct {
	number int    // in the order of creation
	mode   uint32 // as in stat
	path   string // one of its present names, or its last one

	descriptor int   // of this package; only regular files have one
	size       int64 // after the last change that was seen
	undoLog    []undo
	synced     int   // the number of changes before undoLog[0]
	dataEnd    int64 // of all writes; a preallocated file is much longer
	failsAt    int64 // the end of a shortened write, where the write of the rest fails; or 0
	changedAt  int   // the value of fileTree.version at the last change of its size, its names or its entries

	// A failed sync drops pages. As on Linux, reads still see them, but no later sync stores them unless they are written
	// again. This has what the disk holds in their place.
	dropped       map[int64][]byte
	droppedAt     folderVersion // likewise, a folder stays unsynced until it changes again, or its node restarts
	hasFailedSync bool

	hasOnlyOwnSync bool // its name was stored by its own sync, or by a sync inside it, and not by one of its folder
}

// folderVersion has the life in which the sync of a folder has failed, and the folder's changedAt at that moment.
type folderVersion struct {
	life      *Node
	changedAt int
}

// undo has the size of a file before a change, and the pages that the change has touched. A page ends where the file did.
type undo struct {
	size       int64
	pages      map[int64][]byte
	start, end int64 // of a write that a crash can tear
}

func (i *inode) isFile() bool   { return i.mode&syscall.S_IFMT == syscall.S_IFREG }
func (i *inode) isFolder() bool { return i.mode&syscall.S_IFMT == syscall.S_IFDIR }

func (i *inode) realSize() int64 {
	var status syscall.Stat_t
	check(syscall.Fstat(i.descriptor, &status))
	return status.Size
}

// checkSize refuses most changes that were not seen.
func (i *inode) checkSize() {
	if i.realSize() != i.size {
		panic(shared.Unmodelled(unseenChange))
	}
}

// save returns the undo record for a change of the bytes from start up to end. With skipsHoles it leaves out the pages
// without data, of which a preallocated log has thousands.
func (i *inode) save(start, end int64, skipsHoles bool) undo {
	i.checkSize()
	saved := undo{size: i.size, pages: map[int64][]byte{}}
	for page := start / pageBytes; start < end && page*pageBytes < end; page++ {
		if skipsHoles {
			next, err := syscall.Seek(i.descriptor, page*pageBytes, seekData)
			if err == syscall.ENXIO {
				break
			}
			check(err)
			page = next / pageBytes
		}
		content := make([]byte, min(pageBytes, max(0, i.size-page*pageBytes)))
		if len(content) > 0 {
			_, err := syscall.Pread(i.descriptor, content, page*pageBytes)
			check(err)
		}
		saved.pages[page] = content
	}
	return saved
}

// log notes a change that has happened.
func (i *inode) log(saved undo) {
	for page := range saved.pages {
		if stored, isDropped := i.dropped[page]; isDropped {
			saved.pages[page] = stored
			delete(i.dropped, page)
		}
	}
	i.undoLog, i.size = append(i.undoLog, saved), i.realSize()
}

func (i *inode) changes() int { return i.synced + len(i.undoLog) }

// sync makes so many changes durable. A late call brings nothing older back.
func (i *inode) sync(changes int) {
	if changes > i.synced {
		i.undoLog, i.synced = i.undoLog[changes-i.synced:], changes
	}
	if i.hasFailedSync {
		warn(syncedAfterFailure + "; to try that, do not leave out failed_sync_loses_data")
	}
}

// syncPages stores what a synchronous write does: its own pages, and the size that the file has after so many changes.
// Earlier writes to other pages stay unsynced. It returns the number of changes that are now durable as a whole.
func (i *inode) syncPages(changes int, start, end int64) (durable int) {
	earlier, size := i.undoLog[:min(len(i.undoLog), max(0, changes-i.synced))], i.size
	if len(earlier) < len(i.undoLog) {
		size = i.undoLog[len(earlier)].size
	}
	durable = i.synced + len(earlier)
	least := size // no data comes back that a truncation has cut off
	for at, saved := range slices.Backward(earlier) {
		for page, content := range saved.pages {
			if first := page * pageBytes; first >= least || first < end && start < first+pageBytes {
				delete(saved.pages, page)
			} else {
				saved.pages[page], durable = content[:min(int64(len(content)), least-first)], i.synced+at
			}
		}
		if earlier[at].size, earlier[at].end = size, min(saved.end, least); len(saved.pages) == 0 {
			earlier[at].end = 0 // nothing is left to tear
		}
		least = min(least, saved.size)
	}
	return durable
}

// failSync drops the unsynced pages.
func (i *inode) failSync() {
	if !shared.FailedSyncLosesData {
		i.hasFailedSync = true
		return
	}
	for _, saved := range i.undoLog {
		for page, content := range saved.pages {
			if _, isDropped := i.dropped[page]; !isDropped && page*pageBytes < i.size {
				i.dropped[page] = content
			}
		}
	}
}

// crash undoes the changes that keep does not choose. The dropped pages count as the oldest change. It returns
// the words for the loss, if there is one.
func (i *inode) crash(part string, keep keeper) (loss string) {
	i.checkSize()
	torn, isTorn := keep.tear(i.tears(part))
	if len(i.dropped) > 0 {
		i.undoLog = slices.Insert(i.undoLog, 0, undo{size: i.sizeWithoutDropped(), pages: maps.Clone(i.dropped)})
		clear(i.dropped)
		torn.kept++
	}
	if i.hasFailedSync, i.failsAt = false, 0; len(i.undoLog) == 0 {
		return ""
	}
	kept := keep.count(part, len(i.undoLog))
	switch {
	case isTorn:
		kept, loss = torn.kept+1, torn.mark()
	case kept == allUnsynced:
		return ""
	case kept == 0:
		loss = "loses " + part
	case slices.ContainsFunc(i.undoLog[kept:], func(saved undo) bool { return len(saved.pages) > 0 || saved.size != i.size }):
		loss = "loses the last " + part
	}
	for _, saved := range slices.Backward(i.undoLog[kept:]) {
		i.undoFrom(0, saved)
	}
	if isTorn {
		i.undoFrom(torn.end, i.undoLog[torn.kept])
	}
	i.undoLog = nil
	return loss
}

// undoFrom takes the latest change back, except for the bytes before an offset.
func (i *inode) undoFrom(offset int64, saved undo) {
	for page, content := range saved.pages {
		if kept := max(0, offset-page*pageBytes); kept < pageBytes {
			whole := append(content, make([]byte, pageBytes-len(content))...)
			_, err := syscall.Pwrite(i.descriptor, whole[kept:], page*pageBytes+kept)
			check(err)
		}
	}
	i.size = max(saved.size, offset)
	check(syscall.Ftruncate(i.descriptor, i.size))
}

func (i *inode) tears(part string) (tears []tear) {
	for kept, saved := range i.undoLog {
		tears = append(tears, tearsOf(part, kept, saved.start, saved.end)...)
	}
	return tears
}

func (i *inode) flip(offset int64, mask byte) {
	value := []byte{0}
	_, err := syscall.Pread(i.descriptor, value, offset)
	check(err)
	_, err = syscall.Pwrite(i.descriptor, flipped(value, 0, mask), offset)
	check(err)
	for _, saved := range append([]undo{{pages: i.dropped}}, i.undoLog...) {
		if content, isSaved := saved.pages[offset/pageBytes]; isSaved {
			saved.pages[offset/pageBytes] = flipped(content, offset%pageBytes, mask)
		}
	}
}

// sizeWithoutDropped returns the size on the disk. A dropped page at the end has not made the file longer.
func (i *inode) sizeWithoutDropped() int64 {
	size := i.size
	if len(i.undoLog) > 0 {
		size = i.undoLog[0].size
	}
	for size > 0 {
		page := (size - 1) / pageBytes
		content, isDropped := i.dropped[page]
		if !isDropped {
			break
		} else if size = min(size, page*pageBytes+int64(len(content))); len(content) > 0 {
			break
		}
	}
	return size
}
