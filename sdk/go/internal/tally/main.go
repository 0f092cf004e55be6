// Command tally is the program that the transcripts in tests/contract/pipes describe.
package main

import (
	"encoding/json"
	"raftframe"
)

type tally struct {
	raftframe.Start
	settings struct {
		Factor int  `json:"factor"`
		Greets bool `json:"greets"`
	}
	total, adds int
	heard       []json.RawMessage
}

func (t *tally) Handle(event raftframe.Event, step *raftframe.Step) bool {
	switch event.Name {
	case "start":
		if t.settings.Greets {
			t.broadcast(step, "hello")
		}
	case "add":
		t.total += event.Number * t.settings.Factor
		t.adds++
		t.broadcast(step, map[string]int{"total": t.total})
		step.Mark("added")
	case "clear":
		if t.total == 0 {
			return false
		}
		t.total = 0
		step.Disconnect()
	case "fail":
		step.Send(t.Nodes[0], "last words")
		panic("failed on purpose")
	case "message":
		t.heard = append(t.heard, event.Message)
		step.Output(event.From)
	case "disconnected":
		step.Mark("lost " + event.From)
	case "client":
		step.Output([]string{event.Client, event.Text})
	}
	return true
}

func (t *tally) broadcast(step *raftframe.Step, message any) {
	for _, peer := range t.Nodes {
		if peer != t.Node {
			step.Send(peer, message)
		}
	}
}

func (t *tally) Show(state *raftframe.State) {
	state.Set("node", t.Node)
	state.Set("nodes", t.Nodes)
	state.Set("seed", t.Seed)
	state.Set("total", t.total)
	state.Set("heard", t.heard)
}

func (t *tally) Details() any { return t.adds }

func main() {
	raftframe.Program{
		Nodes:    []string{"a", "b"},
		Events:   []raftframe.EventKind{{Name: "add", Budget: "adds", Numbered: true}, {Name: "clear", Free: true}, {Name: "fail"}},
		Settings: map[string][]any{"factor": {1, 10}, "greets": {false, true}},
		Seeds:    4,
		Commands: true,
		New: func(start raftframe.Start) raftframe.Node {
			node := &tally{Start: start, heard: []json.RawMessage{}}
			start.DecodeSettings(&node.settings)
			return node
		},
	}.Main()
}
