// Package hashicorp runs your state machine on github.com/hashicorp/raft, unchanged, for raftframe's RaftAdapter.
package hashicorp

import (
	"fmt"
	"os"
	"raftframe/goroutines/adapter"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Application is your state machine.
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
	*transport
	*disk
	raft *raft.Raft
	app  Application
	fsm  *slowFSM
}

// Main serves the checker. It calls newApplication at each start of a server.
func Main(newApplication func() Application) { MainWith(newApplication) }

// MainWith is Main with further faults.
func MainWith(newApplication func() Application, options ...Option) {
	settings := map[string][]any{"prevote": {true, false}, "max_append_entries": {64, 1}, "trailing_logs": {0, 2}, "pipelines": {false, true}, "fast_heartbeats": {true, false}}
	program := adapter.Program{Settings: settings, Calls: calls, Election: 4 * time.Second, Heartbeat: 400 * time.Millisecond, Lease: 2 * time.Second, Transfer: 2 * time.Second, WaitsForDisk: true}
	for _, option := range options {
		option(&program)
	}
	adapter.Main(program, func(node *adapter.Node) *server { return start(node, newApplication()) })
}

func start(node *adapter.Node, app Application) *server {
	s, config := &server{transport: newTransport(node), app: app}, raft.DefaultConfig()
	config.LocalID, config.Logger, config.ShutdownOnRemove = raft.ServerID(node.Name()), hclog.NewNullLogger(), false
	config.PreVoteDisabled, config.MaxAppendEntries, config.TrailingLogs = !s.PreVote, s.MaxAppendEntries, s.TrailingLogs
	config.SnapshotInterval = 1000 * time.Hour         // only the event compact takes one
	config.LeaderLeaseTimeout = config.ElectionTimeout // so one step can end a transfer, and not the lease
	if os.Getenv("RAFTFRAME_REPLAY") != "" {           // a mutex would change the order of goroutines
		config.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, DisableTime: true, Mutex: hclog.NoopLocker{}})
	}
	if s.disk = openDisk(node); s.version == 0 && slices.Contains(node.Founders(), node.Name()) {
		var members raft.Configuration
		for _, name := range node.Founders() {
			members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(name), Address: raft.ServerAddress(name)})
		}
		must(0, raft.BootstrapCluster(config, s.disk, s.disk, s.disk, s.transport, members))
	}
	s.fsm = &slowFSM{FSM: app, node: node}
	s.raft = must(raft.NewRaft(config, s.fsm.withInterfaces(), s.disk, s.disk, s.disk, s.transport))
	return s
}

func (s *server) Command(number int) error { return s.raft.Apply(s.app.Command(number), 0).Error() }
func (s *server) CanCompact() bool {
	return s.applied() > s.newest.Index && s.app.Last() != nil
}
func (s *server) Compact() { s.raft.Snapshot() }
func (s *server) Stop()    { s.raft.Shutdown(); s.DisconnectAll() }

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
	return s.raft.State() != raft.Leader || max(last.Term, s.newest.Term) == s.raft.CurrentTerm()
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

func (s *server) View() adapter.View {
	if s.hasFailed && s.raft.State() != raft.Leader { // a pause can come before the leader steps down
		s.writing, s.hasFailed, s.version = nil, false, s.version+1
	}
	view := adapter.View{
		Role: s.raft.State().String(), Term: s.term, Commit: s.raft.CommitIndex(), Applied: s.applied(),
		Leader: string(s.raft.Leader()), SnapshotIndex: s.newest.Index, SnapshotTerm: s.newest.Term, Data: s.app.Data(), LogVersion: s.version,
	}
	if vote, _ := s.Get([]byte("LastVoteCand")); must(s.GetUint64([]byte("LastVoteTerm"))) == view.Term && !s.isVoting {
		view.Vote = string(vote)
	}
	for _, member := range s.raft.GetConfiguration().Configuration().Servers {
		if member.Suffrage == raft.Voter {
			view.Members = append(view.Members, string(member.ID))
		} else {
			view.Learners = append(view.Learners, string(member.ID))
		}
	}
	return view
}

func (s *server) Log() (log []adapter.Entry) {
	for entry := (raft.Log{Index: s.newest.Index}); s.shownEntry(entry.Index+1, &entry); {
		command := string(entry.Data)
		if entry.Type == raft.LogConfiguration {
			command = fmt.Sprint(raft.DecodeConfiguration(entry.Data).Servers)
		}
		log = append(log, adapter.Entry{Term: entry.Term, Command: command})
	}
	return log
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
