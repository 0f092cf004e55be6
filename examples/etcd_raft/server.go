package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"raftframe"
	"slices"
	"strconv"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// Server drives the library as its README says: write, send, apply, advance. Its application is a list of numbers.
type Server struct {
	Settings
	id    uint64
	size  uint64 // the number of servers, members or not
	node  *raft.RawNode
	cache *raft.MemoryStorage // what the library reads

	disk    Disk
	writing []raftpb.Entry   // is lost in a restart, like the next two
	writes  []raftpb.Message // wait for the event write
	batches []raftpb.Message // wait for the event apply

	applied uint64
	members raftpb.ConfState
	values  []int
	waiting []int // the commands that clients have given to this server
	reads   []raft.ReadState

	isSnapshotReady bool // with SlowSnapshots, the library has asked once

	step    *raftframe.Step // of the current event
	changed Changed
}

// Changed names the costly fields that Show has to set again.
type Changed struct{ log, members, values bool }

// Disk is what a restart leaves. Its entries follow the snapshot.
type Disk struct {
	state    raftpb.HardState
	snapshot raftpb.Snapshot
	entries  []raftpb.Entry
}

// NewServer returns a server that has not started yet. The first voters are in no log, so an outsider knows them too.
func NewServer(name string, servers int, settings Settings) *Server {
	server := &Server{Settings: settings, size: uint64(servers)}
	fmt.Sscanf(name, "s%d", &server.id)
	for id := 1; id <= servers-settings.Outsiders; id++ {
		server.disk.snapshot.Metadata.ConfState.Voters = append(server.disk.snapshot.Metadata.ConfState.Voters, uint64(id))
	}
	return server
}

// Handle reacts to an event. It returns false if the event is impossible now.
func (s *Server) Handle(event raftframe.Event, step *raftframe.Step) bool {
	s.step = step
	var before raft.BasicStatus
	if s.node != nil {
		before = s.node.BasicStatus()
	}
	if !s.tell(event, before) {
		return false
	}
	s.finishWriting() // of the event before
	s.workAll()
	if before.LeadTransferee != raft.None && !s.isUnaided {
		s.leaveJoint()
	}
	return true
}

// tell gives an event to the library. If the event is impossible, it changes nothing and returns false.
func (s *Server) tell(event raftframe.Event, status raft.BasicStatus) bool {
	isLeader := status.RaftState == raft.StateLeader
	number, peer := []byte(strconv.Itoa(event.Number)), uint64(event.Number+1)
	switch event.Name {
	case "start", "restart":
		s.start()
	case "timeout":
		return !isLeader && s.stand()
	case "tick":
		if status.RaftState != raft.StateFollower {
			return false
		}
		s.wait(electionTicks / 4)
	case "elapse":
		s.failSnapshots()
		s.wait(elapseTicks - *s.elapsed()%elapseTicks)
	case "heartbeat":
		if !isLeader {
			return false
		}
		s.failSnapshots()
		s.beat()
	case "command":
		if s.node.Propose(number) != nil {
			return false
		}
		s.waiting = append(s.waiting, event.Number)
	case "read":
		s.node.ReadIndex(number)
	case "compact":
		return s.compact()
	case "transfer":
		s.node.TransferLeader(peer)
	case "expire_leader", "expire_quorum", "expire_transfer":
		return s.expire(event.Name, status)
	case "write":
		return s.write()
	case "apply":
		return s.applyBatch()
	case "add", "remove", "demote":
		return s.changeMember(event.Name, peer)
	case "change_voters":
		return isLeader && s.changeVoters(event.Number)
	case "unreachable":
		if !isLeader || peer == s.id {
			return false
		}
		s.node.ReportUnreachable(peer)
	case "snapshot_failed":
		if !slices.Contains(s.awaitedSnapshots(), peer) {
			return false
		}
		s.node.ReportSnapshot(peer, raft.SnapshotFailure)
	case "message":
		s.receive(Unwrap(event), status.Term)
	}
	return true
}

// receive gives a message to the library, which has the given term.
func (s *Server) receive(message raftpb.Message, term uint64) {
	if message.Type == raftpb.MsgSnap && !s.isUnaided {
		s.applyAll()
	}
	s.node.Step(message)
	if message.Term < term && !s.PreVote && !s.CheckQuorum && !s.isUnaided {
		s.tellTerm(message, term)
	}
}

// failSnapshots lets the transport give up the snapshots that are on their way.
func (s *Server) failSnapshots() {
	for _, peer := range s.awaitedSnapshots() {
		s.node.ReportSnapshot(peer, raft.SnapshotFailure)
	}
}

// awaitedSnapshots returns the peers whose snapshot is on its way.
func (s *Server) awaitedSnapshots() (peers []uint64) {
	if s.AwaitsSnapshots {
		s.node.WithProgress(func(id uint64, _ raft.ProgressType, progress tracker.Progress) {
			if progress.State == tracker.StateSnapshot {
				peers = append(peers, id)
			}
		})
	}
	return peers
}

// start makes the node from what is on disk.
func (s *Server) start() {
	s.writing, s.writes, s.batches, s.waiting, s.reads = nil, nil, nil, nil, nil
	s.disk.state.Commit = max(s.disk.state.Commit, s.disk.snapshot.Metadata.Index) // its write may have been lost
	s.cache = raft.NewMemoryStorage()
	s.restore(s.disk.snapshot)
	s.cache.SetHardState(s.disk.state)
	s.cache.Append(s.disk.entries)
	s.isSnapshotReady = false
	reading := raft.ReadOnlySafe
	if s.hasLease {
		reading = raft.ReadOnlyLeaseBased
	}
	node, err := raft.NewRawNode(&raft.Config{
		ID: s.id, Storage: storage{s.cache, s}, Applied: s.applied, PreVote: s.PreVote, StepDownOnRemoval: true,
		CheckQuorum: s.CheckQuorum, AsyncStorageWrites: s.SlowDisk, ElectionTick: electionTicks,
		HeartbeatTick: 1, MaxSizePerMsg: s.MaxSizePerMsg, MaxInflightMsgs: s.MaxInflightMsgs, MaxInflightBytes: s.MaxInflightBytes,
		MaxUncommittedEntriesSize: s.MaxUncommittedEntriesSize, MaxCommittedSizePerReady: s.MaxCommittedSizePerReady,
		DisableProposalForwarding: !s.Forwarding, ReadOnlyOption: reading, Logger: silent,
	})
	must(err)
	s.node = node
}

func (s *Server) workAll() {
	for s.node.HasReady() {
		s.work(s.node.Ready())
	}
	s.reads = slices.DeleteFunc(s.reads, s.answerRead)
}

// work handles one batch. With a slow disk, its writes and its committed entries are among the messages.
func (s *Server) work(ready raft.Ready) {
	s.changed.log = s.changed.log || len(ready.Entries) > 0
	if !raft.IsEmptySnap(ready.Snapshot) {
		s.changed.log, s.changed.members = true, true
	}
	s.reads = append(s.reads, ready.ReadStates...)
	if s.SlowDisk {
		s.route(ready.Messages)
	} else {
		s.store(ready.Snapshot, ready.Entries, ready.HardState, ready.MustSync)
		s.route(ready.Messages)
		for _, entry := range ready.CommittedEntries {
			s.apply(entry)
		}
		s.node.Advance(ready)
	}
	for _, message := range ready.Messages {
		if message.Type == raftpb.MsgSnap && !s.AwaitsSnapshots {
			s.node.ReportSnapshot(message.To, raft.SnapshotFinish)
		}
	}
}

// store writes one batch. "Messages may be sent while entries from the same batch are being persisted", says the README.
// Without mustSync, only the commit index is sure to reach the disk.
func (s *Server) store(snapshot raftpb.Snapshot, entries []raftpb.Entry, state raftpb.HardState, mustSync bool) {
	s.finishWriting() // of the batch before
	if !raft.IsEmptySnap(snapshot) {
		s.disk.snapshot, s.disk.entries = snapshot, nil
		s.restore(snapshot)
	}
	s.writing = entries
	if mustSync && (!s.sendsEarly || !raft.IsEmptyHardState(state)) { // entries go first, and HardState before any message
		s.finishWriting()
	}
	if !raft.IsEmptyHardState(state) {
		s.disk.state.Commit = state.Commit
		if mustSync {
			s.disk.state = state
		}
		s.cache.SetHardState(state)
	}
	s.cache.Append(entries)
}

func (s *Server) apply(entry raftpb.Entry) {
	if s.SlowDisk && entry.Index <= s.applied {
		return // a snapshot has overtaken it
	} else if entry.Index != s.applied+1 {
		panic(fmt.Sprintf("entry %d is to be applied after entry %d", entry.Index, s.applied))
	}
	if entry.Type != raftpb.EntryNormal {
		change := changeIn(entry)
		s.members, s.changed.members = *s.node.ApplyConfChange(change), true
	} else if number, err := strconv.Atoi(string(entry.Data)); err == nil {
		if !slices.Contains(s.values, number) { // else its client has repeated it
			s.values, s.changed.values = append(s.values, number), true
		}
		if place := slices.Index(s.waiting, number); place >= 0 {
			s.waiting = slices.Delete(s.waiting, place, place+1)
			s.step.Output(map[string]int{"command": number})
		}
	}
	s.applied = entry.Index // only now: ApplyConfChange may ask for a snapshot, which must fit the members
}

// answerRead answers a read with the last value, and returns true, if its index is applied.
func (s *Server) answerRead(read raft.ReadState) bool {
	if read.Index > s.applied {
		return false
	}
	number, _ := strconv.Atoi(string(read.RequestCtx))
	reply := map[string]int{"read": number}
	if len(s.values) > 0 {
		reply["value"] = s.values[len(s.values)-1]
	}
	s.step.Output(reply)
	return true
}

// compact replaces the applied entries by a snapshot. It returns false if there are none.
func (s *Server) compact() bool {
	if s.applied == s.disk.snapshot.Metadata.Index {
		return false
	}
	s.finishWriting()
	data, err := json.Marshal(s.values)
	must(err)
	snapshot, err := s.cache.CreateSnapshot(s.applied, &s.members, data)
	must(err)
	must(s.cache.Compact(s.applied))
	s.disk.entries = s.disk.entries[s.applied-s.disk.snapshot.Metadata.Index:]
	s.disk.snapshot, s.changed.log = snapshot, true
	return true
}

// restore takes the application and the members from a snapshot.
func (s *Server) restore(snapshot raftpb.Snapshot) {
	if !raft.IsEmptySnap(snapshot) {
		must(s.cache.ApplySnapshot(snapshot))
	}
	s.applied, s.members, s.values = snapshot.Metadata.Index, snapshot.Metadata.ConfState, []int{}
	s.changed = Changed{log: true, members: true, values: true}
	if len(snapshot.Data) > 0 {
		must(json.Unmarshal(snapshot.Data, &s.values))
	}
}

// finishWriting puts the entries that are being written onto the disk. They replace those from the same index on.
func (s *Server) finishWriting() {
	if len(s.writing) > 0 {
		kept := s.writing[0].Index - 1 - s.disk.snapshot.Metadata.Index
		s.disk.entries = append(s.disk.entries[:kept:kept], s.writing...)
		s.writing = nil
	}
}

// storage adds what the server knows of the members.
type storage struct {
	*raft.MemoryStorage
	server *Server
}

// InitialState knows the members from the beginning, before there is a snapshot.
func (s storage) InitialState() (raftpb.HardState, raftpb.ConfState, error) {
	state, _, err := s.MemoryStorage.InitialState()
	return state, s.server.members, err
}

// Snapshot returns a snapshot for a follower. The library ignores one that does not list its receiver, and the leader
// would send it for ever. So a member that was added after the stored snapshot gets a new one.
func (s storage) Snapshot() (raftpb.Snapshot, error) {
	if s.server.SlowSnapshots {
		if s.server.isSnapshotReady = !s.server.isSnapshotReady; s.server.isSnapshotReady {
			return raftpb.Snapshot{}, raft.ErrSnapshotTemporarilyUnavailable
		}
	}
	stored, err := s.MemoryStorage.Snapshot()
	listed := everybody(stored.Metadata.ConfState)
	isMissing := func(id uint64) bool { return !slices.Contains(listed, id) }
	if err != nil || raft.IsEmptySnap(stored) || !slices.ContainsFunc(everybody(s.server.members), isMissing) {
		return stored, err
	}
	term, err := s.Term(s.server.applied)
	must(err)
	data, err := json.Marshal(s.server.values)
	metadata := raftpb.SnapshotMetadata{Index: s.server.applied, Term: term, ConfState: s.server.members}
	return raftpb.Snapshot{Data: data, Metadata: metadata}, err
}

// logger does not even format the frequent lines. It still panics where the library wants to.
type logger struct{ *raft.DefaultLogger }

func (logger) Infof(string, ...any) {}

var silent = logger{&raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)}}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
