package recovering

import (
	"encoding/json"
	"errors"
	"raftframe"
	"raftframe/goroutines"
	"raftframe/raftframetest"
	"testing"
)

type service struct{ store Store }

func system(open func(dir, bug string) Store, bug string) raftframetest.System {
	program := raftframe.Program{Nodes: []string{"a"}, Events: []raftframe.EventKind{{Name: "restart"}}}
	start := func(node *goroutines.Node) goroutines.Service { return &service{open(node.Folder(), bug)} }
	return raftframetest.System{
		Main:     func() { goroutines.Main(program, start) },
		Workload: &raftframetest.Workload{Name: "key-value", Operations: []string{"get", "put"}},
	}
}

func check(t *testing.T, open func(dir, bug string) Store, bug string) {
	raftframetest.Check(t, system(open, bug), raftframetest.Search{Runs: 1000})
}

func (s *service) Operate(op goroutines.Operation) (result any, err error) {
	if op.Name == "get" {
		var value string
		var ok bool
		if value, ok, err = s.store.Get(op.Text(0)); ok {
			result = value
		}
	} else {
		err = s.store.Put(op.Text(0), op.Text(1))
	}
	if errors.Is(err, ErrNoEffect) {
		err = goroutines.ErrRefused
	}
	return result, err
}
func (s *service) Serve(string, string, json.RawMessage) (any, error) { return nil, nil }
func (s *service) Handle(raftframe.Event) bool                        { return false }
func (s *service) Show(state *raftframe.State)                        { state.Set("items", s.store.Items()) }
func (s *service) Stop()                                              {}

func TestWAL(t *testing.T)             { check(t, OpenWAL, "") }
func TestWALNoRepair(t *testing.T)     { check(t, OpenWAL, "no_repair") }
func TestWALIgnoredSync(t *testing.T)  { check(t, OpenWAL, "ignored_sync_error") }
func TestSnap(t *testing.T)            { check(t, OpenSnap, "") }
func TestSnapNoDirSync(t *testing.T)   { check(t, OpenSnap, "no_dir_sync") }
func TestSnapRenameFirst(t *testing.T) { check(t, OpenSnap, "rename_before_sync") }
func TestSeg(t *testing.T)             { check(t, OpenSeg, "") }
func TestSegEarlyDelete(t *testing.T)  { check(t, OpenSeg, "early_delete") }
func TestSegUnsynced(t *testing.T)     { check(t, OpenSeg, "compaction_unsynced") }
