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
	"strings"
)

// release is the only release of Go that the changes fit, because they depend on the inside of the runtime. Before you
// raise it, also look for new randomness and new global state in the library.
const release = "go1.27"

//go:embed bubbles.go.txt
var bubbles string

//go:embed callers.go.txt
var callers string

//go:embed locks.go.txt
var locks string

//go:embed library.go.txt
var library string

//go:embed files.go.txt
var files string

//go:embed syscalls.go.txt
var syscalls string

// change replaces a text that its file has once. In the replacement, @ stands for that text.
type change struct{ file, text, replacement string }

var changes = []change{
	// A bubble has random numbers of its own: for math/rand, for select, and for timers that are due together.
	{"runtime/synctest.go", "type synctestBubble struct {", "@\n\tbubbleControl\n\tlibraryControl"},
	{"math/rand/rand.go", "//go:linkname runtime_rand runtime.rand", "//go:linkname runtime_rand runtime.userRand"},
	{"math/rand/v2/rand.go", "//go:linkname runtime_rand runtime.rand", "//go:linkname runtime_rand runtime.userRand"},
	{"runtime/select.go", "cheaprandn(uint32(norder + 1))", "orderRand() % uint32(norder+1)"},
	{"runtime/time.go", "t.rand = cheaprand()", "t.rand = orderRand()"},
	// Also for crypto/rand, for hash seeds, and for the names of temporary files, which go to the node's own folder.
	{"crypto/internal/fips140/drbg/rand.go", "import (", "@\n\t\"runtime\""},
	{"crypto/internal/fips140/drbg/rand.go", "func Read(b []byte) {", "@\n\t" + seededBytes},
	{"crypto/internal/sysrand/rand.go", "import (", "@\n\t\"runtime\""},
	{"crypto/internal/sysrand/rand.go", "func Read(b []byte) {", "@\n\t" + seededBytes},
	{"runtime/rand.go", "func legacy_fastrand() uint32 {\n\treturn uint32(rand())", "func legacy_fastrand() uint32 {\n\treturn uint32(hashRand())"},
	{"runtime/rand.go", "return randn(n)", "return uint32(uint64(uint32(hashRand())) * uint64(n) >> 32)"},
	{"runtime/rand.go", "func legacy_fastrand64() uint64 {\n\treturn rand()", "func legacy_fastrand64() uint64 {\n\treturn hashRand()"},
	{"os/tempfile.go", "import (", "@\n\t\"runtime\""},
	{"os/tempfile.go", "func nextRandom() string {", "func nextRandom(try int) string {"},
	{"os/tempfile.go", "uint32(runtime_rand())", "runtime.NameRandom(try)"},
	{"os/tempfile.go", "nextRandom() + suffix\n\t\tf, err", "nextRandom(try) + suffix\n\t\tf, err"},
	{"os/tempfile.go", "nextRandom() + suffix", "nextRandom(try) + suffix"},
	{"os/tempfile.go", "func CreateTemp(dir, pattern string) (*File, error) {", "@\n\tdir = ownIfDefault(dir)"},
	{"os/tempfile.go", "func MkdirTemp(dir, pattern string) (string, error) {", "@\n\tdir = ownIfDefault(dir)"},
	// The order of a map depends only on the seed. A stream would not do: caches make their maps only once a process.
	{"runtime/rand.go", "func rand() uint64 {", "@\n\tif bubble := getg().bubble; bubble != nil {\n\t\treturn bubble.seed | 1\n\t} else if !hasInitialized {\n\t\treturn 1\n\t}\n\treturn realRand()\n}\n\n//go:nosplit\nfunc realRand() uint64 {"},
	// A map that is made outside of a bubble has the same order in each process. Each NaN needs a hash of its own.
	{"runtime/rand.go", "func maps_rand() uint64 {", "@\n\tif getg().bubble == nil {\n\t\treturn 1\n\t}"},
	{"runtime/proc.go", "fn := main_main", "hasInitialized = true\n\t@"},
	{"runtime/alg.go", "func f32hash(p unsafe.Pointer, h uintptr) uintptr {", "@\n\trand := hashRand"},
	{"runtime/alg.go", "func f64hash(p unsafe.Pointer, h uintptr) uintptr {", "@\n\trand := hashRand"},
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
	// A node has its own pools, runs no finalizers, and gets no signals. It cannot start threads or the collector.
	{"sync/pool.go", "func (p *Pool) Put(x any) {", "@\n\tif p != nil && x != nil && runtime.IsInNode() {\n\t\truntime.PutInNode(unsafe.Pointer(p), x)\n\t\treturn\n\t}"},
	{"sync/pool.go", "func (p *Pool) Get() any {", "@\n\tif runtime.IsInNode() {\n\t\tif x := runtime.GetInNode(unsafe.Pointer(p)); p.New == nil || x != nil {\n\t\t\treturn x\n\t\t}\n\t\treturn p.New()\n\t}"},
	{"runtime/mfinal.go", "func SetFinalizer(obj any, finalizer any) {", "@\n\tif finalizer != nil && skipsFinalizer() {\n\t\treturn\n\t}"},
	{"runtime/mcleanup.go", "cleanup func(S), arg S) Cleanup {", "@\n\tif skipsFinalizer() {\n\t\treturn Cleanup{}\n\t}"},
	{"os/signal/signal.go", "import (", "@\n\t\"runtime\""},
	{"os/signal/signal.go", "func Notify(c chan<- os.Signal, sig ...os.Signal) {", "@\n\tif c != nil && runtime.IsInNode() {\n\t\treturn\n\t}"},
	{"os/signal/signal.go", "func cancel(sigs []os.Signal, action func(int)) {", "@\n\tif runtime.IsInNode() {\n\t\treturn\n\t}"},
	{"runtime/debug.go", "func GOMAXPROCS(n int) int {", "@\n\tif IsInNode() {\n\t\treturn 1\n\t}"},
	{"runtime/mgcpacer.go", "func setGCPercent(in int32) (out int32) {", "@\n\tif IsInNode() {\n\t\treturn -1\n\t}"},
	{"runtime/mgcpacer.go", "func setMemoryLimit(in int64) (out int64) {", "@\n\tif IsInNode() {\n\t\tin = -1\n\t}"},
	// The use of anything outside of the node is reported with the line of the service.
	{"runtime/proc.go", "systemstack(func() {\n\t\tnewg := newproc1(fn, gp, pc, false, waitReasonZero)", "creator := creatorOf(pc)\n\t@\n\t\tnewg.creator = creator"},
	{"net/dial.go", "import (", "@\n\t\"runtime\""},
	{"net/dial.go", "DialContext(ctx context.Context, network, address string) (Conn, error) {", "@\n\t" + realSocket},
	{"net/sock_posix.go", "import (", "@\n\t\"runtime\""},
	{"net/sock_posix.go", "s, err := sysSocket(family, sotype, proto)", realSocket + "\n\t@"},
	{"internal/poll/fd_poll_runtime.go", "import (", "@\n\t\"runtime\""},
	{"internal/poll/fd_poll_runtime.go", "prepare(mode int, isFile bool) error {", "@\n\tif !isFile { " + realSocket + " }"},
	{"internal/poll/fd_poll_runtime.go", "res := runtime_pollWait(", "runtime.NoteRealUse(\"pipe\", \"\")\n\t@"},
	{"os/file.go", "func OpenFile(name string, flag int, perm FileMode) (*File, error) {", "@\n\tif flag&(O_WRONLY|O_RDWR|O_CREATE) != 0 && name != DevNull { noteChange(name) }"},
	{"os/file.go", "func Rename(oldpath, newpath string) error {", "@\n\tnoteChange(oldpath, newpath)"},
	{"os/file.go", "func Mkdir(name string, perm FileMode) error {", "@\n\tnoteChange(name)"},
	{"os/file_unix.go", "func Remove(name string) error {", "@\n\tnoteChange(name)"},
	{"os/file_unix.go", "func Truncate(name string, size int64) error {", "@\n\tnoteChange(name)"},
	{"os/file_unix.go", "func Link(oldname, newname string) error {", "@\n\tnoteChange(newname)"},
	{"os/file_unix.go", "func Symlink(oldname, newname string) error {", "@\n\tnoteChange(newname)"},
	{"os/file_posix.go", "func (f *File) write(b []byte) (n int, err error) {", "@\n\tif !f.stdoutOrErr && f.name != DevNull && f.name != \"|1\" { noteChange(f.name) }"},
	{"os/file_posix.go", "func (f *File) pwrite(b []byte, off int64) (n int, err error) {", "@\n\tnoteChange(f.name)"},
	{"os/file_posix.go", "func (f *File) Truncate(size int64) error {", "@\n\tif f != nil { noteChange(f.name) }"},
	{"os/file_unix.go", "pollable := kind == kindOpenFile", "runtime.NoteOpen(f)\n\t@"},
	{"os/exec.go", "func StartProcess(name string, argv []string, attr *ProcAttr) (*Process, error) {", "@\n\tnoteUse(\"process\")"},
	{"os/exec.go", "func Getpid() int {", "@ if runtime.IsInNode() { return runtime.ProcessID() };"},
	{"os/exec.go", "func (p *Process) Signal(sig Signal) error {", "@\n\tif isOwnProcess(p, sig) { return nil }"},
	{"os/env.go", "func Setenv(key, value string) error {", "@\n\tnoteUse(\"environment\")"},
	{"os/env.go", "func Unsetenv(key string) error {", "@\n\tnoteUse(\"environment\")"},
	{"os/env.go", "func Clearenv() {", "@\n\tnoteUse(\"environment\")"},
	{"os/file.go", "func Chdir(dir string) error {", "@\n\tnoteUse(\"environment\")"},
	{"math/rand/rand.go", "import (", "@\n\t\"runtime\""},
	{"math/rand/rand.go", "func (r *lockedSource) Int63() (n int64) {", "@\n\t" + sharedStream},
	{"math/rand/rand.go", "func (r *lockedSource) Uint64() (n uint64) {", "@\n\t" + sharedStream},
	// With file faults, a node handles its system calls. A write may then wait for the disk while it has locked its file.
	{"syscall/syscall_linux.go", "func Syscall(trap, a1, a2, a3 uintptr) (r1, r2 uintptr, err Errno) {", "@\n\tif runtime.WatchesSystemCalls() { return watch(trap, a1, a2, a3, 0, 0, 0) }"},
	{"syscall/syscall_linux.go", "func Syscall6(trap, a1, a2, a3, a4, a5, a6 uintptr) (r1, r2 uintptr, err Errno) {", "@\n\tif runtime.WatchesSystemCalls() { return watch(trap, a1, a2, a3, a4, a5, a6) }"},
	{"runtime/proc.go", "func entersyscall() {", "@\n\tif WatchesSystemCalls() { watchDirectCall(sys.GetCallerPC()) }"},
	{"runtime/sema.go", "func poll_runtime_Semacquire(addr *uint32) {", "@\n\tif WatchesSystemCalls() {\n\t\tsemacquire1(addr, false, semaBlockProfile, 0, waitReasonSyncMutexLock)\n\t\treturn\n\t}"},
	// A crash takes the mappings away from the goroutines that it freezes. They must not end the program after their run.
	{"runtime/signal_unix.go", "func sigpanic() {", "@\n\tif WatchesSystemCalls() {\n\t\tgetg().paniconfault = true\n\t}"},
	// A service may exit after a failed write, as log.Fatal does.
	{"os/proc.go", "func Exit(code int) {", "@\n\tnoteUse(\"exit\")"},
	// Hash seeds follow the seed of the run, and the keys of the hash function are fixed. Threads keep real randomness.
	{"hash/maphash/maphash.go", "//go:linkname runtime_rand runtime.rand", "//go:linkname runtime_rand runtime.hashRand"},
	{"runtime/rand.go", "mp.cheaprand = uint32(rand())", "mp.cheaprand = uint32(realRand())"},
	{"runtime/rand.go", "mp.cheaprand64 = rand()", "mp.cheaprand64 = realRand()"},
	{"runtime/bubbles.go", "func scramble(", "//go:linkname scramble internal/runtime/maps.scramble\n@"},
	{"internal/runtime/maps/runtime_alg.go", "func AlgInit() {", "//go:linkname scramble\nfunc scramble(x uint64) uint64\n\n@"},
	{"internal/runtime/maps/runtime_alg.go", "hashkey[i] = uintptr(bootstrapRand())", "hashkey[i] = uintptr(scramble(uint64(i + 1)))"},
	{"internal/runtime/maps/runtime_alg.go", "key[i] = bootstrapRand()", "key[i] = scramble(uint64(i + 1))"},
	// uuid.NewV7 counts on from its last timestamp, which must not be that of another node or run.
	{"uuid/uuid.go", "import (", "@\n\t\"runtime\""},
	{"uuid/uuid.go", "v7mu.Lock()", "@\n\truntime.SwapUUIDClock(&v7lastSecs, &v7lastTimestamp)"},
	{"uuid/uuid.go", "v7mu.Unlock()", "runtime.SwapUUIDClock(&v7lastSecs, &v7lastTimestamp)\n\t@"},
	// encoding/json/v2 draws the wording of its errors once in a process, so the first node to fail would decide it.
	{"encoding/json/v2/errors.go", `{"cannot": {}, "unable to": {}}`, `{"cannot": {}}`},
}

const (
	realSocket   = `runtime.NoteRealUse("socket", "")`
	sharedStream = `runtime.NoteRealUse("seed", "")`
	seededBytes  = "if runtime.FillRandom(b) { return }"
)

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
	if !strings.HasPrefix(version+".", release+".") {
		const wayOut = "install it from https://go.dev/dl, or select it as in GOTOOLCHAIN=go1.27.5"
		return "", fmt.Errorf("goroutines need %s, not %s; %s", release, version, wayOut)
	}
	texts := map[string]string{
		"runtime/bubbles.go": bubbles, "runtime/callers.go": callers, "runtime/library.go": library,
		"sync/locks.go": locks, "os/files.go": files, "syscall/watch_linux.go": syscalls,
	}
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
