package fsmtest

import (
	"bytes"
	"fmt"
	"io"
	"raftframe/hashicorp/internal/contents"
	"raftframe/hashicorp/internal/stream"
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

	responseOf   func(any) any // or nil
	restoreExits bool
	isolation    isolation
	watchdog     watchdog
}

const longestPatience = 100 * time.Millisecond

func newChecker(t *testing.T, newFSM func() raft.FSM, stateOf func(raft.FSM) any) *checker {
	c := &checker{t: t, newFSM: newFSM, stateOf: stateOf, patience: longestPatience}
	c.waits, c.timeouts = make(chan time.Duration), make(chan (<-chan struct{}))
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
	c.watchdog.calls.Add(1)
	c.watchdog.isAfterFail.Store(false)
	life := func() {
		in := &instance{checker: c, fsm: c.newFSM()}
		ended := catch(func() { use(in) })
		// After a panic, Close might wait for a lock.
		if closer, ok := in.fsm.(io.Closer); ok && !in.hasStopped && (ended == nil || ended.isRefusal) {
			_ = closer.Close()
		}
		if ended != nil {
			panic(ended)
		}
	}
	switch {
	case c.isolation == allInBubbles:
		c.inBubble(bubbleEpoch.Add(offset), life)
	case offset == 0:
		life()
	default:
		emptyPools()
		defer emptyPools()
		c.inBubble(time.Now().Round(0).Add(offset), life)
	}
}

// bubbleEpoch is the time at which the clock of each bubble begins.
var bubbleEpoch = time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC)

// emptyPools keeps the items of each sync.Pool from entering or leaving a bubble. An item survives one collection.
func emptyPools() {
	runtime.GC()
	runtime.GC()
}

// inBubble calls f in a new bubble whose clock shows the start time, and passes its failure on.
func (c *checker) inBubble(start time.Time, f func()) {
	found := &failure{what: "the state machine waits forever"}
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
		time.Sleep(time.Until(start))
		found = catch(f)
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
	checker    *checker
	fsm        raft.FSM
	delay      time.Duration // before each entry of follow
	hasStopped bool
}

func (in *instance) state() string {
	in.checker.watchdog.calls.Add(1)
	text, isWhole := contents.State(in.checker.stateOf(in.fsm))
	if !isWhole {
		fail("the state has an unsafe.Pointer, which cannot be compared; return its contents from Machine.State")
	}
	return text
}

func (in *instance) response(entry raft.Log, value any) string {
	if in.checker.responseOf != nil && entry.Type == raft.LogCommand {
		value = in.checker.responseOf(value)
	}
	return contents.Response(value)
}

// stops reports whether a call panics, which stops a server.
func (in *instance) stops(call func()) bool {
	in.checker.watchdog.calls.Add(1)
	in.checker.watchdog.isAfterFail.Store(true)
	in.hasStopped = catch(call) != nil
	return in.hasStopped
}

const noSnapshot = "Persist stores no snapshot"

const otherResponse = "%s gives a different response to entry %d (Machine.Response can select what must be equal)"

func (in *instance) takesConfigurations() bool {
	_, hasBatches := in.fsm.(raft.BatchingFSM)
	_, hasStore := in.fsm.(raft.ConfigurationStore)
	return hasBatches || hasStore
}

// follow applies the entries after the first few, and compares each state and response with the replay.
func (in *instance) follow(who string, one trial, replay history, applied int) {
	expect(in.state(), replay.states[applied], "%s has a different state from a replay", who)
	for i := applied; i < len(one.log); i++ {
		time.Sleep(in.delay)
		expect(in.apply(one.log[i : i+1])[0], replay.responses[i], otherResponse, who, i+1)
		expect(in.state(), replay.states[i+1], "%s has a different state after entry %d", who, i+1)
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
		values := batching.ApplyBatch(slices.Clone(copies))
		expect(fmt.Sprint(len(values)), fmt.Sprint(len(entries)), "ApplyBatch returns a wrong number of responses")
		for i, value := range values {
			responses = append(responses, in.response(entries[i], value))
		}
	} else {
		for i, entry := range copies {
			responses = append(responses, in.response(entries[i], in.applyOne(entry)))
		}
	}
	for i, entry := range entries {
		if !bytes.Equal(copies[i].Data, entry.Data) {
			got, want := fmt.Sprintf("%q", copies[i].Data), fmt.Sprintf("%q", entry.Data)
			expect(got, want, "Apply changes the data of an entry, which the leader may still send")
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
		panic(&failure{what: fmt.Sprint("Snapshot returns the error: ", err), isRefusal: true})
	} else if snapshot == nil {
		fail("Snapshot returns nil")
	}
	return snapshot
}

func (in *instance) restore(snapshot io.Reader) {
	if err := in.fsm.Restore(stream.Open(snapshot)); err != nil {
		fail("Restore returns the error: %v", err)
	}
}

func persist(snapshot raft.FSMSnapshot) []byte {
	defer snapshot.Release()
	target := &sink{room: -1}
	if err := snapshot.Persist(target); err != nil {
		panic(&failure{headline: noSnapshot, what: fmt.Sprint("Persist returns the error: ", err)})
	} else if target.isCancelled {
		panic(&failure{headline: noSnapshot, what: "Persist cancels its sink without an error"})
	}
	return target.data
}

func fail(format string, values ...any) { panic(&failure{what: fmt.Sprintf(format, values...)}) }

func expect(got, want, format string, values ...any) {
	if got != want {
		panic(&failure{what: fmt.Sprintf(format, values...), want: want, got: got})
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
