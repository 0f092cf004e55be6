//go:build !linux || !(amd64 || arm64)

package goroutines

// File faults need the system calls of Linux. Elsewhere, a report warns of each use of the folder.
const hasFileFaults = false

type fileTree struct{}

func (*fileTree) crash(bool, keeper) []string     { return nil }
func (*fileTree) unsyncedParts() []string         { return nil }
func (*fileTree) tears() []tear                   { return nil }
func (*fileTree) storedFiles() []storedFile       { return nil }
func (*fileTree) close()                          {}
func (*realFolder) track(string)                  {}
func (*Node) onSystemCall(any) (uintptr, uintptr) { return 0, 0 }
