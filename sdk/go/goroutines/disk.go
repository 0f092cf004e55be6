package goroutines

import "slices"

// file is never changed in place, so its two contents may share memory. nil stands for no file.
type file struct {
	current, synced []byte
	// These count changes, so that a sync which ends late does not bring older content back.
	version, syncedVersion int
}

// Write is a write to the disk that takes time. It blocks until the disk gets to it, and then calls commit, which
// changes [Node.Disk]. If the node crashes before, commit is never called.
//
// The disk takes no time with slow_disk=false, at the start of the service, and in Handle.
func (n *Node) Write(commit func()) {
	if n.settings.SlowDisk && !scheduler.IsMain() {
		n.waitIn(&n.writes)
	}
	scheduler.WithoutSwitches(commit)
}

// IsWriting reports whether a goroutine waits for the disk.
func (n *Node) IsWriting() bool { return len(n.writes) > 0 }

// ReadFile returns the content of a file, synced or not. It returns nil if there is no such file.
func (n *Node) ReadFile(name string) []byte { return slices.Clone(n.file(name).current) }

// WriteFile replaces the content of a file. A crash undoes that, unless [Node.Sync] has returned.
func (n *Node) WriteFile(name string, data []byte) { n.file(name).set(append([]byte{}, data...)) }

// AppendFile is like [Node.WriteFile], but adds to the end of the file.
func (n *Node) AppendFile(name string, data []byte) {
	n.WriteFile(name, slices.Concat(n.file(name).current, data))
}

// RemoveFile is like [Node.WriteFile], but removes the file.
func (n *Node) RemoveFile(name string) { n.file(name).set(nil) }

// Sync makes a file durable as it is now. It takes the time of a [Node.Write].
func (n *Node) Sync(name string) {
	f := n.file(name)
	content, version := f.current, f.version
	n.Write(func() {
		if version > f.syncedVersion {
			f.synced, f.syncedVersion = content, version
		}
	})
}

func (n *Node) file(name string) *file {
	if n.files[name] == nil {
		n.files[name] = &file{}
	}
	return n.files[name]
}

func (f *file) set(content []byte) { f.current, f.version = content, f.version+1 }

// inherit takes what the crash of an earlier life has left.
func (n *Node) inherit(crashed *Node) {
	n.Disk = crashed.Disk
	for name, f := range crashed.files {
		n.files[name] = &file{current: f.synced, synced: f.synced}
	}
}
