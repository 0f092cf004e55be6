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

	service *service
}

// Compare makes the test compare the servers: their states after each entry and each Restore, and their responses to
// each command. Call it in [Start], before or after raft.NewRaft.
func (n Node) Compare(machine Machine) {
	if machine.State == nil || n.service.handle != nil {
		panic(shared.Unmodelled("this call of Node.Compare; give a Machine with a State, before the start function returns"))
	}
	n.service.machine = &machine
}

// Folder returns a real folder for the files of the state machine, and of the stores in [Node.UseStores]. See [goroutines.Node.Folder].
func (n Node) Folder() string { return n.service.node.Folder() }

// MakeLogsMonotonic makes Logs a raft.MonotonicLogStore, which rejects a gap as raft-wal does. Call it in [Start].
func (n Node) MakeLogsMonotonic() { n.service.isMonotonic = true }

// Operation is the request of a client.
type Operation = goroutines.Operation

// Handler serves an operation through the service's own API, and may block. After an error the outcome is unknown,
// unless it is [goroutines.ErrRefused], or raft.ErrNotLeader at a follower.
type Handler func(Operation) (result any, err error)

// Start starts a service, at first and after each crash. It must not wait for a leader.
type Start func(Node) (*raft.Raft, Handler, error)

// Serve serves the checker with a service that makes its own *raft.Raft. Its clients are those of a workload. The
// transport and the stores avoid the known bugs of the library.
func Serve(start Start) {
	settings := map[string][]any{"trailing_logs": {0, 2}}
	adapter.Main(adapter.Program{Settings: settings, Calls: calls, WaitsForDisk: true}, func(node *adapter.Node) *service {
		return startService(node, start)
	})
}

type service struct {
	*replica
	handle          Handler
	ownTrailingLogs uint64
	machine         *Machine // nil unless replicas are compared
	voters          []string // at the end of the last step
	watched         *raft.Raft
	private         private // of watched
}

const uncompared = "the states of the servers and the responses of Apply are not compared; call Node.Compare in the start function"

func startService(node *adapter.Node, start Start) *service {
	s, config := &service{replica: &replica{transport: newTransport(node)}}, newConfig(node)
	s.open(config)
	s.isCreateSlow = func() bool { return true }
	s.onNewRaft, s.reads = s.watch, &readGuard{}
	s.avoidBugs()
	var err error
	if s.raft, s.handle, err = start(Node{config, s.disk, s.disk, s.disk, s.transport, s}); err != nil {
		panic(fmt.Errorf("the service does not start: %w", err))
	} else if s.raft == nil || s.handle == nil || s.onHeartbeat == nil {
		panic(shared.Unmodelled("this service; return a Handler, and the *raft.Raft that uses Node.Transport"))
	}
	s.watch(s.raft)
	if s.records.start(s.machine, s.newest.Index); s.machine == nil {
		warn(uncompared)
	}
	tuning := s.raft.ReloadableConfig()
	s.ownTrailingLogs = tuning.TrailingLogs
	timeout := max(tuning.HeartbeatTimeout, tuning.ElectionTimeout)
	node.SetTimeouts(4*timeout, max(2*timeout/5, 100*time.Millisecond), 2*timeout)
	return s
}

// watch puts this package between the library and the state machine, and into the library's main loop.
func (s *service) watch(r *raft.Raft) {
	if r == nil || r == s.watched {
		return
	}
	fields, ok := privateOf(r)
	if !ok {
		panic(shared.Unmodelled("a service on this version of hashicorp/raft; use 1.7 or 1.8"))
	}
	s.watched, s.private = r, fields
	*fields.fsm = (&watchedFSM{FSM: *fields.fsm, node: s.node, disk: s.disk}).withInterfaces()
	*fields.now = func() time.Time { s.watchMainLoop(); return time.Now() }
}

func (s *service) Operate(operation Operation) (any, error) {
	wasFollower, term := s.raft.State() == raft.Follower, currentTerm(s.raft)
	guarded := s.reads.begin()
	defer s.reads.end(guarded)
	result, err := s.handle(operation)
	if err == nil {
		return result, s.awaitMajority(guarded)
	}
	if errors.Is(err, raft.ErrNotLeader) && wasFollower && term == currentTerm(s.raft) { // it has not led meanwhile
		err = fmt.Errorf("%w: %w", goroutines.ErrRefused, err)
	}
	return result, err
}

// Compact shortens the log of a leader, since no follower would get a snapshot with the usual TrailingLogs.
func (s *service) Compact() {
	tuning := s.raft.ReloadableConfig()
	if tuning.TrailingLogs = s.ownTrailingLogs; s.raft.State() == raft.Leader {
		tuning.TrailingLogs = s.TrailingLogs
	}
	must(0, s.raft.ReloadConfig(tuning))
	s.raft.Snapshot()
}

func (s *service) Command(int) error { panic("package adapter announces no commands for an Operator") }
func (s *service) CanCompact() bool  { return s.raft.AppliedIndex() > s.newest.Index }

// View also releases results, since it is called at the end of each step.
func (s *service) View() adapter.View {
	view := s.view(s.raft.AppliedIndex(), nil)
	s.voters = view.Members
	s.reads.release(s.node.Name(), s.voters, view.Role == "Leader")
	return view
}
