package raftframe_test

import (
	"fmt"
	"raftframe"
	"strings"
)

// player returns each ball that reaches it. The event "serve" sends the first one.
type player struct {
	peer string
	hits int
}

func newPlayer(start raftframe.Start) raftframe.Node {
	return &player{peer: map[string]string{"ann": "bob", "bob": "ann"}[start.Node]}
}

func (p *player) Handle(event raftframe.Event, step *raftframe.Step) bool {
	if event.Name == "serve" || event.Name == "message" {
		p.hits++
		step.Send(p.peer, "ball")
	}
	return true
}

func (p *player) Show(state *raftframe.State) { state.Set("hits", p.hits) }

var game = raftframe.Program{Nodes: []string{"ann", "bob"}, Events: []raftframe.EventKind{{Name: "serve"}}, New: newPlayer}

// The function main of a program that raftframe checks.
func Example() {
	game.Main()
}

// Serve takes requests of the pipe protocol from any reader. Its first line announces the program.
func ExampleProgram_Serve() {
	const requests = `[{"id": 1, "event": {"name": "start", "node": "ann"}}]
[{"id": 1, "event": {"name": "serve"}}]
`
	var printed strings.Builder
	if err := game.Serve(strings.NewReader(requests), &printed); err != nil {
		panic(err)
	}
	_, answers, _ := strings.Cut(printed.String(), "\n")
	fmt.Print(answers)
	// Output:
	// [{"state":{"hits":0}}]
	// [{"changes":{"hits":1},"sends":[{"to":"bob","message":"ball"}]}]
}
