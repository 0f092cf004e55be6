package raftframetest_test

import (
	"fmt"
	"raftframe"
	"raftframe/raftframetest"
	"testing"
)

// counter is a node that counts its ticks, and begins again after the third.
type counter struct{ count int }

func (c *counter) Handle(event raftframe.Event, _ *raftframe.Step) bool {
	if event.Name == "tick" {
		c.count = (c.count + 1) % 3
	}
	return true
}

func (c *counter) Show(state *raftframe.State) { state.Set("count", c.count) }

var program = raftframe.Program{
	Nodes:  []string{"a", "b"},
	Events: []raftframe.EventKind{{Name: "tick"}},
	New:    func(raftframe.Start) raftframe.Node { return &counter{} },
}

var t *testing.T // the argument of a test function

// The body of a test that searches 200 random runs for a panic, or a count of three.
func ExampleCheck() {
	belowThree := raftframetest.NewInvariant("below_three", func(nodes map[string]struct{ Count int }) error {
		if count := max(nodes["a"].Count, nodes["b"].Count); count >= 3 {
			return fmt.Errorf("a node has counted to %d", count)
		}
		return nil
	})
	system := raftframetest.System{Main: program.Main, Invariants: []raftframetest.Invariant{belowThree}}
	raftframetest.Check(t, system, raftframetest.Search{Runs: 200})
}

// The body of a test that runs the scenarios in testdata. Move a counterexample there to keep it as a regression test.
func ExampleRun() {
	raftframetest.Run(t, raftframetest.System{Main: program.Main}, "testdata")
}

// The fields of the struct are those that the nodes set in Show.
func ExampleNewInvariant() {
	oneLeader := raftframetest.NewInvariant("one_leader", func(nodes map[string]struct{ Leads bool }) error {
		if nodes["a"].Leads && nodes["b"].Leads {
			return fmt.Errorf("both nodes lead")
		}
		return nil
	})
	_ = raftframetest.System{Main: program.Main, Invariants: []raftframetest.Invariant{oneLeader}}
}
