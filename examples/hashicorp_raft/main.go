// Command hashicorp_raft runs servers that use github.com/hashicorp/raft, unchanged, for the checker.
package main

import (
	"flag"
	"raftframe"
	"raftframe/goroutines"
)

// Settings are the same for all servers of a run.
type Settings struct {
	PreVote          bool   `json:"prevote"`
	MaxAppendEntries int    `json:"max_append_entries"`
	TrailingLogs     uint64 `json:"trailing_logs"`
	Pipelines        bool   `json:"pipelines"`
	FastHeartbeats   bool   `json:"fast_heartbeats"` // the transport handles them, beside the library's main loop
	Patience         int    `json:"patience"`        // the timer events after which a call fails
}

func main() {
	preVote := flag.Bool("prevote", false, "ask for pre-votes, unless a run draws otherwise")
	flag.Parse()

	program := raftframe.Program{
		Nodes: []string{"s1", "s2", "s3"},
		Seeds: 1 << 16,
		Settings: map[string][]any{
			"prevote":            {false},
			"max_append_entries": {64, 1},
			"trailing_logs":      {0, 2},
			"pipelines":          {false, true},
			"fast_heartbeats":    {false, true},
			"patience":           {1, 3},
		},
	}
	if *preVote {
		program.Settings["prevote"] = []any{true, false}
	}
	for _, name := range []string{"timeout", "heartbeat", "expire", "restart", "compact"} {
		program.Events = append(program.Events, raftframe.EventKind{Name: name, Budget: name + "s"})
	}
	for _, name := range []string{"command", "read", "transfer", "add", "remove", "demote"} {
		program.Events = append(program.Events, raftframe.EventKind{Name: name, Budget: name + "s", Numbered: true})
	}
	goroutines.Main(program, NewServer)
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
