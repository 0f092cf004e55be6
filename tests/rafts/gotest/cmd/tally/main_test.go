package main

// Most of these tests fail. tests/rafts/test_gotest.py checks how.

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"raftframe"
	"raftframe/raftframetest"
	"testing"
	"time"
)

var belowTwo = raftframetest.NewInvariant("below_two", func(nodes map[string]struct{ Most int }) error {
	if nodes["a"].Most >= 2 {
		return errors.New("it has reached 2")
	}
	return nil
})

func with(invariant raftframetest.Invariant) raftframetest.System {
	return raftframetest.System{Main: main, Invariants: []raftframetest.Invariant{invariant}}
}

func withReference() raftframetest.System {
	system := with(belowTwo)
	system.References = []func(){serve(false)}
	return system
}

func search(flags ...string) raftframetest.Search {
	return raftframetest.Search{Runs: 20, Flags: flags}
}

func TestLibrary(t *testing.T) { raftframetest.Check(t, withReference(), search("--without=user")) }
func TestUser(t *testing.T)    { raftframetest.Check(t, withReference(), search("--without=library")) }

func TestWithout(t *testing.T) {
	system := with(belowTwo)
	system.Main, system.Without = serve(false), []string{"library"}
	raftframetest.Check(t, system, search())
}

func TestScenarios(t *testing.T) { raftframetest.Run(t, withReference(), "testdata") }

func TestNames(t *testing.T) {
	fmt.Println("a test may print")
	t.Run("first", func(t *testing.T) { raftframetest.Run(t, raftframetest.System{Main: serve(false)}, "testdata") })
	t.Run("a+b=ü__X_", func(t *testing.T) { raftframetest.Run(t, with(belowTwo), "testdata/user.scenario") })
}

func TestMisspelt(t *testing.T) {
	raftframetest.Check(t, with(raftframetest.NewInvariant("typo", func(map[string]struct{ Mots int }) error { return nil })), search())
}

func TestPanic(t *testing.T) {
	invariant := raftframetest.NewInvariant("panics", func(map[string]any) error { panic("in the invariant") })
	raftframetest.Run(t, with(invariant), "testdata/user.scenario")
}

// The node answers no client.
func TestNoVerdict(t *testing.T) {
	system := with(raftframetest.NewInvariant("no_clients", func(nodes map[string]any) error {
		if len(nodes) != 1 {
			return fmt.Errorf("it sees %v", nodes)
		}
		return nil
	}))
	system.Workload = &raftframetest.Workload{Name: "counter"}
	raftframetest.Check(t, system, search("--ignore=recovers"))
}

func TestTwice(t *testing.T) {
	raftframetest.Run(t, raftframetest.System{Main: main}, "testdata")
	raftframetest.Run(t, with(belowTwo), "testdata")
}

func TestTime(t *testing.T) {
	raftframetest.Check(t, with(belowTwo), raftframetest.Search{Time: time.Hour + time.Millisecond})
}

func TestRecovered(t *testing.T) {
	system := raftframetest.System{Main: main, Recovered: []raftframetest.Invariant{belowTwo}, Timers: []string{"user"}}
	raftframetest.Check(t, system, search())
}

var hasUserFlag, linked = flag.Bool("user", false, "count the event user"), ""

// Only the nodes look at what selects the bug.
func TestSelected(t *testing.T) {
	system := with(belowTwo)
	system.Main = func() {
		serve(*hasUserFlag || flag.Arg(0) == "user" || testing.Short() || linked != "" || os.Getenv("TALLY_USER") != "")()
	}
	raftframetest.Check(t, system, search("--without=library"))
}

func TestWarning(t *testing.T) {
	raftframetest.Check(t, raftframetest.System{Main: main}, search())
}

func TestStartPanics(t *testing.T) {
	program := raftframe.Program{Nodes: []string{"s1", "s2", "s3"}, New: func(raftframe.Start) raftframe.Node { panic("no folder") }}
	for _, name := range []string{"timeout", "heartbeat", "command", "restart"} {
		program.Events = append(program.Events, raftframe.EventKind{Name: name, Numbered: name == "command"})
	}
	for name, system := range map[string]raftframetest.System{
		"plain":   {Main: program.Main},
		"service": {Main: program.Main, Workload: &raftframetest.Workload{Name: "counter"}},
		"raft":    {Main: program.Main, Raft: &raftframetest.Raft{}},
		"main":    {Main: func() { panic("no folder") }},
	} {
		t.Run(name+"_search", func(t *testing.T) { raftframetest.Check(t, system, search()) })
		t.Run(name+"_scenario", func(t *testing.T) { raftframetest.Run(t, system, "start.scenario") })
	}
}

func TestAdvice(t *testing.T) {
	for name, system := range map[string]raftframetest.System{
		"timers":  {Main: main, Recovered: []raftframetest.Invariant{belowTwo}, Timers: []string{"usr"}},
		"feature": {Main: main, Raft: &raftframetest.Raft{Features: []string{"clok"}}},
		"without": {Main: main, Without: []string{"clok"}},
		"event":   {Main: main, Raft: &raftframetest.Raft{}},
	} {
		t.Run(name, func(t *testing.T) { raftframetest.Check(t, system, search()) })
	}
}

// witness shows the name of its last event.
type witness struct{ last string }

func (w *witness) Handle(event raftframe.Event, _ *raftframe.Step) bool {
	w.last = event.Name
	return true
}

func (w *witness) Show(state *raftframe.State) { state.Set("last", w.last) }

func TestFaultsAt(t *testing.T) {
	system := with(raftframetest.NewInvariant("b_stays_up", func(nodes map[string]struct{ Last string }) error {
		if nodes["b"].Last == "restart" {
			return errors.New("b has restarted")
		}
		return nil
	}))
	program := raftframe.Program{
		Nodes:  []string{"a", "b"},
		Events: []raftframe.EventKind{{Name: "work"}, {Name: "restart", Budget: "restarts"}},
		New:    func(raftframe.Start) raftframe.Node { return &witness{} },
	}
	system.Main = program.Main
	for name, nodes := range map[string][]string{"nil": nil, "named": {"b"}, "other": {"a"}, "empty": {}, "typo": {"bb"}} {
		system.FaultsAt = nodes
		t.Run(name, func(t *testing.T) { raftframetest.Check(t, system, search()) })
	}
}

func TestSentences(t *testing.T) {
	invariant := raftframetest.NewInvariant("small", func(nodes map[string]struct{ Most int }) error {
		if most := nodes["a"].Most; most > 2 {
			return fmt.Errorf("%d is far too much in %+v", most, nodes)
		} else if most > 0 {
			return fmt.Errorf("%s has %d", "a", most)
		}
		return nil
	})
	raftframetest.Check(t, with(invariant), search())
}

func TestConditions(t *testing.T) {
	always := raftframetest.NewInvariant("always", func(map[string]any) error { return nil })
	never := raftframetest.NewInvariant("never: ready", func(map[string]any) error { return errors.New("no") })
	conditions := []raftframetest.Invariant{always, never, belowTwo}
	raftframetest.Check(t, raftframetest.System{Main: main, Recovered: conditions, Timers: []string{"user"}}, search())
}

// The failure needs so many steps that a small budget leaves pairs of them untried.
func TestLongRun(t *testing.T) {
	isLow := raftframetest.NewInvariant("is_low", func(nodes map[string]struct{ Most int }) error {
		if nodes["a"].Most >= 24 {
			return errors.New("it has reached 24")
		}
		return nil
	})
	raftframetest.Check(t, with(isLow), raftframetest.Search{Runs: 500, Flags: []string{"--shrink-time=1"}})
}
