// Package hashicorp runs your code on github.com/hashicorp/raft 1.7 or 1.8, with a simulated transport and disk.
//
//   - [ServiceSystem] and [Serve] test a whole service through its own reads and writes.
//   - [ApplicationSystem] and [Main] test the library with your state machine, for raftframe's RaftAdapter.
//   - Package fsmtest tests a state machine alone.
package hashicorp

import (
	"raftframe/goroutines/adapter"
	"raftframe/internal/shared"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Application is your state machine. All servers must return equal responses from Apply.
type Application interface {
	raft.FSM
	// Command returns the command with a number. It must differ from all others.
	Command(number int) []byte
	// Last returns the number of the last command that was applied, or nil. It is the result of a read.
	Last() any
	// Data returns the state as a value for encoding/json. Servers that have applied the same entries must agree on it.
	Data() any
}

type server struct {
	*replica
	app Application
	fsm *watchedFSM
}

// Main serves the checker. It calls newApplication at each start of a server.
func Main(newApplication func() Application) { MainWith(newApplication) }

// MainWith is Main with options.
func MainWith(newApplication func() Application, options ...Option) {
	settings := map[string][]any{"prevote": {true, false}, "max_append_entries": {64, 1}, "trailing_logs": {0, 2}, "pipelines": {false, true}, "fast_heartbeats": {true, false}}
	program := adapter.Program{Settings: settings, Calls: calls, Election: 4 * time.Second, Heartbeat: 400 * time.Millisecond, Lease: 2 * time.Second, Transfer: 2 * time.Second, WaitsForDisk: true}
	program.SlowApply = shared.IsEnabled("slow_apply")
	for _, option := range options {
		option(&program)
	}
	adapter.Main(program, func(node *adapter.Node) *server {
		s := start(node, newApplication())
		s.isCreateSlow = func() bool { return program.SlowApply && s.fsm.takeSnapshotMark() }
		return s
	})
}

func start(node *adapter.Node, app Application) *server {
	s, config := &server{replica: &replica{transport: newTransport(node)}, app: app}, newConfig(node)
	config.ShutdownOnRemove = false
	config.PreVoteDisabled, config.MaxAppendEntries, config.TrailingLogs = !s.PreVote, s.MaxAppendEntries, s.TrailingLogs
	config.SnapshotInterval = 1000 * time.Hour         // only the event compact takes one
	config.LeaderLeaseTimeout = config.ElectionTimeout // so one step can end a transfer, and not the lease
	s.open(config)
	s.fsm, s.records.machine = &watchedFSM{FSM: app, node: node, disk: s.disk}, &Machine{} // the field data has the state
	s.raft = must(raft.NewRaft(config, s.fsm.withInterfaces(), s.disk, s.disk, s.disk, s.transport))
	return s
}

func (s *server) Command(number int) error { return s.raft.Apply(s.app.Command(number), 0).Error() }
func (s *server) CanCompact() bool {
	return s.applied() > s.newest.Index && s.app.Last() != nil
}

// applied returns the index of the state machine. The library counts an entry as soon as it has handed it over.
func (s *server) applied() uint64 {
	if s.fsm.waiting > 0 {
		return s.fsm.waiting - 1
	}
	return s.raft.AppliedIndex()
}

// CanRead and Read do what Consul does: the leader has applied an entry of its term, and then asks a majority.
func (s *server) CanRead() bool {
	var last raft.Log
	s.GetLog(s.applied(), &last)
	return s.raft.State() != raft.Leader || max(last.Term, s.newest.Term) == currentTerm(s.raft)
}

func (s *server) Read() (any, error) {
	hasLed := s.raft.State() == raft.Leader
	err := s.raft.VerifyLeader().Error()
	if !hasLed && s.raft.State() == raft.Leader { // it has won meanwhile, and may not have caught up
		return nil, raft.ErrNotLeader
	}
	return s.app.Last(), err
}

func (s *server) Transfer(to string) {
	s.raft.LeadershipTransferToServer(raft.ServerID(to), raft.ServerAddress(to)).Error()
}

// Change is given up when time passes, if it has to wait for another one.
func (s *server) Change(kind, name string) {
	switch id := raft.ServerID(name); {
	case kind == "add":
		s.raft.AddVoter(id, raft.ServerAddress(name), 0, time.Nanosecond).Error()
	case kind == "remove":
		s.raft.RemoveServer(id, 0, time.Nanosecond).Error()
	case slices.Contains(s.View().Members, name):
		s.raft.DemoteVoter(id, 0, time.Nanosecond).Error()
	default:
		s.raft.AddNonvoter(id, raft.ServerAddress(name), 0, time.Nanosecond).Error()
	}
}

func (s *server) View() adapter.View { return s.view(s.applied(), s.app.Data()) }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
