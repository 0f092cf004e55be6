package main

import (
	"fmt"
	"raftframe"
	"raftframe/goroutines"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// The library's default timeouts are random, up to twice their values. These are the longest waits that follow.
const (
	untilElection  = 4 * time.Second
	untilHeartbeat = 300 * time.Millisecond
	untilLeaseEnds = time.Second
)

// Server is one life of a server.
type Server struct {
	*Transport
	*Disk
	raft    *raft.Raft
	machine *Machine
}

// Disk is what a crash leaves.
type Disk struct {
	*raft.InmemStore
	snapshots *raft.InmemSnapshotStore
	changed   bool   // the log has changed since Show
	shownBase uint64 // the index of the snapshot at that time
}

func (d *Disk) StoreLog(entry *raft.Log) error { return d.StoreLogs([]*raft.Log{entry}) }

func (d *Disk) StoreLogs(entries []*raft.Log) error {
	d.changed = true
	return d.InmemStore.StoreLogs(entries)
}

// DeleteRange works around a bug of InmemStore: its last index becomes 2^64-1 if an empty log is compacted from 0.
func (d *Disk) DeleteRange(first, last uint64) error {
	d.changed = true
	return d.InmemStore.DeleteRange(max(first, 1), last)
}

// NewServer starts a server from its disk.
func NewServer(node *goroutines.Node) goroutines.Service {
	s, config := &Server{Transport: NewTransport(node), machine: NewMachine()}, raft.DefaultConfig()
	config.LocalID, config.Logger, config.ShutdownOnRemove = raft.ServerID(node.Node), hclog.NewNullLogger(), false
	config.PreVoteDisabled, config.MaxAppendEntries, config.TrailingLogs = !s.PreVote, s.MaxAppendEntries, s.TrailingLogs
	config.SnapshotInterval = 1000 * time.Hour // only the event compact takes one
	if node.Disk == nil {
		disk := &Disk{InmemStore: raft.NewInmemStore(), snapshots: raft.NewInmemSnapshotStore()}
		var members raft.Configuration
		for _, name := range node.Nodes {
			members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(name), Address: raft.ServerAddress(name)})
		}
		node.Disk = must(disk, raft.BootstrapCluster(config, disk, disk, disk.snapshots, s.Transport, members))
	}
	s.Disk = node.Disk.(*Disk)
	s.raft = must(raft.NewRaft(config, s.machine, s.Disk, s.Disk, s.snapshots, s.Transport))
	return s
}

// Handle reacts to an event. It returns false if the event is impossible now.
func (s *Server) Handle(event raftframe.Event) bool {
	leader, _ := s.raft.LeaderWithID()
	switch leads := s.raft.State() == raft.Leader; {
	case event.Name == "timeout" && !leads && slices.Contains(s.members(raft.Voter), s.node.Node):
		s.pass(untilElection, s.hasStood())
	case event.Name == "heartbeat" && leads:
		s.pass(untilHeartbeat, func() bool {
			return !slices.ContainsFunc(s.node.Nodes, func(to string) bool { return to != s.node.Node && !s.node.HasSent(to) })
		})
	case event.Name == "expire" && leads:
		s.pass(untilLeaseEnds, func() bool { return s.raft.State() != raft.Leader })
		s.node.LoseMessages()
	case event.Name == "expire" && leader != "": // a voter forgets its leader only when it stands itself
		s.pass(untilElection, s.hasStood())
		s.node.LoseMessages()
	case event.Name == "compact" && s.raft.AppliedIndex() > s.lastSnapshot().Index && s.machine.Last() != nil:
		go s.raft.Snapshot()
	default:
		return leads && s.lead(event)
	}
	return true
}

func (s *Server) pass(duration time.Duration, enough func() bool) {
	s.node.FailCalls(s.Patience)
	s.node.Pass(duration, enough)
}

// hasStood returns a test whether the server has asked for votes since now.
func (s *Server) hasStood() func() bool {
	before := s.requestsForVotes
	return func() bool { return s.requestsForVotes > before }
}

// lead handles the request of a client or an operator.
func (s *Server) lead(event raftframe.Event) bool {
	name := s.node.Nodes[event.Number%len(s.node.Nodes)]
	peer, address := raft.ServerID(name), raft.ServerAddress(name)
	switch event.Name {
	case "command":
		go func() {
			if s.raft.Apply(Command(event.Number), 0).Error() == nil {
				s.node.Output(map[string]any{"command": event.Number})
			}
		}()
	case "read": // as Consul reads: the leader has applied an entry of its term, and then asks a majority
		var last raft.Log
		if s.GetLog(s.raft.AppliedIndex(), &last); max(last.Term, s.lastSnapshot().Term) != s.raft.CurrentTerm() {
			return false
		}
		go func() {
			if s.raft.VerifyLeader().Error() == nil {
				s.node.Output(map[string]any{"read": event.Number, "value": s.machine.Last()})
			}
		}()
	case "transfer":
		go s.raft.LeadershipTransferToServer(peer, address)
	case "add": // a change that has to wait for another one is given up when time passes
		go s.raft.AddVoter(peer, address, 0, time.Nanosecond)
	case "remove":
		go s.raft.RemoveServer(peer, 0, time.Nanosecond)
	case "demote":
		go s.raft.DemoteVoter(peer, 0, time.Nanosecond)
	default:
		return false
	}
	return true
}

// Stop ends the library's goroutines.
func (s *Server) Stop() { s.raft.Shutdown() }

// Show sets the fields that RaftAdapter reads.
func (s *Server) Show(state *raftframe.State) {
	role, term, base, vote := s.raft.State().String(), s.raft.CurrentTerm(), s.lastSnapshot(), []byte{}
	if role == "Candidate" && s.asksForPreVotes {
		role = "PreCandidate"
	}
	if voted, _ := s.GetUint64([]byte("LastVoteTerm")); voted == term {
		vote, _ = s.Get([]byte("LastVoteCand"))
	}
	state.Set("role", role)
	state.Set("term", term)
	state.Set("vote", string(vote))
	state.Set("commit", max(s.raft.CommitIndex(), base.Index))
	state.Set("applied", s.raft.AppliedIndex())
	state.Set("snapshot", [2]uint64{base.Index, base.Term})
	state.Set("members", s.members(raft.Voter))
	state.Set("learners", s.members(raft.Nonvoter))
	state.Set("data", s.machine.Data())
	if state.Whole() || s.changed || s.shownBase != base.Index {
		log := [][2]any{}
		for entry := (raft.Log{Index: base.Index}); s.GetLog(entry.Index+1, &entry) == nil; {
			command := string(entry.Data)
			if entry.Type == raft.LogConfiguration {
				command = fmt.Sprint(raft.DecodeConfiguration(entry.Data).Servers)
			}
			log = append(log, [2]any{entry.Term, command})
		}
		state.Set("log", log)
	}
	s.changed, s.shownBase = false, base.Index
}

func (s *Server) members(suffrage raft.ServerSuffrage) (names []string) {
	for _, member := range s.raft.GetConfiguration().Configuration().Servers {
		if member.Suffrage == suffrage {
			names = append(names, string(member.ID))
		}
	}
	return names
}

func (d *Disk) lastSnapshot() raft.SnapshotMeta {
	for _, meta := range must(d.snapshots.List()) {
		return *meta
	}
	return raft.SnapshotMeta{}
}
