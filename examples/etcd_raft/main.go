// Command etcd_raft runs servers that use etcd's Raft library, for the checker: events in, states and messages out.
package main

import (
	"flag"
	"math"
	"raftframe"
)

// Settings are the same for all servers of a run. The limits are those of raft.Config.
type Settings struct {
	PreVote                   bool   `json:"prevote"`
	Outsiders                 int    `json:"outsiders"` // the last servers begin outside the cluster
	CheckQuorum               bool   `json:"check_quorum"`
	SlowDisk                  bool   `json:"slow_disk"` // AsyncStorageWrites
	MaxSizePerMsg             uint64 `json:"max_size_per_msg"`
	MaxInflightMsgs           int    `json:"max_inflight_msgs"`
	MaxInflightBytes          uint64 `json:"max_inflight_bytes"`
	MaxUncommittedEntriesSize uint64 `json:"max_uncommitted_entries_size"`
	MaxCommittedSizePerReady  uint64 `json:"max_committed_size_per_ready"`
	// AwaitsSnapshots is false if a snapshot counts as delivered when it is sent. Otherwise the follower's response
	// ends it, and one without a response has failed at the next heartbeat.
	AwaitsSnapshots bool `json:"awaits_snapshots"`
	SlowSnapshots   bool `json:"slow_snapshots"` // a snapshot is unavailable when the library first asks for it
	Forwarding      bool `json:"forwarding"`     // the opposite of DisableProposalForwarding
	KeepsLearners   bool `json:"keeps_learners"` // a voter that a joint change leaves out becomes a learner

	sendsEarly bool // sends messages while the entries of the same batch are being written
	hasLease   bool // ReadOnlyLeaseBased
	isUnaided  bool // does without leaveJoint, tellTerm and applyAll
}

func main() {
	servers := flag.Uint64("servers", 3, "the number of servers, unless the PipeSystem names its nodes")
	preVote := flag.Bool("prevote", false, "ask for pre-votes, unless a run draws otherwise")
	sendsEarly := flag.Bool("send-early", false, "send messages while entries are being written")
	hasLease := flag.Bool("lease-reads", false, "let a leader answer reads without asking its followers")
	isUnaided := flag.Bool("unaided", false, "do not work around the bugs of the library")
	flag.Parse()

	program := raftframe.Program{
		// A command has a byte or two, so only tiny limits take effect. A size of 1 allows one entry at a time.
		Settings: map[string][]any{
			"prevote":                      {false},
			"outsiders":                    {0, 1, 2},
			"check_quorum":                 {false, true},
			"slow_disk":                    {false, true},
			"max_size_per_msg":             {4096, 1},
			"max_inflight_msgs":            {256, 2, 1, math.MaxInt},
			"max_inflight_bytes":           {0, 2}, // 0 is no limit
			"max_uncommitted_entries_size": {0, 16, 1},
			"max_committed_size_per_ready": {4096, 9}, // the entry of a command fills 9 bytes exactly
			"awaits_snapshots":             {false, true},
			"slow_snapshots":               {false, true},
			"forwarding":                   {false, true},
			"keeps_learners":               {false, true},
		},
		New: func(start raftframe.Start) raftframe.Node {
			settings := Settings{sendsEarly: *sendsEarly, hasLease: *hasLease, isUnaided: *isUnaided}
			start.DecodeSettings(&settings)
			if settings.MaxInflightBytes > 0 { // the library demands that a message fits
				settings.MaxSizePerMsg = min(settings.MaxSizePerMsg, settings.MaxInflightBytes)
			}
			return NewServer(start.Node, len(start.Nodes), settings)
		},
	}
	if *preVote {
		program.Settings["prevote"] = []any{true, false}
	}
	if *hasLease {
		program.Settings["check_quorum"] = []any{true} // the library demands it
	}
	for id := range *servers {
		program.Nodes = append(program.Nodes, name(id+1))
	}
	for _, name := range []string{"timeout", "heartbeat", "restart", "compact"} {
		program.Events = append(program.Events, raftframe.EventKind{Name: name, Budget: name + "s"})
	}
	for _, name := range []string{"expire_leader", "expire_quorum", "expire_transfer"} {
		program.Events = append(program.Events, raftframe.EventKind{Name: name, Budget: "leases"})
	}
	for _, name := range []string{"command", "read", "transfer", "add", "remove", "demote"} {
		program.Events = append(program.Events, raftframe.EventKind{Name: name, Budget: name + "s", Numbered: true})
	}
	program.Events = append(program.Events,
		raftframe.EventKind{Name: "tick", Budget: "ticks", Optional: true},
		raftframe.EventKind{Name: "elapse", Budget: "clock_ticks", Optional: true},
		raftframe.EventKind{Name: "write", Free: true, If: "writes"},
		raftframe.EventKind{Name: "apply", Free: true, If: "batches"},
		raftframe.EventKind{Name: "change_voters", Budget: "changes", Numbered: true},
		raftframe.EventKind{Name: "unreachable", Budget: "reports", Numbered: true},
		raftframe.EventKind{Name: "snapshot_failed", Budget: "reports", Numbered: true},
	)
	program.Main()
}
