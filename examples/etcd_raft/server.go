package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math"
	"raftframe"
	"slices"
	"strconv"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// Server drives the library as its README says: write, send, apply, advance. Its application is a list of numbers.
type Server struct {
	Settings
	id    uint64
	node  *raft.RawNode
	cache *raft.MemoryStorage // what the library reads

	disk    Disk
	writing []raftpb.Entry // is lost in a restart

	applied uint64
	members raftpb.ConfState
	values  []int
	waiting []int // the commands that clients have given to this server
	reads   []raft.ReadState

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

// NewServer returns a server that has not started yet.
func NewServer(name string, servers int, settings Settings) *Server {
	server := &Server{Settings: settings}
	fmt.Sscanf(name, "s%d", &server.id)
	for id := 1; id <= servers; id++ {
		server.disk.snapshot.Metadata.ConfState.Voters = append(server.disk.snapshot.Metadata.ConfState.Voters, uint64(id))
	}
	return server
}

// Handle reacts to an event. It returns false if the event is impossible now.
func (s *Server) Handle(event raftframe.Event, step *raftframe.Step) bool {
	s.step = step
	isLeader := s.node != nil && s.node.BasicStatus().RaftState == raft.StateLeader
	number, peer := []byte(strconv.Itoa(event.Number)), uint64(event.Number+1)
	switch event.Name {
	case "start", "restart":
		s.start()
	case "timeout":
		if isLeader {
			return false
		}
		s.node.Campaign()
	case "heartbeat":
		if !isLeader {
			return false
		}
		s.node.Tick()
	case "command":
		if !isLeader || s.node.Propose(number) != nil {
			return false
		}
		s.waiting = append(s.waiting, event.Number)
	case "read":
		s.node.ReadIndex(number)
	case "compact":
		if s.applied == s.disk.snapshot.Metadata.Index {
			return false
		}
		s.finishWriting()
		s.compact()
	case "transfer":
		s.node.TransferLeader(peer)
	case "expire": // the library's own timer is off, and would give a transfer up
		if s.node.BasicStatus().LeadTransferee == raft.None {
			return false
		}
		s.node.TransferLeader(s.id)
	case "add":
		s.node.ProposeConfChange(raftpb.ConfChange{Type: raftpb.ConfChangeAddNode, NodeID: peer})
	case "remove", "demote":
		if len(s.members.Voters) == 1 {
			return false // the library panics without voters
		}
		change := raftpb.ConfChange{Type: raftpb.ConfChangeRemoveNode, NodeID: peer}
		if event.Name == "demote" {
			change.Type = raftpb.ConfChangeAddLearnerNode
		}
		s.node.ProposeConfChange(change)
	case "message":
		var wrapped struct {
			Data []byte `json:"data"`
		}
		event.DecodeMessage(&wrapped)
		var message raftpb.Message
		must(message.Unmarshal(wrapped.Data))
		s.node.Step(message)
	}
	s.finishWriting() // of the event before
	for s.node.HasReady() {
		s.work(s.node.Ready())
	}
	return true
}

// start makes the node from what is on disk.
func (s *Server) start() {
	s.writing, s.waiting, s.reads = nil, nil, nil
	s.cache = raft.NewMemoryStorage()
	s.restore(s.disk.snapshot)
	s.cache.SetHardState(s.disk.state)
	s.cache.Append(s.disk.entries)
	node, err := raft.NewRawNode(&raft.Config{
		ID: s.id, Storage: storage{s.cache, s.members}, Applied: s.applied, PreVote: s.PreVote, StepDownOnRemoval: true,
		ElectionTick:  math.MaxInt32, // only the event timeout starts an election
		HeartbeatTick: 1, MaxSizePerMsg: 4096, MaxInflightMsgs: 256,
		Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	})
	must(err)
	s.node = node
}

// work handles one batch. The numbers are those of the steps in the library's README.
func (s *Server) work(ready raft.Ready) {
	s.finishWriting() // of the batch before

	// 1. Write the snapshot, entries and HardState.
	if !raft.IsEmptySnap(ready.Snapshot) {
		s.disk.snapshot, s.disk.entries = ready.Snapshot, nil
		s.restore(ready.Snapshot)
	}
	s.writing = ready.Entries
	if !s.sendEarly {
		s.finishWriting()
	}
	if !raft.IsEmptyHardState(ready.HardState) {
		s.disk.state = ready.HardState
		s.cache.SetHardState(ready.HardState)
	}
	s.cache.Append(ready.Entries)
	s.changed.log = s.changed.log || len(ready.Entries) > 0

	// 2. Send messages. "Messages may be sent while entries from the same batch are being persisted."
	for i := 0; i < len(ready.Messages) && !s.step.Quiet(); i++ {
		s.step.Send(name(ready.Messages[i].To), NewMessage(&ready.Messages[i]))
	}

	// 3. Apply committed entries.
	for _, entry := range ready.CommittedEntries {
		s.apply(entry)
	}
	s.reads = slices.DeleteFunc(append(s.reads, ready.ReadStates...), s.answerRead)

	// 4. Ask for the next batch.
	s.node.Advance(ready)
	for _, message := range ready.Messages {
		if message.Type == raftpb.MsgSnap {
			s.node.ReportSnapshot(message.To, raft.SnapshotFinish)
		}
	}
}

func (s *Server) apply(entry raftpb.Entry) {
	s.applied = entry.Index
	if entry.Type == raftpb.EntryConfChange {
		var change raftpb.ConfChange
		must(change.Unmarshal(entry.Data))
		s.members, s.changed.members = *s.node.ApplyConfChange(change), true
	} else if number, err := strconv.Atoi(string(entry.Data)); err == nil {
		s.values, s.changed.values = append(s.values, number), true
		if place := slices.Index(s.waiting, number); place >= 0 {
			s.waiting = slices.Delete(s.waiting, place, place+1)
			s.step.Output(map[string]int{"command": number})
		}
	}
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

// compact replaces the applied entries by a snapshot.
func (s *Server) compact() {
	data, err := json.Marshal(s.values)
	must(err)
	snapshot, err := s.cache.CreateSnapshot(s.applied, &s.members, data)
	must(err)
	must(s.cache.Compact(s.applied))
	s.disk.entries = s.disk.entries[s.applied-s.disk.snapshot.Metadata.Index:]
	s.disk.snapshot, s.changed.log = snapshot, true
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

// storage knows the members from the beginning, before there is a snapshot.
type storage struct {
	*raft.MemoryStorage
	members raftpb.ConfState
}

func (s storage) InitialState() (raftpb.HardState, raftpb.ConfState, error) {
	state, _, err := s.MemoryStorage.InitialState()
	return state, s.members, err
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
