// Command files runs scripts of file operations in the folder of a node, such as "create a; write a x; sync a".
// test_go_files.py gives them as the commands of a client. A restart runs the script in the file on_start, which has
// commas for blanks. Each argument of the program is a script for every start.
package main

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"raftframe"
	"raftframe/goroutines"
	"strconv"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

type probe struct {
	*goroutines.Node
	files   map[string]*os.File
	mapping []byte
	results []string
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func failure[T any](_ T, err error) error { return err }

func (p *probe) path(name string) string { return filepath.Join(p.Folder(), name) }

func (p *probe) open(name string, flags int) (err error) {
	p.files[name], err = os.OpenFile(p.path(name), flags, 0o600)
	return err
}

func (p *probe) file(name string) *os.File {
	if p.files[name] == nil && p.open(name, os.O_RDWR|os.O_APPEND) != nil {
		must(0, p.open(name, os.O_RDONLY)) // a folder
	}
	return p.files[name]
}

func (p *probe) descriptor(name string) int { return int(p.file(name).Fd()) }

// do takes one operation. The argument is a text, a number or a second name.
func (p *probe) do(verb, name, argument string) (err error) {
	number, _ := strconv.ParseInt(argument, 10, 64)
	switch verb {
	case "create":
		return p.open(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	case "create_synchronous":
		return p.open(name, os.O_RDWR|os.O_CREATE|os.O_SYNC)
	case "write":
		return failure(p.file(name).WriteString(argument))
	case "write_page":
		return failure(p.file(name).WriteString(strings.Repeat(argument, 4096)))
	case "overwrite":
		return failure(must(os.OpenFile(p.path(name), os.O_WRONLY, 0)).WriteAt([]byte(argument), 0))
	case "append_synchronously":
		return failure(must(os.OpenFile(p.path(name), os.O_WRONLY|os.O_APPEND|os.O_SYNC, 0)).WriteString(argument))
	case "overwrite_synchronously":
		return failure(must(os.OpenFile(p.path(name), os.O_WRONLY|syscall.O_DSYNC, 0)).WriteString(argument))
	case "write_with_sync_flag":
		return failure(unix.Pwritev2(p.descriptor(name), [][]byte{[]byte(argument)}, -1, unix.RWF_DSYNC))
	case "write_from_stack":
		data := [2]byte{argument[0], argument[1]}
		return failure(syscall.Write(p.descriptor(name), data[:]))
	case "write_vector":
		vector := syscall.Iovec{Base: unsafe.StringData(argument), Len: uint64(len(argument))}
		syscall.Syscall(syscall.SYS_WRITEV, must(os.OpenFile(p.path(name), os.O_WRONLY, 0)).Fd(), uintptr(unsafe.Pointer(&vector)), 1)
	case "write_in_root":
		return must(os.OpenRoot(p.Folder())).WriteFile(name, []byte(argument), 0o400)
	case "write_or_exit":
		if _, err := p.file(name).WriteString(argument); err != nil {
			log.Fatal(err)
		}
	case "write_simulated":
		p.WriteFile(name, []byte(argument))
	case "append_simulated":
		p.AppendFile(name, []byte(argument))
	case "sync_simulated":
		return p.TrySync(name)
	case "open":
		return p.open(name, os.O_RDWR|os.O_CREATE|os.O_APPEND)
	case "read":
		return failure(p.file(name).ReadAt([]byte{0}, 0))
	case "read_or_panic":
		must(os.ReadFile(p.path(name)))
	case "list":
		p.results = append(p.results, strings.Join(must(must(os.Open(p.path(name))).Readdirnames(0)), " "))
	case "write_counted":
		count, err := p.file(name).WriteString(argument)
		p.results = append(p.results, strconv.Itoa(count))
		return err
	case "write_in_goroutine":
		done := make(chan error)
		go func() { done <- p.do("write_or_exit", name, argument) }()
		return <-done
	case "write_and_defer":
		defer p.do("write", name, "!")
		return p.do("write", name, argument)
	case "send":
		p.Send("a", "hello", nil)
	case "copy":
		return failure(io.Copy(must(os.OpenFile(p.path(argument), os.O_WRONLY, 0)), must(os.Open(p.path(name)))))
	case "truncate":
		return os.Truncate(p.path(name), number)
	case "allocate":
		return syscall.Fallocate(p.descriptor(name), 0, 0, number)
	case "sync":
		return p.file(name).Sync()
	case "sync_data":
		return syscall.Fdatasync(p.descriptor(name))
	case "sync_all":
		syscall.Sync()
	case "sync_all_by_unix":
		unix.Sync()
	case "append_simulated_page":
		p.AppendFile(name, []byte(strings.Repeat(argument, 4096)))
	case "rename":
		p.files[argument], p.files[name] = p.files[name], nil
		return os.Rename(p.path(name), p.path(argument))
	case "link":
		return os.Link(p.path(name), p.path(argument))
	case "remove":
		return os.RemoveAll(p.path(name))
	case "mkdir":
		return os.Mkdir(p.path(name), 0o700)
	case "lock":
		return syscall.Flock(int(must(os.Open(p.path(name))).Fd()), syscall.LOCK_EX)
	case "lock_own":
		return syscall.Flock(p.descriptor(name), syscall.LOCK_EX)
	case "close":
		return p.file(name).Close()
	case "map":
		p.mapping, err = syscall.Mmap(p.descriptor(name), 0, 4096, syscall.PROT_READ, syscall.MAP_SHARED)
	case "write_mapped":
		copy(must(syscall.Mmap(p.descriptor(name), 0, 4096, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)), argument)
	case "write_raw":
		path, here := must(syscall.BytePtrFromString(p.path(name))), -100 // AT_FDCWD
		flags := syscall.O_WRONLY | syscall.O_APPEND | syscall.O_CREAT
		file, _, _ := syscall.RawSyscall6(syscall.SYS_OPENAT, uintptr(here), uintptr(unsafe.Pointer(path)), uintptr(flags), 0o600, 0, 0)
		syscall.RawSyscall(syscall.SYS_WRITE, file, uintptr(unsafe.Pointer(unsafe.StringData(argument))), uintptr(len(argument)))
		syscall.RawSyscall(syscall.SYS_CLOSE, file, 0, 0)
	default:
		panic("no such operation: " + verb)
	}
	return err
}

func (p *probe) run(script string) {
	for line := range strings.SplitSeq(script, ";") {
		words := append(strings.Fields(line), "", "")
		if err := p.do(words[0], words[1], words[2]); errors.Is(err, syscall.EIO) {
			p.results = append(p.results, "failed "+words[0])
		} else {
			p.results = append(p.results, must(words[0], err))
		}
	}
}

func (p *probe) Handle(event raftframe.Event) bool {
	if event.Client == "handle" {
		p.run(event.Text)
	} else {
		go p.run(event.Text)
	}
	return true
}

func (p *probe) Show(state *raftframe.State) {
	files := map[string]string{}
	must(0, fs.WalkDir(os.DirFS(p.Folder()), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files[name] = string(must(os.ReadFile(p.path(name))))
		}
		return err
	}))
	state.Set("files", files)
	state.Set("results", p.results)
	state.Set("simulated", string(p.ReadFile("simulated")))
}

func (p *probe) Serve(string, string, json.RawMessage) (any, error) { return nil, nil }

// Stop reads the mapping, as a database does when it is closed. A crash may have cut its file.
func (p *probe) Stop() {
	if p.mapping != nil {
		p.results = append(p.results, string(p.mapping[:1]))
	}
}

func main() {
	program := raftframe.Program{Nodes: []string{"a"}, Events: []raftframe.EventKind{{Name: "restart"}}, Commands: true}
	goroutines.Main(program, func(node *goroutines.Node) goroutines.Service {
		p := &probe{Node: node, files: map[string]*os.File{}, results: []string{}}
		if script, err := os.ReadFile(p.path("on_start")); err == nil {
			p.run(strings.ReplaceAll(string(script), ",", " "))
		}
		for _, script := range os.Args[1:] {
			p.run(script)
		}
		return p
	})
}
