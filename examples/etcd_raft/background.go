package main

// With the setting slow_disk, the server uses AsyncStorageWrites. The library then sends its work to two threads, whose
// steps are the events write and apply.

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// write finishes the oldest write. It returns false if none waits.
func (s *Server) write() bool {
	if len(s.writes) == 0 {
		return false
	}
	job, snapshot := s.writes[0], raftpb.Snapshot{}
	s.writes = s.writes[1:]
	if job.Snapshot != nil {
		snapshot = *job.Snapshot
	}
	s.store(snapshot, job.Entries, raftpb.HardState{Term: job.Term, Vote: job.Vote, Commit: job.Commit}, true)
	s.route(job.Responses)
	return true
}

// applyBatch applies the oldest batch of committed entries. It returns false if none waits.
func (s *Server) applyBatch() bool {
	if len(s.batches) == 0 {
		return false
	}
	job := s.batches[0]
	s.batches = s.batches[1:]
	for _, entry := range job.Entries {
		s.apply(entry)
	}
	s.route(job.Responses)
	return true
}

// applyAll works around a bug of the library, before a snapshot arrives. The library takes the members of a snapshot at
// once, and would apply an older change that still waits on top of them.
func (s *Server) applyAll() {
	for s.applyBatch() {
	}
}

// route gives each message to a thread, to the library or to the network.
func (s *Server) route(messages []raftpb.Message) {
	for i, message := range messages {
		switch {
		case message.To == raft.LocalAppendThread:
			s.writes = append(s.writes, message)
		case message.To == raft.LocalApplyThread:
			s.batches = append(s.batches, message)
		case message.To == s.id:
			s.node.Step(message)
		case !s.step.Quiet():
			s.step.Send(name(message.To), NewMessage(&messages[i]))
		}
	}
}
