package goroutines

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"raftframe/internal/shared"
	"runtime"
	"strings"
)

// folders has the real folders of this process. The checker removes RAFTFRAME_TMPDIR however the process ends.
var folders struct {
	root  string
	count int
}

func chooseRoot() {
	parent := cmp.Or(os.Getenv("RAFTFRAME_TMPDIR"), os.TempDir())
	folders.root, _ = filepath.Abs(filepath.Join(parent, fmt.Sprintf("raftframe-%016x", rand.Uint64())))
}

// realFolder belongs to all lives of a node. It is made at its first use.
type realFolder struct {
	path  string // ends with a separator
	alias shared.Alias
	open  []interface{ CloseAsInCrash() } // the files that have been opened in it
	tree  *fileTree                       // nil without file faults

	isOwnWork bool // this package uses the file system, which gets no warning and no fault
	isOver    bool // the run
	hasWarned bool
}

// Folder returns a real folder for code that needs package os, such as an embedded database. It is empty at the start
// of a run, survives restarts, and is removed when the run is over. No other node or run has it, so its path differs
// between runs: states, messages and errors show it as /node/NAME/data.
//
// A crash releases the locks of its files, and can undo each change that was not synced.
// With slow_disk=true, each creation, truncation, write, rename, removal and sync waits like a [Node.Write]. Writes,
// renames and syncs can then fail with EIO. Marks name each such operation, and each loss of a crash.
//
// If the test leaves out file_faults, the folder has no faults, and reports warn of that.
func (n *Node) Folder() string {
	calls := make([]uintptr, 32)
	n.folder.warn(calls[:runtime.Callers(2, calls)])
	return n.subfolder("data")
}

func (n *Node) temporaryFolder() string { return n.subfolder("tmp") }

func (n *Node) subfolder(name string) string {
	f := n.folder
	if f.path == "" {
		folders.count++
		f.path = filepath.Join(folders.root, fmt.Sprintf("%010d", folders.count)) + string(filepath.Separator)
		f.alias = shared.NewAlias(f.path, "/node/"+n.Node+"/")
		shared.Folder = f.alias
	}
	f.isOwnWork = true
	defer func() { f.isOwnWork = false }()
	check(os.MkdirAll(f.path+name, 0o700))
	if hasFileFaults && !f.isOver {
		scheduler.WithoutSwitches(func() { f.track(name) })
	}
	return f.path + name
}

// check refuses to go on after an error of the real file system.
func check(err error) {
	if err != nil {
		panic(shared.Unmodelled(fmt.Sprintf("the folder of a node: %v; set TMPDIR to a folder that can be written", err)))
	}
}

// warn names the first use of the folder.
func (f *realFolder) warn(calls []uintptr) {
	if !f.hasWarned && !hasFileFaults {
		f.hasWarned = true
		warnOnce(calls, "a node uses its real folder, where a crash loses no unsynced write and no write fails; "+
			"to test that, run on Linux, and do not leave out file_faults")
	}
}

// has reports whether a path is inside the folder.
func (f *realFolder) has(path string) bool {
	if f.path == "" {
		return false
	}
	absolute, _ := filepath.Abs(path) // it is empty after an error
	return strings.HasPrefix(absolute+string(filepath.Separator), f.path)
}

func (f *realFolder) onOpen(file any) {
	if !f.isOwnWork && f.has(file.(*os.File).Name()) {
		f.open = append(f.open, file.(interface{ CloseAsInCrash() }))
	}
}

func (f *realFolder) closeFiles() {
	for _, file := range f.open {
		file.CloseAsInCrash()
	}
	f.open = nil
}

// crash ends a life, and describes what is lost. With wasIdle, the life was in the middle of no update.
func (f *realFolder) crash(wasIdle bool, keep keeper) (losses []string) {
	if f.tree != nil { // closing a file would wake the goroutines of the crashed life that wait for their turn at it
		return f.tree.crash(wasIdle, keep)
	}
	f.closeFiles()
	return nil
}

func (f *realFolder) remove() {
	if f.tree != nil {
		f.tree.close()
	}
	if f.closeFiles(); f.path != "" {
		_ = os.RemoveAll(f.path) // the root is removed later anyway
	}
}

const withoutFileFaults = "write with package os, or test without file_faults"

// refusedUses has the way out for each thing by which a node would change the real machine, or depend on it.
var refusedUses = map[string]string{
	"socket":  "a real socket; use Node.Call",
	"file":    "a change of a real file; use Node.WriteFile or Node.Folder",
	"process": "a real process; replace it in the test",
	"mapping": "writes through a memory map; " + withoutFileFaults,
	"pipe":    "a wait for a real pipe; use io.Pipe",
	"signal":  "a signal to the node's own process; call the code that handles it",
	"seed":    "math/rand after rand.Seed, whose stream all nodes and runs would share; use rand.New, or set GODEBUG=randseednop=1",
}

// onRealUse refuses a use before it has an effect, even if the service recovers.
func (n *Node) onRealUse(kind, path string, calls []uintptr) {
	switch {
	case kind == "exit":
		n.onExit()
	case kind == "environment":
		saveRealEnvironment()
	case kind != "socket" && n.folder.isOwnWork:
	case kind == "file" && n.folder.has(path):
		n.folder.warn(calls)
	default:
		refusal := &shared.Panic{Value: shared.Unmodelled(refusedUses[kind]), Stack: shared.Stack(calls)}
		n.onPanic(refusal)
		panic(refusal)
	}
}

// onExit stops the node in place of the program, if a read or a write has failed.
func (n *Node) onExit() {
	if hasFileFaults && (n.diskErrors > 0 || n.folder.isOver) {
		if n.onPanic(ErrWriteFailed); !scheduler.IsMain() {
			<-n.over // os.Exit runs no deferred call, and one may write
		}
		panic(ErrWriteFailed)
	}
}

const callsC = "a node with a folder calls C code, whose writes and syncs are not seen: a crash loses none of its writes"

type warning struct {
	text string
	call uintptr
}

var warned = map[warning]bool{}

// warn reports a text that concerns no line of the service.
func warn(text string) { warnOnce([]uintptr{0}, text) }

// warnOfFile reports a text once, with the first subject that it concerns. A store may make up names without end, and
// each worker of a search meets another one first. So the subject is shown without its numbers.
func warnOfFile(format, subject string) {
	if key := (warning{format, 0}); !warned[key] {
		warned[key] = true
		warn(fmt.Sprintf(format, withoutNumbers(subject, 0)))
	}
}

// withoutNumbers puts a star for each number that has at least so many digits after its leading zeros.
func withoutNumbers(text string, digits int) (result string) {
	for text != "" {
		end := len(text) - len(strings.TrimLeft(text, "0123456789"))
		if end > 0 && len(strings.TrimLeft(text[:end], "0")) >= digits {
			result += "*"
		} else {
			end = max(end, 1)
			result += text[:end]
		}
		text = text[end:]
	}
	return result
}

// warnOnce reports a text once for each line of the service.
func warnOnce(calls []uintptr, text string) {
	if key := (warning{text, calls[0]}); !warned[key] {
		warned[key] = true
		shared.Warnings = append(shared.Warnings, shared.Problem{Error: text, Stack: shared.Stack(calls)})
	}
}
