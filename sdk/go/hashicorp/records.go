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

	// A state machine with its own storage starts from a checkpoint, and skips the entries that it already has. For
	// example, it shows the state after entry 4 while it is given entry 3. These fields say how far that can go.
	lastIndexOf map[string]uint64 // the highest index at which this server has had each state
	lastUnseen  uint64            // the highest index whose state was not seen: inside a batch, or at a crash in Apply
	skipsUntil  uint64            // the highest index that the checkpoint may have; 0 once the state has changed
	latestIndex uint64            // of this life

	known   map[string]bool
	lines   []byte      // each has a subject, a value and the call that gave it, with tabs between them
	encoded shared.JSON // the lines, or nil after a change
}

// start records the state with which a service starts. The index is that of its newest snapshot, or 0.
func (r *records) start(machine *Machine, index uint64) {
	if r.machine, r.skipsUntil = machine, 0; r.hasStates() {
		r.latestState = r.state()
		r.skipsUntil = max(r.lastIndexOf[r.latestState], r.lastUnseen)
		r.addKnownState(index, r.latestState, "Restore")
	}
}

// mayBeAhead reports whether the state machine may have entries that the library has not yet given it in this life.
func (r *records) mayBeAhead() bool { return r.hasStates() && r.latestIndex < r.skipsUntil }

func (r *records) hasStates() bool { return r.machine != nil && r.machine.State != nil }

// apply records the responses that the call gives to a batch, and the state after it.
func (r *records) apply(entries []*raft.Log, call func() []any) []any {
	last, unseen, skipsUntil := entries[len(entries)-1].Index, r.lastUnseen, r.skipsUntil
	r.lastUnseen = max(unseen, last) // this stays if a crash interrupts the call
	responses := call()
	if r.lastUnseen = unseen; len(entries) > 1 {
		r.lastUnseen = max(unseen, entries[len(entries)-2].Index)
	}
	if r.machine == nil {
		return responses
	}
	r.addState(last, "Apply")
	for i, response := range responses[:min(len(responses), len(entries))] {
		if entries[i].Type != raft.LogCommand || entries[i].Index <= skipsUntil {
			continue
		}
		if r.machine.Response != nil {
			response = r.machine.Response(response)
		}
		r.add("the response to entry", entries[i].Index, contents.Response(response), "Apply")
	}
	return responses
}

func (r *records) state() string {
	state, isWhole := contents.State(r.machine.State())
	if !isWhole {
		panic(shared.Unmodelled("a state with an unsafe.Pointer; return its contents from Machine.State"))
	}
	return state
}

func (r *records) addState(index uint64, call string) {
	if r.hasStates() {
		r.addKnownState(index, r.state(), call)
	}
}

// addKnownState records the state, unless the state machine may still be skipping entries.
func (r *records) addKnownState(index uint64, state, call string) {
	if state != r.latestState {
		r.skipsUntil = 0
	}
	if r.latestState, r.latestIndex = state, index; index > r.skipsUntil {
		r.add("the state after entry", index, state, call)
		r.lastIndexOf[state] = max(r.lastIndexOf[state], index)
	}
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
