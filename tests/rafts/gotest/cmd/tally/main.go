// Command tally has one node with two counters. Each has a bug at 2: the library's, and the user's.
package main

import "raftframe"

type tally struct {
	hasUser       bool
	library, user int
}

func serve(hasUser bool) func() {
	program := raftframe.Program{Nodes: []string{"a"}, Partial: true, New: func(raftframe.Start) raftframe.Node { return &tally{hasUser: hasUser} }}
	for _, name := range []string{"library", "user"} {
		program.Events = append(program.Events, raftframe.EventKind{Name: name})
	}
	return program.Main
}

func main() { serve(true)() }

func (t *tally) Handle(event raftframe.Event, _ *raftframe.Step) bool {
	if event.Name == "library" {
		t.library++
	} else if event.Name == "user" && t.hasUser {
		t.user++
	}
	return true
}

func (t *tally) Show(state *raftframe.State) { state.Set("most", max(t.library, t.user)) }
