package fsmtest

import (
	"bytes"
	"fmt"
	"io"
	"raftframe/internal/shared"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// checker makes instances.
type checker struct {
	t        *testing.T
	newFSM   func() raft.FSM
	stateOf  func(raft.FSM) any
	patience time.Duration // see inOrder
	bubbles  uint64
	waits    chan time.Duration
	timeouts chan (<-chan struct{})
}

const longestPatience = 100 * time.Millisecond

func newChecker(t *testing.T, newFSM func() raft.FSM, stateOf func(raft.FSM) any) *checker {
	c := &checker{t, newFSM, stateOf, longestPatience, 0, make(chan time.Duration), make(chan (<-chan struct{}))}
	go func() { // only a goroutine outside of the bubbles has the real clock
		for wait := range c.waits {
			timeout := make(chan struct{})
			time.AfterFunc(wait, func() { close(timeout) })
			c.timeouts <- timeout
		}
	}()
	return c
}

// history has the state before the first entry and after each one, and the response to each.
type history struct{ states, responses []string }

func (c *checker) replay(one trial) (replay history, found *failure) {
	found = catch(func() {
		c.with(0, func(in *instance) {
			replay.states = []string{in.state()}
			for i := range one.log {
				replay.responses = append(replay.responses, in.apply(one.log[i:i+1])...)
				replay.states = append(replay.states, in.state())
			}
		})
	})
	return replay, found
}

// with calls use with a new instance, whose clock is ahead by the offset.
func (c *checker) with(offset time.Duration, use func(*instance)) {
	found := &failure{what: "the state machine waits for ever"}
	defer func() {
		// synctest panics if goroutines stay blocked. Those that an instance leaves behind break no rule.
		if problem := recover(); problem != nil && !strings.HasPrefix(fmt.Sprint(problem), "deadlock:") {
			panic(problem)
		} else if found != nil {
			panic(found)
		}
	}()
	synctest.Test(c.t, func(*testing.T) {
		// Under the overlay of package goroutines, all bubbles would have the same order of maps.
		if overlay, ok := any(new(runtime.Frames)).(interface{ SeedBubble(uint64) }); ok {
			c.bubbles++
			overlay.SeedBubble(c.bubbles << 2)
		}
		time.Sleep(offset)
		found = catch(func() {
			in := &instance{fsm: c.newFSM(), stateOf: c.stateOf}
			use(in)
			if closer, ok := in.fsm.(io.Closer); ok { // after a panic, it might wait for a lock
				_ = closer.Close()
			}
		})
	})
}

// inOrder calls first and then second, unless first waits for second: a snapshot may hold a lock until its Release.
// synctest cannot see a wait for a mutex, so real time decides. The library allows either order.
func (c *checker) inOrder(first, second func()) {
	done := make(chan *failure, 1)
	go func() { done <- catch(first) }()
	c.waits <- c.patience
	var found *failure
	select {
	case found = <-done:
		c.patience = min(c.patience+time.Millisecond, longestPatience)
	case <-<-c.timeouts:
		c.patience = max(c.patience/2, time.Millisecond)
		second()
		found, second = <-done, func() {}
	}
	if found != nil {
		panic(found)
	}
	second()
}

// instance calls a state machine as the library does.
type instance struct {
	fsm     raft.FSM
	stateOf func(raft.FSM) any
	delay   time.Duration // before each entry of follow
}

func (in *instance) state() string { return render(in.stateOf(in.fsm)) }

func (in *instance) takesConfigurations() bool {
	_, hasBatches := in.fsm.(raft.BatchingFSM)
	_, hasStore := in.fsm.(raft.ConfigurationStore)
	return hasBatches || hasStore
}

// follow applies the entries after the first few, and compares each state and response with the replay.
func (in *instance) follow(who string, one trial, replay history, applied int) {
	expect(in.state(), replay.states[applied], "%s has another state than a replay", who)
	for i := applied; i < len(one.log); i++ {
		time.Sleep(in.delay)
		expect(in.apply(one.log[i : i+1])[0], replay.responses[i], "%s gives another response to entry %d", who, i+1)
		expect(in.state(), replay.states[i+1], "%s has another state after entry %d", who, i+1)
	}
}

// apply returns the responses to the entries. They are one batch, if the state machine takes batches.
func (in *instance) apply(entries []raft.Log) (responses []string) {
	copies := make([]*raft.Log, len(entries))
	for i, entry := range entries {
		entry.Data = slices.Clone(entry.Data)
		copies[i] = &entry
	}
	if batching, ok := in.fsm.(raft.BatchingFSM); ok && len(entries) > 0 {
		for _, response := range batching.ApplyBatch(slices.Clone(copies)) {
			responses = append(responses, render(response))
		}
		expect(fmt.Sprint(len(responses)), fmt.Sprint(len(entries)), "ApplyBatch returns a wrong number of responses")
	} else {
		for _, entry := range copies {
			responses = append(responses, render(in.applyOne(entry)))
		}
	}
	for i, entry := range entries {
		if !bytes.Equal(copies[i].Data, entry.Data) {
			expect(render(copies[i].Data), render(entry.Data), "Apply changes the data of an entry, which the leader may still send")
		}
	}
	return responses
}

func (in *instance) applyOne(entry *raft.Log) any {
	if entry.Type == raft.LogCommand {
		return in.fsm.Apply(entry)
	}
	in.fsm.(raft.ConfigurationStore).StoreConfiguration(entry.Index, raft.DecodeConfiguration(entry.Data))
	return nil
}

func (in *instance) snapshot() raft.FSMSnapshot {
	snapshot, err := in.fsm.Snapshot()
	if err != nil {
		fail("Snapshot returns the error: %v", err)
	} else if snapshot == nil {
		fail("Snapshot returns nil")
	}
	return snapshot
}

func (in *instance) restore(snapshot io.Reader) {
	if err := in.fsm.Restore(io.NopCloser(snapshot)); err != nil {
		fail("Restore returns the error: %v", err)
	}
}

func persist(snapshot raft.FSMSnapshot) []byte {
	defer snapshot.Release()
	target := &sink{}
	if err := snapshot.Persist(target); err != nil {
		fail("Persist returns the error: %v", err)
	} else if target.isCancelled {
		fail("Persist cancels its sink without an error")
	}
	return target.data
}

// sink ignores Cancel after Close, as FileSnapshotStore does.
type sink struct {
	data                                      []byte
	isFull, hasRefused, isClosed, isCancelled bool
}

func (s *sink) Write(data []byte) (int, error) {
	if s.isFull || s.isClosed {
		s.hasRefused = s.hasRefused || len(data) > 0
		return 0, errDisk
	}
	s.data = append(s.data, data...)
	return len(data), nil
}

func (s *sink) ID() string    { return "snapshot" }
func (s *sink) Close() error  { s.isClosed = true; return nil }
func (s *sink) Cancel() error { s.isCancelled = !s.isClosed; return nil }

func fail(format string, values ...any) { panic(&failure{what: fmt.Sprintf(format, values...)}) }

func expect(got, want, format string, values ...any) {
	if got != want {
		panic(&failure{fmt.Sprintf(format, values...), want, got})
	}
}

// catch returns the failure or the panic that ends f, or nil.
func catch(f func()) (found *failure) {
	defer func() {
		switch problem := recover().(type) {
		case nil:
		case *failure:
			found = problem
		default:
			found = &failure{what: fmt.Sprintf("panic: %v\n%s", problem, shared.Catch(problem).Stack)}
		}
	}()
	f()
	return nil
}
