package fsmtest

import (
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// leakingTable keeps its gate locked after the first Restore that fails.
type leakingTable struct {
	*table
	gate      *sync.Mutex
	hasLeaked *atomic.Bool
}

func (m leakingTable) Restore(source io.ReadCloser) error {
	m.gate.Lock()
	err := m.table.Restore(source)
	if err == nil || !m.hasLeaked.CompareAndSwap(false, true) {
		m.gate.Unlock()
	}
	return err
}

func TestALeakedLockIsReported(t *testing.T) {
	var gate sync.Mutex
	var hasLeaked atomic.Bool
	var once sync.Once
	messages := make(chan string, 1)
	defer func(limit time.Duration, report func(string)) { stallLimit, onStall = limit, report }(stallLimit, onStall)
	stallLimit, onStall = 20*time.Millisecond, func(message string) {
		if hasLeaked.Load() && strings.Contains(message, "I/O error") { // a busy machine stalls too
			once.Do(func() { messages <- message; gate.Unlock() })
		}
	}

	report := firstFailure(t, Machine[leakingTable]{
		New:     func() leakingTable { return leakingTable{&table{Items: map[string]string{}}, &gate, &hasLeaked} },
		Command: func(*rand.Rand) []byte { return []byte("set a") },
		State:   func(m leakingTable) any { return m.Items },
		Logs:    3,
	}, allInBubbles)

	// Under the overlay of package goroutines, synctest sees the wait itself.
	if len(messages) != 1 && !strings.Contains(report, "waits forever") {
		t.Error("the stall was not reported: ", report)
	}
}

// cancellingTable cancels each sink, and returns no error.
type cancellingTable struct{ *table }

func (m cancellingTable) Snapshot() (raft.FSMSnapshot, error)  { return m, nil }
func (m cancellingTable) Persist(sink raft.SnapshotSink) error { return sink.Cancel() }

func TestACancelledSinkHasItsOwnHeadline(t *testing.T) {
	report := firstFailure(t, Machine[cancellingTable]{
		New:     func() cancellingTable { return cancellingTable{&table{Items: map[string]string{}}} },
		Command: func(*rand.Rand) []byte { return []byte("set a") },
		State:   func(m cancellingTable) any { return m.Items },
		Logs:    3,
	}, allInBubbles)

	if !strings.HasPrefix(report, "Persist stores no snapshot\n") {
		t.Error(report)
	}
}
