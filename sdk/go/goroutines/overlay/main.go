// Command overlay writes the file for `go build -overlay` that package goroutines needs, and prints its path:
//
//	go build -overlay "$(go run raftframe/goroutines/overlay FOLDER)" .
//
// It changes copies of a few files of Go's library, in FOLDER. The installation of Go stays as it is.
package main

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// The changes depend on the inside of the runtime, so each release of Go has to be tested.
var knownReleases = []string{"go1.25", "go1.26"}

//go:embed bubbles.go.txt
var bubbles string

//go:embed callers.go.txt
var callers string

//go:embed locks.go.txt
var locks string

// change replaces a text that its file has once. In the replacement, @ stands for that text.
type change struct{ file, text, replacement string }

var changes = []change{
	// A bubble has random numbers of its own: for math/rand, for select, and for timers that are due together.
	{"runtime/synctest.go", "type synctestBubble struct {", "@\n\tbubbleControl"},
	{"math/rand/rand.go", "//go:linkname runtime_rand runtime.rand", "//go:linkname runtime_rand runtime.userRand"},
	{"math/rand/v2/rand.go", "//go:linkname runtime_rand runtime.rand", "//go:linkname runtime_rand runtime.userRand"},
	{"runtime/select.go", "cheaprandn(uint32(norder + 1))", "orderRand() % uint32(norder+1)"},
	{"runtime/time.go", "t.rand = cheaprand()", "t.rand = orderRand()"},
	// The order of a map depends only on the seed. A stream would not do: caches make their maps only once a process.
	{"runtime/rand.go", "func rand() uint64 {", "@\n\tif bubble := getg().bubble; bubble != nil {\n\t\treturn bubble.seed | 1\n\t}"},
	{"runtime/alg.go", "hashkey[i] = uintptr(bootstrapRand())", "hashkey[i] = uintptr(scramble(uint64(i + 1)))"},
	{"runtime/alg.go", "key[i] = bootstrapRand()", "key[i] = scramble(uint64(i + 1))"},
	// If the order is drawn, each range over a map begins at another place.
	{"internal/runtime/maps/runtime.go", "func rand() uint64", "@\n\n//go:linkname rangeOffset\nfunc rangeOffset() uint64"},
	{"internal/runtime/maps/table.go", "it.entryOffset = rand()", "it.entryOffset = rangeOffset()"},
	{"internal/runtime/maps/table.go", "it.dirOffset = rand()", "it.dirOffset = it.entryOffset"},
	// No goroutine is preempted because real time has passed.
	{"runtime/proc.go", "func retake(now int64) uint32 {", "@\n\tif runsBubbles {\n\t\treturn 0\n\t}"},
	// A goroutine may hold a mutex during a call. Those that wait for it are blocked, and starve by the bubble's clock.
	{"runtime/runtime2.go", "return isIdleInSynctest[w]", "@ || w.isMutexWait()"},
	{"runtime/sema.go", "func internal_sync_nanotime() int64 {", "@\n\tif bubble := getg().bubble; bubble != nil {\n\t\treturn bubble.now\n\t}"},
	// No time passes while the bubble's main goroutine waits for a mutex. A ticker would make that wait endless.
	{"runtime/synctest.go", "bubble.now = next", "if bubble.main.waitreason.isMutexWait() {\n\t\t\tbreak\n\t\t}\n\t\t@"},
	// The goroutines of a bubble wait in one queue. Those of the runtime could push them out of the slot before it.
	{"runtime/proc.go", "func runqput(pp *p, gp *g, next bool) {", "@\n\tif gp.bubble != nil {\n\t\tnext, gp = false, drawPlace(pp, gp)\n\t}"},
	// Another goroutine may come first wherever one communicates, locks, or has started a goroutine.
	{"runtime/runtime2.go", "bubble  *synctestBubble", "@\n\tgoroutineControl"},
	{"runtime/proc.go", "gp.timer = nil\n\tgp.bubble = nil", "gp.timer = nil\n\tgp.goroutineControl = goroutineControl{}\n\tgp.bubble = nil"},
	{"runtime/proc.go", "runqput(pp, newg, true)\n\n\t\tif mainStarted {\n\t\t\twakep()\n\t\t}\n\t})", "@\n\tswitchPoint()"},
	{"runtime/chan.go", "func chansend(c *hchan, ep unsafe.Pointer, block bool, callerpc uintptr) bool {", "@\n\tbeforeChannel(c)"},
	{"runtime/chan.go", "func chanrecv(c *hchan, ep unsafe.Pointer, block bool) (selected, received bool) {", "@\n\tleaveEnded(false)\n\tbeforeChannel(c)"},
	{"runtime/chan.go", "func closechan(c *hchan) {", "@\n\tbeforeChannel(c)"},
	{"runtime/select.go", "nsends, nrecvs int, block bool) (int, bool) {", "@\n\tleaveEnded(false)\n\tswitchPoint()"},
	{"sync/mutex.go", "m.mu.Lock()", "beforeLock(m)\n\t@"},
	{"sync/mutex.go", "return m.mu.TryLock()", "beforeLock(m)\n\treturn afterTry(m.mu.TryLock())"},
	{"sync/mutex.go", "m.mu.Unlock()", "@\n\truntime_countLocks(-1)"},
	{"sync/rwmutex.go", "func (rw *RWMutex) RLock() {", "@\n\tbeforeLock(&rw.w)"},
	{"sync/rwmutex.go", "func (rw *RWMutex) TryRLock() bool {", "@\n\tbeforeLock(&rw.w)\n\treturn afterTry(rw.tryRLock())\n}\n\nfunc (rw *RWMutex) tryRLock() bool {"},
	{"sync/rwmutex.go", "func (rw *RWMutex) RUnlock() {", "@\n\truntime_countLocks(-1)"},
	// But not inside a Once: it may fill a cache, which only the first node of a process does.
	{"sync/once.go", "o.m.Lock()", "runtime_forbidSwitches(1)\n\tdefer runtime_forbidSwitches(-1)\n\t@"},
	// A loop that waits for timers ends with its run. So does one that selects or receives, see above.
	{"runtime/time.go", "func timeSleep(ns int64) {", "@\n\tleaveEnded(true)"},
	// A panic ends its node, and not the program.
	{"runtime/panic.go", "\tpreprintpanics(&p)", "\tleaveBubble(e)\n@"},
	// Real sockets and changes of real files are reported with the line of the service.
	{"runtime/proc.go", "systemstack(func() {\n\t\tnewg := newproc1(fn, gp, pc, false, waitReasonZero)", "creator := creatorOf(pc)\n\t@\n\t\tnewg.creator = creator"},
	{"net/dial.go", "import (", "@\n\t\"runtime\""},
	{"net/dial.go", "DialContext(ctx context.Context, network, address string) (Conn, error) {", "@\n\t" + realSocket},
	{"net/sock_posix.go", "import (", "@\n\t\"runtime\""},
	{"net/sock_posix.go", "s, err := sysSocket(family, sotype, proto)", realSocket + "\n\t@"},
	{"internal/poll/fd_poll_runtime.go", "import (", "@\n\t\"runtime\""},
	{"internal/poll/fd_poll_runtime.go", "prepare(mode int, isFile bool) error {", "@\n\tif !isFile { " + realSocket + " }"},
	{"os/file.go", "func OpenFile(name string, flag int, perm FileMode) (*File, error) {", "@\n\tif flag&(O_WRONLY|O_RDWR|O_CREATE) != 0 && name != DevNull { " + realFile + " }"},
	{"os/file.go", "func Rename(oldpath, newpath string) error {", "@\n\t" + realFile},
	{"os/file.go", "func Mkdir(name string, perm FileMode) error {", "@\n\t" + realFile},
	{"os/file_unix.go", "func Remove(name string) error {", "@\n\t" + realFile},
	{"os/file_unix.go", "func Truncate(name string, size int64) error {", "@\n\t" + realFile},
	{"os/file_posix.go", "func (f *File) write(b []byte) (n int, err error) {", "@\n\tif !f.stdoutOrErr && f.name != DevNull { " + realFile + " }"},
	{"os/file_posix.go", "func (f *File) pwrite(b []byte, off int64) (n int, err error) {", "@\n\t" + realFile},
	{"os/file_posix.go", "func (f *File) Truncate(size int64) error {", "@\n\t" + realFile},
}

const realSocket, realFile = "runtime.NoteRealIO(true)", "runtime.NoteRealIO(false)"

func main() {
	path, err := run(os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, "overlay:", err)
		os.Exit(1)
	}
	fmt.Println(path)
}

func run(arguments []string) (string, error) {
	if len(arguments) != 1 {
		return "", fmt.Errorf("give one folder for the changed files")
	}
	folder, err := filepath.Abs(arguments[0])
	if err != nil {
		return "", err
	}
	printed, err := exec.Command("go", "env", "GOVERSION", "GOROOT", "GOMODCACHE").Output()
	if err != nil {
		return "", fmt.Errorf("go env: %w", err)
	}
	values := strings.Split(string(printed), "\n")
	version, root, modules := values[0], values[1], values[2]
	if modules != "" && strings.HasPrefix(root, modules+string(filepath.Separator)) {
		return "", fmt.Errorf("Go allows no overlay in its module cache; make a symbolic link to %s, set GOROOT to the link, and put its bin first on the PATH", root)
	}
	return write(version, filepath.Join(root, "src"), folder)
}

// write puts the changed files of the library in source into folder, and returns the path of their list.
func write(version, source, folder string) (string, error) {
	if !slices.ContainsFunc(knownReleases, func(known string) bool { return strings.HasPrefix(version+".", known+".") }) {
		const wayOut = "install one from https://go.dev/dl, or select one as in GOTOOLCHAIN=go1.26.3"
		return "", fmt.Errorf("goroutines need %s, not %s; %s", strings.Join(knownReleases, " or "), version, wayOut)
	}
	texts := map[string]string{"runtime/bubbles.go": bubbles, "runtime/callers.go": callers, "sync/locks.go": locks}
	for _, change := range changes {
		if _, isRead := texts[change.file]; !isRead {
			data, err := os.ReadFile(filepath.Join(source, change.file))
			if err != nil {
				return "", err
			}
			texts[change.file] = string(data)
		}
		if count := strings.Count(texts[change.file], change.text); count != 1 {
			return "", fmt.Errorf("%s of %s has %q %d times, not once", change.file, version, change.text, count)
		}
		replacement := strings.ReplaceAll(change.replacement, "@", change.text)
		texts[change.file] = strings.Replace(texts[change.file], change.text, replacement, 1)
	}
	copies := map[string]string{}
	for file, text := range texts {
		path := filepath.Join(folder, strings.ReplaceAll(file, "/", "_")+".txt") // no build takes it for a package
		copies[filepath.Join(source, file)] = path
		// Go's build cache keeps the full path of a replaced file, but its key omits GOROOT. Without this line, a second
		// installation of Go would get the paths of the first, and originOf would take its library for the service.
		text += fmt.Sprintf("\n// Built for %q.\n", source)
		if err := writeAtOnce(path, []byte(text)); err != nil {
			return "", err
		}
	}
	list, _ := json.Marshal(map[string]any{"Replace": copies}) // strings have no error
	path := filepath.Join(folder, "overlay.json")
	return path, writeAtOnce(path, list)
}

// writeAtOnce writes a file that another build may be reading.
func writeAtOnce(path string, data []byte) error {
	temporary := fmt.Sprint(path, ".", os.Getpid())
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(temporary, data, 0o644); err != nil {
		return err
	}
	return os.Rename(temporary, path)
}
