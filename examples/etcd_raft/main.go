// Command etcd_raft runs servers that use etcd's Raft library, for the checker: events in, states and messages out.
//
// The library cannot be put into a state. So each request has all events of a server since its start, and a new server
// handles them again. docs/your_code.md describes the protocol.
package main

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"os"
)

// Request asks what a server does on the last of its events.
type Request struct {
	Node   string  `json:"node"`
	Events []Event `json:"events"`
}

// Event is something that happens to a server. Name is "message" for a message.
type Event struct {
	Name    string `json:"name"`
	Number  int    `json:"number"`
	Message struct {
		Data []byte `json:"data"`
	} `json:"message"`
}

// Answer is what a server did on an event, and the state that it is in then.
type Answer struct {
	State      *State   `json:"state,omitempty"`
	Sends      []Send   `json:"sends,omitempty"`
	Outputs    []Fields `json:"outputs,omitempty"`
	Impossible bool     `json:"impossible,omitempty"`
	Error      string   `json:"error,omitempty"`
}

// Send is a message for another server.
type Send struct {
	To      string `json:"to"`
	Message Fields `json:"message"`
}

// Fields is a JSON object.
type Fields map[string]any

// Settings are the same for all servers.
type Settings struct {
	servers   int
	preVote   bool
	sendEarly bool // sends messages while the entries of the same batch are being written
}

func main() {
	var settings Settings
	flag.IntVar(&settings.servers, "servers", 3, "the number of servers")
	flag.BoolVar(&settings.preVote, "prevote", false, "ask for pre-votes")
	flag.BoolVar(&settings.sendEarly, "send-early", false, "send messages while entries are being written")
	flag.Parse()

	requests, answers := json.NewDecoder(bufio.NewReader(os.Stdin)), json.NewEncoder(os.Stdout)
	answers.Encode(announcement(settings))
	for {
		var request Request
		if requests.Decode(&request) != nil {
			return
		}
		answers.Encode(answer(request, settings))
	}
}

func announcement(settings Settings) Fields {
	var nodes []string
	for id := 1; id <= settings.servers; id++ {
		nodes = append(nodes, name(uint64(id)))
	}
	var events []Fields
	for _, name := range []string{"timeout", "heartbeat", "expire", "restart", "compact"} {
		events = append(events, Fields{"name": name, "budget": name + "s"})
	}
	for _, name := range []string{"command", "read", "transfer", "add", "remove", "demote"} {
		events = append(events, Fields{"name": name, "budget": name + "s", "numbered": true})
	}
	return Fields{"nodes": nodes, "replay": true, "events": events}
}

func answer(request Request, settings Settings) (answer Answer) {
	defer func() {
		if problem := recover(); problem != nil {
			answer = Answer{Error: fmt.Sprint(problem)}
		}
	}()
	server := NewServer(request.Node, settings)
	possible := true
	for _, event := range request.Events {
		server.sent, server.outputs = nil, nil
		possible = server.Handle(event)
	}
	if !possible {
		return Answer{Impossible: true}
	}
	return Answer{State: server.State(), Sends: server.Sends(), Outputs: server.outputs}
}
