// Command cgo has a node that creates a file in C. test_go_stores.py expects a refusal.
package main

// #include <fcntl.h>
// #include <unistd.h>
// static void create(char *path) { close(creat(path, 0600)); }
import "C"

import (
	"encoding/json"
	"os"
	"raftframe"
	"raftframe/goroutines"
)

type probe struct{ path string }

func (p probe) Handle(raftframe.Event) bool                        { C.create(C.CString(p.path)); return true }
func (p probe) Serve(string, string, json.RawMessage) (any, error) { return nil, nil }
func (p probe) Stop()                                              {}

func (p probe) Show(state *raftframe.State) {
	_, err := os.Stat(p.path)
	state.Set("exists", err == nil)
}

func main() {
	program := raftframe.Program{Nodes: []string{"a"}, Events: []raftframe.EventKind{{Name: "create"}, {Name: "restart"}}}
	goroutines.Main(program, func(node *goroutines.Node) goroutines.Service { return probe{node.Folder() + "/file"} })
}
