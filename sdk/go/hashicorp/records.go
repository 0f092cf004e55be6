package hashicorp

import (
	"encoding/json"
	"fmt"
	"raftframe/hashicorp/internal/contents"
	"raftframe/internal/shared"

	"github.com/hashicorp/raft"
)

// Machine says what must be equal on all servers of a service. Values are compared as in package fsmtest: deeply, with
// unexported fields, and without locks, channels and functions. Responses must also have the same dynamic types.
type Machine struct {
	// State returns the replicated state. It is called after Apply and Restore, in their goroutine, and may take locks.
	State func() any
	// Response returns the part of a response of Apply that must be equal. The default is all of it.
	Response func(response any) any
}

// records has the states and responses of a server in all its lives, so that servers need not be at one index at the
// same time. The property replicas_match compares them.
type records struct {
	machine     *Machine // of this life; nil if nothing is compared
	latestState string   // of this life
	furthest    indexedState
	beforeCrash indexedState // the furthest of the earlier lives

	known   map[string]bool
	lines   []byte      // each has a subject, a value and the call that gave it, with tabs between them
	encoded shared.JSON // the lines, or nil after a change
}

type indexedState struct {
	index uint64
	state string
}

func (r *records) beginLife() { r.machine, r.beforeCrash = nil, r.furthest }

func (r *records) hasStates() bool { return r.machine != nil && r.machine.State != nil }

// applied records the responses to a batch, and the state after it.
func (r *records) applied(entries []*raft.Log, responses []any) {
	if r.machine == nil || !r.addState(entries[len(entries)-1].Index, "Apply") {
		return
	}
	for i, response := range responses[:min(len(responses), len(entries))] {
		if entries[i].Type != raft.LogCommand {
			continue
		}
		if r.machine.Response != nil {
			response = r.machine.Response(response)
		}
		r.add("the response to entry", entries[i].Index, contents.Response(response), "Apply")
	}
}

// restored records the state of a snapshot. The index is 0 if the server has started without one.
func (r *records) restored(index uint64) { r.addState(index, "Restore") }

// addState reports false for a state machine with its own storage, which skips the entries that it had before a crash.
func (r *records) addState(index uint64, call string) (isAtIndex bool) {
	if !r.hasStates() {
		return true
	}
	state, isWhole := contents.State(r.machine.State())
	if !isWhole {
		panic(shared.Unmodelled("a state with an unsafe.Pointer; return its contents from Machine.State"))
	}
	if r.latestState = state; index == 0 || index <= r.beforeCrash.index && state == r.beforeCrash.state {
		return false
	}
	if r.add("the state after entry", index, state, call); index > r.furthest.index {
		r.furthest = indexedState{index, state}
	}
	return true
}

func (r *records) add(subject string, index uint64, value, call string) {
	if record := fmt.Sprintf("%s %d\t%s", subject, index, value); !r.known[record] {
		r.known[record] = true
		r.lines, r.encoded = fmt.Appendf(r.lines, "%s\t%s\n", record, call), nil
	}
}

// ReplicaRecords implements shared.Replica.
func (s *replica) ReplicaRecords() shared.JSON {
	if s.records.machine == nil {
		return nil
	} else if s.records.encoded == nil {
		s.records.encoded = must(json.Marshal(string(s.records.lines)))
	}
	return s.records.encoded
}
