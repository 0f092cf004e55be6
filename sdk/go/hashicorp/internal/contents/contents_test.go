package contents

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"
)

func TestStateShowsContents(t *testing.T) {
	type ring struct {
		sync.Mutex
		next  *ring
		items map[int]any
		table sync.Map
	}
	value := &ring{items: map[int]any{2: errors.New("no"), 1: time.Unix(0, 0), 3: []byte("x"), 4: time.Second, 5: []int(nil)}}
	value.next = value
	value.table.Store("k", 1.5)

	want := `raftframe/hashicorp/internal/contents.ring({next: cycle, items: {1: 1970-01-01T00:00:00Z, 2: error("no"), 3: "x", 4: 1000000000, 5: []}, table: {"k": 1.5}})`
	if got, isWhole := State(value); got != want || !isWhole {
		t.Error(got, isWhole)
	}
}

func TestStateFollowsAtomicPointersAndEndsAtASliceInItself(t *testing.T) {
	var value struct {
		set, unset atomic.Pointer[string]
		boxed      atomic.Value
		state      []any
	}
	text := "x"
	value.set.Store(&text)
	value.boxed.Store(2)
	value.state = []any{nil}
	value.state[0] = value.state

	if got, isWhole := State(&value); got != `{set: "x", unset: nil, boxed: 2, state: [cycle]}` || !isWhole {
		t.Error(got, isWhole)
	}
}

func TestAnUnsafePointerIsReported(t *testing.T) {
	if _, isWhole := State([]any{unsafe.Pointer(new(int))}); isWhole {
		t.Error("the value counts as whole")
	}
}
