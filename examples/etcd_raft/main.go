// Command etcd_raft runs servers that use etcd's Raft library, for the checker: events in, states and messages out.
package main

import (
	"flag"
	"raftframe"
)

// Settings are the same for all servers of a run.
type Settings struct {
	PreVote   bool `json:"prevote"`
	sendEarly bool // sends messages while the entries of the same batch are being written
}

func main() {
	servers := flag.Uint64("servers", 3, "the number of servers, unless the PipeSystem names its nodes")
	preVote := flag.Bool("prevote", false, "ask for pre-votes")
	sendEarly := flag.Bool("send-early", false, "send messages while entries are being written")
	flag.Parse()

	program := raftframe.Program{
		Settings: map[string][]any{"prevote": {*preVote}},
		New: func(start raftframe.Start) raftframe.Node {
			settings := Settings{sendEarly: *sendEarly}
			start.DecodeSettings(&settings)
			return NewServer(start.Node, len(start.Nodes), settings)
		},
	}
	for id := range *servers {
		program.Nodes = append(program.Nodes, name(id+1))
	}
	for _, name := range []string{"timeout", "heartbeat", "expire", "restart", "compact"} {
		program.Events = append(program.Events, raftframe.EventKind{Name: name, Budget: name + "s"})
	}
	for _, name := range []string{"command", "read", "transfer", "add", "remove", "demote"} {
		program.Events = append(program.Events, raftframe.EventKind{Name: name, Budget: name + "s", Numbered: true})
	}
	program.Main()
}
