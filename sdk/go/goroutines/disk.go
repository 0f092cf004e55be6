package goroutines

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"raftframe/internal/shared"
	"runtime"
	"slices"
	"strings"
	"syscall"
)

// ErrWriteFailed is the error of a write that the event "fail write" has ended.
var ErrWriteFailed = fmt.Errorf("simulated disk: %w", syscall.EIO)

const syncedAfterFailure = "a sync succeeded after a failed sync and stored everything, but Linux may have dropped the data"

const pageBytes = 4096

// file has the synced content, and then the content after each later change. nil stands for no file. No byte is
// changed in place, so versions may share memory.
type file struct {
	versions [][]byte
	synced   int          // the number of changes before versions[0]
	failed   int          // the number of changes when the last failed sync began
	appends  map[int]bool // the numbers of the changes that a crash can tear
	holes    []hole       // left by failed syncs since the file was last replaced
}

// hole is a range of bytes that the disk lacks in each version after so many changes.
type hole struct{ start, end, changes int }

// pendingWrite is a write whose goroutine waits for the disk.
type pendingWrite struct {
	commit    func()
	canFail   bool
	operation string // as in "sync of wal"; only those on real files have a name
	result    chan error
}

// Write is a write to the disk that takes time. It blocks until the disk gets to it, and then calls commit, which
// changes [Node.Disk]. If the node crashes before, the setting unsynced_writes decides whether commit is called.
//
// The disk takes no time with slow_disk=false, at the start of the service, and in Handle.
func (n *Node) Write(commit func()) { _ = n.writeSimulated(commit, false, "write") }

// TryWrite is a [Node.Write] that the event "fail write" can end while it waits. It then returns [ErrWriteFailed], and
// commit is never called. That fault is called disk_faults.
func (n *Node) TryWrite(commit func()) error { return n.writeSimulated(commit, true, "write") }

func (n *Node) writeSimulated(commit func(), canFail bool, operation string) error {
	if err := n.faultPoint(canFail, operation); err != nil {
		return err
	}
	return n.write(func() { n.withoutFaults(commit) }, canFail, "")
}

func (n *Node) write(commit func(), canFail bool, operation string) error {
	isInArmedStart := n.service == nil && n.startEnded != nil
	if n.settings.SlowDisk && !scheduler.IsMain() && !isInArmedStart {
		pending := &pendingWrite{commit, canFail, operation, make(chan error, 1)}
		n.writes = append(n.writes, pending)
		n.Wake()
		if err := <-pending.result; err != nil {
			return err
		}
		commit = pending.commit
	}
	scheduler.WithoutSwitches(commit)
	return nil
}

// failWrite fails one pending write, and reports whether any can fail.
func (n *Node) failWrite() bool {
	fallible := slices.DeleteFunc(slices.Clone(n.writes), func(w *pendingWrite) bool { return !w.canFail })
	if len(fallible) == 0 {
		return false
	}
	failed := takeOne(n, &fallible)
	n.writes = slices.DeleteFunc(n.writes, func(w *pendingWrite) bool { return w == failed })
	n.noteFailedWrite(failed.operation)
	failed.result <- ErrWriteFailed
	return true
}

func (n *Node) noteFailedWrite(operation string) {
	n.failedWrites++
	n.noteDiskError(operation)
}

func (n *Node) noteDiskError(mark string) {
	n.diskErrors, n.diskErrorAt = n.diskErrors+1, n.steps
	n.markFiles(mark)
}

// isFailStop reports whether a panic is the deliberate reaction to an error of the disk.
func (n *Node) isFailStop(value any) bool {
	switch value.(type) {
	case runtime.Error, *shared.Panic:
		return false
	}
	cause := ErrWriteFailed
	if hasFileFaults { // a system call fails with the bare number
		cause = syscall.EIO
	}
	return n.diskErrors > 0 && (n.diskErrorAt == n.steps || strings.Contains(fmt.Sprint(value), cause.Error()))
}

// FailedWrites returns the number of writes that have failed in this life.
func (n *Node) FailedWrites() int { return n.failedWrites }

func crashEffect() string {
	effect := "loses or keeps unsynced writes (setting unsynced_writes)"
	if hasFileFaults {
		effect += ", also in real files (file_faults)"
	}
	if shared.HasDiskFaults && shared.FailedSyncLosesData {
		return effect
	} else if shared.HasDiskFaults {
		return effect + ", a failed sync loses no data"
	}
	return "loses unsynced writes"
}

// IsWriting reports whether a goroutine waits for the disk.
func (n *Node) IsWriting() bool { return len(n.writes) > 0 }

// ReadFile returns the content of a file, synced or not. It returns nil if there is no such file.
func (n *Node) ReadFile(name string) []byte { return slices.Clone(n.file(name).current()) }

// WriteFile replaces the content of a file. A crash can undo that, unless [Node.Sync] has returned.
func (n *Node) WriteFile(name string, data []byte) {
	_ = n.faultPoint(false, "write to "+name)
	n.file(name).replace(append([]byte{}, data...))
}

// AppendFile is like [Node.WriteFile], but adds to the end of the file. A crash can keep a part of the data.
func (n *Node) AppendFile(name string, data []byte) {
	_ = n.faultPoint(false, "write to "+name)
	f := n.file(name)
	if f.current() != nil {
		f.set(append(f.current(), data...))
	} else {
		f.set(append([]byte{}, data...))
	}
	f.appends[f.changes()] = n.faults.hasStarted
}

// RemoveFile is like [Node.WriteFile], but removes the file.
func (n *Node) RemoveFile(name string) {
	_ = n.faultPoint(false, "removal of "+name)
	n.file(name).replace(nil)
}

// Sync makes a file durable as it is now. It takes the time of a [Node.Write].
func (n *Node) Sync(name string) { _ = n.sync(name, false) }

// TrySync is a [Node.Sync] that can fail like [Node.TryWrite]. As on Linux, no later sync then stores the changes
// until their pages are written again. That fault is called failed_sync_loses_data.
func (n *Node) TrySync(name string) error { return n.sync(name, true) }

func (n *Node) sync(name string, canFail bool) error {
	f := n.file(name)
	changes, finish := f.changes(), f.beginSync()
	if shared.FailedSyncLosesData && f.failed == changes {
		finish = func() {} // Linux takes the pages of a failed sync for clean
	}
	err := n.writeSimulated(finish, canFail, "sync of "+name)
	if err != nil {
		f.failSync(changes)
	} else if f.failed > 0 && !shared.FailedSyncLosesData {
		calls := make([]uintptr, 32)
		warnOnce(calls[:runtime.Callers(3, calls)], syncedAfterFailure+"; to try that, do not leave out failed_sync_loses_data")
	}
	return err
}

func (n *Node) file(name string) *file {
	if n.files[name] == nil {
		n.files[name] = &file{versions: [][]byte{nil}, appends: map[int]bool{}}
	}
	return n.files[name]
}

func (f *file) current() []byte { return f.versions[len(f.versions)-1] }

func (f *file) set(content []byte) { f.versions = append(f.versions, content) }

func (f *file) replace(content []byte) {
	f.holes = nil
	f.set(content)
}

// failSync drops the unsynced pages. The last one is no hole, because each append writes it again unless it is full.
func (f *file) failSync(changes int) {
	if f.failed = max(f.failed, changes); !shared.FailedSyncLosesData || changes != f.changes() {
		return
	}
	stored, content, start := f.versions[0], f.current(), 0
	for start < min(len(stored), len(content)) && stored[start] == content[start] {
		start++
	}
	if end := len(content) - len(content)%pageBytes; start < end {
		f.holes = append(f.holes, hole{start, end, changes})
	}
}

// withHoles returns the versions as the disk would have them.
func (f *file) withHoles() [][]byte {
	versions := slices.Clone(f.versions)
	for _, lost := range f.holes {
		for at := max(0, lost.changes+1-f.synced); at < len(versions); at++ {
			versions[at] = slices.Clone(versions[at])
			clear(versions[at][lost.start:lost.end])
		}
	}
	return versions
}

func (f *file) changes() int { return f.synced + len(f.versions) - 1 }

func (f *file) tears(part string) (tears []tear) {
	for kept, content := range f.versions[1:] {
		if f.appends[f.synced+kept+1] {
			tears = append(tears, tearsOf(part, kept, int64(len(f.versions[kept])), int64(len(content)))...)
		}
	}
	return tears
}

func (f *file) flip(offset int64, mask byte) {
	for at, content := range f.versions {
		f.versions[at] = flipped(content, offset, mask)
	}
}

// beginSync returns the function that makes the current content durable. A late call brings nothing older back.
func (f *file) beginSync() (finish func()) {
	changes := f.changes()
	return func() {
		if changes > f.synced {
			f.versions, f.synced = f.versions[changes-f.synced:], changes
		}
	}
}

// inherit takes what the crash of an earlier life has left.
func (n *Node) inherit(crashed *Node) {
	random, mode := rand.New(rand.NewPCG(uint64(n.Seed), uint64(n.life))), crashed.unsyncedWrites
	if crashed.chosenLoss != nil {
		mode = "chosen"
	} else if mode == "drawn" && random.IntN(3) == 0 {
		mode = "kept"
	}
	for _, pending := range crashed.writes {
		if mode == "kept" || mode == "drawn" && random.IntN(2) == 0 {
			// The writer stays blocked, so nobody learns of its success. It goes on when the run is over.
			crashed.run(func() { scheduler.EndStep(); go scheduler.WithoutSwitches(pending.commit) })
			pending.commit = func() {}
		}
	}
	n.Disk, n.now = crashed.Disk, crashed.now
	for _, name := range slices.Sorted(maps.Keys(crashed.files)) {
		old := crashed.files[name]
		versions := old.versions
		if mode != "kept" {
			versions = old.withHoles()
		}
		n.files[name] = &file{appends: map[int]bool{}}
		if torn, isTorn := crashed.tearAmong(old.tears(writesTo(name)), mode, random); isTorn {
			versions = [][]byte{versions[torn.kept+1][:torn.end]}
			n.markFiles(torn.mark())
		} else if mode == "drawn" && len(versions) > 1 { // Show may have read further files, which must not draw
			versions = versions[random.IntN(len(versions)):]
		} else if mode == "chosen" && !crashed.chosenLoss["loses "+writesTo(name)] {
			versions = versions[len(versions)-1:]
		}
		if mode != "kept" { // otherwise only the process has died, and a later crash can still lose the changes
			versions = versions[:1]
		}
		for at, content := range versions {
			n.files[name].appends[at] = old.appends[old.synced+at]
			n.files[name].set(slices.Clip(content))
		}
	}
	wasIdle := len(crashed.writes) == 0 && crashed.diskErrors == 0 && !crashed.hasStopped
	for _, loss := range n.folder.crash(wasIdle, crashed.keeper(mode, random)) {
		n.markFiles(loss)
	}
}
