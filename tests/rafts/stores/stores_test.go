// Package stores has key-value stores on real files, for test_go_stores.py. The name of a subtest selects a store and its
// bug, as in TestStore/journal-no_sync.
package stores

import (
	"encoding/json"
	"flag"
	"raftframe"
	"raftframe/goroutines"
	"raftframe/raftframetest"
	"strings"
	"sync"
	"testing"

	"go.etcd.io/etcd/server/v3/storage/wal"
)

// store has the values that were read at the start, and the function that makes a change durable.
type store struct {
	values map[string]string
	save   func(key, value string) error
}

var stores = map[string]func(folder, bug string) store{
	"table": openTable, "journal": openJournal, "bolt": openBolt, "wal": openWAL, "short_wal": openWAL,
}

type server struct {
	store
	mutex sync.Mutex
}

// Operate stops the node after an error, since the disk may then differ from the values.
func (s *server) Operate(operation goroutines.Operation) (any, error) {
	s.mutex.Lock()
	if operation.Name == "put" {
		must(0, s.save(operation.Text(0), operation.Text(1)))
		s.values[operation.Text(0)] = operation.Text(1)
	}
	defer s.mutex.Unlock()
	return s.values[operation.Text(0)], nil
}

func (s *server) Handle(raftframe.Event) bool                        { return false }
func (s *server) Serve(string, string, json.RawMessage) (any, error) { return nil, nil }
func (s *server) Show(state *raftframe.State)                        { state.Set("values", s.values) }
func (s *server) Stop()                                              {}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// check has a subtest for any name that -test.run gives.
func check(t *testing.T, runs int, systemOf func(kind, bug string) raftframetest.System) {
	_, name, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	if name = strings.Trim(name, "^$"); name == "" {
		t.Skip("name a subtest")
	}
	kind, bug, _ := strings.Cut(name, "-")
	system := systemOf(kind, bug)
	t.Run(name, func(t *testing.T) { raftframetest.Check(t, system, raftframetest.Search{Runs: runs}) })
}

var workload = raftframetest.Workload{Name: "key-value", Operations: []string{"get", "put"}}

func TestStore(t *testing.T) {
	check(t, 1000, func(kind, bug string) raftframetest.System {
		if kind == "short_wal" { // so that a run has several segments
			wal.SegmentSizeBytes, padding = 96, 0
		}
		program := raftframe.Program{Nodes: []string{"db"}, Events: []raftframe.EventKind{{Name: "restart"}}}
		return raftframetest.System{Workload: &workload, Main: func() {
			goroutines.Main(program, func(node *goroutines.Node) goroutines.Service {
				return &server{store: stores[kind](node.Folder(), bug)}
			})
		}}
	})
}
