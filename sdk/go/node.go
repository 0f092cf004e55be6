// Package raftframe lets raftframe check nodes that are written in Go. It speaks version 2 of the pipe protocol.
//
// The caller's contract:
//
//  1. Describe the nodes and their events in a [Program], and call [Program.Main].
//  2. A [Node] takes one event after the other, and says in a [Step] what it sends. Its first event is "start".
//  3. The same events lead to the same steps. Use no clock, no goroutine, no global variable and no order of a map.
//     Draw random numbers from [Start.Seed].
//  4. An impossible event leaves the node as it was.
//  5. A panic is a finding. The report shows it with its stack, and the other nodes go on.
package raftframe

import (
	"encoding/json"
	"fmt"
	"raftframe/internal/shared"
)

// Program describes a system of nodes.
type Program struct {
	// Nodes has the names of the nodes, unless the PipeSystem is given others.
	Nodes []string
	// Events has all that can happen to a node without a message.
	Events []EventKind
	// Settings has the values of each setting: strings, numbers or bools, the default first. Sampled runs draw them.
	Settings map[string][]any
	// Seeds is the number of seeds that sampled runs draw from. With 0, a node has the same seed in every run.
	Seeds int
	// Commands says that nodes take the event "client" of scenarios.
	Commands bool
	// Partial says that the next steps depend on more than Show and Details give.
	Partial bool
	// New makes a node.
	New func(Start) Node
}

// EnableDiskFaults turns on the fault disk_faults, also if the test leaves it out: writes can fail, and unsynced writes
// can survive a crash. It applies to package goroutines and to the packages that build on it. Call it before their Main.
func EnableDiskFaults() { shared.HasDiskFaults = true }

// FailedSyncLosesData turns on the fault failed_sync_loses_data, also if the test leaves it out: after a failed sync,
// the next one succeeds, but stores nothing unless the file was written again. Call it before Main.
func FailedSyncLosesData() { shared.FailedSyncLosesData = true }

// EventKind is a kind of event without a message: a timer, a request, a crash.
type EventKind struct {
	Name string
	// Budget names the bound that the event spends. The default is Name.
	Budget string
	// Free events spend no budget, and happen whenever they are possible.
	Free bool
	// Numbered events have the numbers 0, 1, 2 ... in a run.
	Numbered bool
	// Optional says that no report warns if the event never happens.
	Optional bool
	// If names a field of the state. While that is false, 0 or empty, the checker knows that the event is impossible.
	If string
}

// Node is one node in one run.
type Node interface {
	// Handle reacts to an event. It returns false if the event is impossible now. To ignore a message is possible.
	Handle(event Event, step *Step) bool
	// Show sets the fields that properties and traces read.
	Show(state *State)
}

// Detailed is a node whose next steps depend on more than it shows.
type Detailed interface {
	// Details returns the rest, as a value for encoding/json. Sampled runs do not call it, so it may be slow.
	Details() any
}

// Closer is a node that has something to release.
type Closer interface {
	// Close is called when the node is dropped, or has failed.
	Close()
}

// Start says which node to make.
type Start struct {
	Node     string          `json:"node"`
	Nodes    []string        `json:"nodes"`
	Settings json.RawMessage `json:"settings"`
	Seed     int64           `json:"seed"`
}

// DecodeSettings stores the settings of the run in the struct or map that target points to.
func (s Start) DecodeSettings(target any) {
	must(json.Unmarshal(s.Settings, target))
}

// Event is something that happens to a node.
type Event struct {
	// Name is "start", "message", "disconnected", "client", or that of an EventKind.
	Name   string `json:"name"`
	Number int    `json:"number"`
	// From is the sender of a message, or the peer whose connection is lost.
	From    string          `json:"from"`
	Message json.RawMessage `json:"message"`
	// Client has given the command Text.
	Client string `json:"client"`
	Text   string `json:"text"`
}

// DecodeMessage stores the message in the value that target points to.
func (e Event) DecodeMessage(target any) {
	must(json.Unmarshal(e.Message, target))
}

// Step collects what a node does on one event. It is valid until Handle returns.
type Step struct {
	quiet, complete, disconnects bool
	sends, marks, outputs        []byte // JSON values, each with a comma behind it
}

// Quiet reports whether the event is only repeated. Nobody reads such a step, so a node need not build its messages.
func (s *Step) Quiet() bool { return s.quiet }

// Send sends a value for encoding/json, as it is now. If it is a [fmt.Stringer], traces show its text.
func (s *Step) Send(to string, message any) {
	if s.quiet {
		return
	}
	send := appendJSON(append(s.sends, `{"to":`...), to)
	send = appendJSON(append(send, `,"message":`...), message)
	if described, ok := message.(fmt.Stringer); ok && s.complete {
		send = appendJSON(append(send, `,"text":`...), described.String())
	}
	s.sends = append(send, "},"...)
}

// Output gives a value for encoding/json to the outside, such as a reply to a client.
func (s *Step) Output(value any) {
	if !s.quiet {
		s.outputs = append(appendJSON(s.outputs, value), ',')
	}
}

// MessageDiscarded is the mark of a step whose message never reaches the code under test, such as the response to a
// call that has failed. A scenario about that message is then not exercised.
const MessageDiscarded = "message_discarded"

// Mark names what has happened, such as "became leader", for traces and coverage.
func (s *Step) Mark(name string) {
	if !s.quiet {
		s.marks = append(appendJSON(s.marks, name), ',')
	}
}

// Disconnect says that the node loses all its connections, as in a crash.
func (s *Step) Disconnect() { s.disconnects = !s.quiet }

func must(err error) {
	if err != nil {
		panic(err)
	}
}
