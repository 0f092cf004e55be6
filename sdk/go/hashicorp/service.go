package hashicorp

import (
	"errors"
	"fmt"
	"raftframe/goroutines"
	"raftframe/goroutines/adapter"
	"raftframe/internal/shared"
	"time"

	"github.com/hashicorp/raft"
)

// Node has the arguments of raft.NewRaft, apart from the state machine. The stores survive a crash, and already have
// the first configuration, in which each server's address equals its ID.
type Node struct {
	// Config is the library's default, with the server's ID and a logger. The service may use its own, with that ID.
	Config    *raft.Config
	Logs      raft.LogStore
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore
	Transport raft.Transport
}

// Operation is the request of a client.
type Operation = goroutines.Operation

// Handler serves an operation through the service's own API, and may block. After an error the outcome is unknown,
// unless it is [goroutines.ErrRefused], or raft.ErrNotLeader at a follower.
type Handler func(Operation) (result any, err error)

// Start starts a service, at first and after each crash. It must not wait for a leader.
type Start func(Node) (*raft.Raft, Handler, error)

// Serve serves the checker with a service that makes its own *raft.Raft. Its clients are those of a workload.
func Serve(start Start) {
	// The library's known races need fast heartbeats or pipelines, and say nothing about the service.
	settings := map[string][]any{"trailing_logs": {0, 2}}
	adapter.Main(adapter.Program{Settings: settings, Calls: calls, WaitsForDisk: true}, func(node *adapter.Node) *service {
		return startService(node, start)
	})
}

type service struct {
	*replica
	handle          Handler
	ownTrailingLogs uint64
}

func startService(node *adapter.Node, start Start) *service {
	s, config := &service{replica: &replica{transport: newTransport(node)}}, newConfig(node)
	s.open(config)
	s.isCreateSlow = func() bool { return true }
	var err error
	if s.raft, s.handle, err = start(Node{config, s.disk, s.disk, s.disk, s.transport}); err != nil {
		panic(fmt.Errorf("the service does not start: %w", err))
	} else if s.raft == nil || s.handle == nil || s.onHeartbeat == nil {
		panic(shared.Unmodelled("this service; return a Handler, and the *raft.Raft that has got Node.Transport"))
	}
	tuning := s.raft.ReloadableConfig()
	s.ownTrailingLogs = tuning.TrailingLogs
	timeout := max(tuning.HeartbeatTimeout, tuning.ElectionTimeout)
	node.SetTimeouts(4*timeout, max(2*timeout/5, 100*time.Millisecond), 2*timeout)
	return s
}

func (s *service) Operate(operation Operation) (any, error) {
	wasFollower, term := s.raft.State() == raft.Follower, currentTerm(s.raft)
	result, err := s.handle(operation)
	if errors.Is(err, raft.ErrNotLeader) && wasFollower && term == currentTerm(s.raft) { // it has not led meanwhile
		err = fmt.Errorf("%w: %w", goroutines.ErrRefused, err)
	}
	return result, err
}

// Compact shortens the log of a leader, since no follower would get a snapshot with the usual TrailingLogs. Followers
// keep theirs: the library rejects an AppendEntries whose previous entry is compacted, and the runs would end there.
func (s *service) Compact() {
	tuning := s.raft.ReloadableConfig()
	if tuning.TrailingLogs = s.ownTrailingLogs; s.raft.State() == raft.Leader {
		tuning.TrailingLogs = s.TrailingLogs
	}
	must(0, s.raft.ReloadConfig(tuning))
	s.raft.Snapshot()
}

const lateSnapshot = "the transport has dropped an InstallSnapshot that was older than its receiver's state: " +
	"hashicorp/raft would roll the state machine back, and may panic, which is a failure of the library"

// Serve fails a late InstallSnapshot, as a network may. The library would roll the state machine back, and then panic
// for lack of the entries in between.
func (s *service) Serve(from string, args any) (any, error) {
	if snapshot, ok := args.(*snapshotRequest); ok && snapshot.LastLogIndex < s.raft.AppliedIndex() {
		shared.Warnings = append(shared.Warnings, shared.Problem{Error: lateSnapshot})
		return nil, errors.New("the snapshot is older than the state machine")
	}
	return s.transport.Serve(from, args)
}

func (s *service) Command(int) error  { panic("package adapter announces no commands for an Operator") }
func (s *service) CanCompact() bool   { return s.raft.AppliedIndex() > s.newest.Index }
func (s *service) View() adapter.View { return s.view(s.raft.AppliedIndex(), nil) }
