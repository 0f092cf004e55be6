package fsmtest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// table is a correct state machine, unless it has a trait. Its count shows only in responses.
type table struct {
	trait string
	mutex sync.Mutex
	Items map[string]string
	Count int
}

func (m *table) Apply(entry *raft.Log) any {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	verb, key, _ := strings.Cut(string(entry.Data), " ")
	switch m.Count++; {
	case verb == "delete" && m.trait == "map order":
		for key = range m.Items {
			break
		}
		fallthrough
	case verb == "delete":
		delete(m.Items, key)
	case m.trait == "clock":
		m.Items[key] = time.Now().Format(time.DateOnly)
	case m.trait == "appended at":
		m.Items[key] = entry.AppendedAt.String()
	case m.trait == "changes the entry":
		entry.Data[0] = 'S'
	case m.trait == "panic" && m.Items[key] != "":
		panic("twice")
	case m.trait != "idle":
		m.Items[key] = "set"
	}
	return m.Count
}

func (m *table) Snapshot() (raft.FSMSnapshot, error) {
	switch m.trait {
	case "alias":
		return &table{Items: m.Items, Count: m.Count}, nil
	case "omits a field":
		return &table{Items: maps.Clone(m.Items)}, nil
	case "holds the lock":
		m.mutex.Lock()
		return m, nil
	case "counts snapshots":
		m.Count++
	}
	return &table{trait: m.trait, Items: maps.Clone(m.Items), Count: m.Count}, nil
}

func (m *table) Persist(sink raft.SnapshotSink) error {
	if err := json.NewEncoder(sink).Encode(m); err != nil && m.trait != "ignores writes" {
		return err
	}
	return sink.Close()
}

func (m *table) Release() {
	if m.trait == "holds the lock" {
		m.mutex.Unlock()
	}
}

func (m *table) Restore(source io.ReadCloser) error {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	if m.trait != "merges" {
		m.Items = map[string]string{}
	}
	if buffer := make([]byte, 1000); m.trait == "reads once" {
		count, _ := source.Read(buffer)
		return json.Unmarshal(buffer[:count], m)
	}
	if err := json.NewDecoder(source).Decode(m); m.trait != "ignores reads" {
		return err
	}
	return nil
}

type batchingTable struct{ *table }

func (m batchingTable) ApplyBatch(entries []*raft.Log) (responses []any) {
	for _, entry := range entries {
		if entry.Type == raft.LogCommand {
			responses = append(responses, m.Apply(entry))
		} else if m.trait != "batches skip configurations" {
			responses = append(responses, nil)
		}
	}
	if m.trait == "batches count" {
		m.Count++
	}
	return responses
}

func reportOf(t *testing.T, trait string) string {
	return firstFailure(t, Machine[raft.FSM]{
		New: func() raft.FSM {
			machine := &table{trait: trait, Items: map[string]string{}}
			if trait == "leaves a goroutine" {
				go func() {
					for range time.Tick(time.Second) {
					}
				}()
			} else if strings.HasPrefix(trait, "batches") {
				return batchingTable{machine}
			}
			return machine
		},
		Command: func(random *rand.Rand) []byte {
			return fmt.Appendf(nil, "%s %c", []string{"set", "set", "delete"}[random.IntN(3)], 'a'+random.IntN(3))
		},
		State: func(fsm raft.FSM) any {
			if batching, ok := fsm.(batchingTable); ok {
				return batching.Items
			}
			return fsm.(*table).Items
		},
	})
}

func TestCorrectMachinesPass(t *testing.T) {
	for _, trait := range []string{"", "appended at", "holds the lock", "leaves a goroutine", "batches"} {
		if report := reportOf(t, trait); report != "" {
			t.Errorf("%s: %s", trait, report)
		}
	}
}

func TestEachBugIsNamedWithAShrunkLog(t *testing.T) {
	for _, bug := range []struct {
		trait, text string
		entries     int
	}{
		{"map order", "the order of a map", 3},
		{"clock", "it may read the clock", 1},
		{"changes the entry", "Apply changes the data of an entry", 1},
		{"panic", "panic: twice", 2},
		{"idle", "nothing was tested", 0},
		{"batches count", "where a batch ends", 2},
		{"batches skip configurations", "a wrong number of responses", 1},
		{"counts snapshots", "taking a snapshot changes", 1},
		{"omits a field", "does not restore the whole state", 2},
		{"reads once", "short reads", 0},
		{"alias", "a later Apply changes a snapshot", 2},
		{"merges", "does not discard the earlier state", 2},
		{"ignores writes", "Persist hides an error", 0},
		{"ignores reads", "Restore hides an error", 1},
	} {
		report := reportOf(t, bug.trait)

		slack := map[bool]int{true: 2}[bug.trait == "map order"] // its shrinking depends on luck
		if !strings.Contains(report, bug.text) || strings.Count(report, "\n  entry ") > bug.entries+slack {
			t.Errorf("%s: %s", bug.trait, report)
		}
	}
}

func TestAReportShowsBothValues(t *testing.T) {
	report := reportOf(t, "clock")

	if !strings.Contains(report, `": "2001-02-04"}`+"\n  want: {") || !strings.HasSuffix(report, `": "2000-01-01"}`) {
		t.Error(report)
	}
}

func TestRenderShowsContents(t *testing.T) {
	type ring struct {
		sync.Mutex
		next  *ring
		items map[int]any
		table sync.Map
	}
	value := &ring{items: map[int]any{2: errors.New("no"), 1: time.Unix(0, 0), 3: []byte("x"), 4: time.Second, 5: []int(nil)}}
	value.next = value
	value.table.Store("k", 1.5)

	want := `{next: cycle, items: {1: 1970-01-01T00:00:00Z, 2: error("no"), 3: "x", 4: 1000000000, 5: []}, table: {"k": 1.5}}`
	if got := render(value); got != want {
		t.Error(got)
	}
}
