package fsmtest_test

import (
	"encoding/json"
	"io"
	"maps"
	"math/rand/v2"
	"raftframe/hashicorp/fsmtest"
	"testing"

	"github.com/hashicorp/raft"
)

// tally counts how often each command was applied.
type tally struct{ counts map[string]int }

func (m *tally) Apply(entry *raft.Log) any {
	m.counts[string(entry.Data)]++
	return m.counts[string(entry.Data)]
}

func (m *tally) Snapshot() (raft.FSMSnapshot, error) { return &tally{maps.Clone(m.counts)}, nil }

func (m *tally) Restore(source io.ReadCloser) error {
	var counts map[string]int // a failed Restore must leave m as it is
	if err := json.NewDecoder(source).Decode(&counts); err != nil {
		return err
	}
	m.counts = counts
	return nil
}

func (m *tally) Persist(sink raft.SnapshotSink) error {
	if err := json.NewEncoder(sink).Encode(m.counts); err != nil {
		return err // the library cancels the sink
	}
	return sink.Close()
}

func (m *tally) Release() {}

func ExampleCheck() {
	var t *testing.T // the argument of your test

	fsmtest.Check(t, fsmtest.Machine[*tally]{
		New:     func() *tally { return &tally{map[string]int{}} },
		Command: func(random *rand.Rand) []byte { return []byte{"abc"[random.IntN(3)]} },
		State:   func(m *tally) any { return m.counts },
	})
}

// Response leaves out the parts of a response that may differ between servers.
func ExampleMachine_response() {
	type reply struct {
		Count  int
		Server string
	}
	_ = fsmtest.Machine[*tally]{
		// New, Command and State, and:
		Response: func(response any) any { return response.(reply).Count },
	}
}
