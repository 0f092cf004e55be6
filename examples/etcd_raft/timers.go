package main

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// electionTicks is the election timeout. It is so long that no run has enough heartbeats to make one.
const electionTicks = 1000

// elapseTicks is the length of the event elapse.
const elapseTicks = electionTicks / 4

// wait lets time pass, and then fires the timers that are due. The library's random timeout is set to its least value.
func (s *Server) wait(ticks int) {
	timeout := privateAs[int](s.node, "raft", "randomizedElectionTimeout")
	*timeout = min(*timeout, electionTicks)
	*s.elapsed() = min(*s.elapsed()+ticks, electionTicks) - 1
	s.node.Tick()
}

// beat fires the heartbeat timer. A lease must run out, so with one, each heartbeat takes a part of the election timeout.
func (s *Server) beat() {
	if s.hasLease {
		s.wait(electionTicks / 8)
	} else {
		s.node.Tick()
	}
}

// stand fires the election timer. It returns false if the server does not stand, as a learner does not.
func (s *Server) stand() bool {
	before := *s.elapsed()
	if s.wait(electionTicks); !s.node.HasReady() {
		*s.elapsed() = before
	}
	return s.node.HasReady()
}

// ticksLeft returns the number of events tick after which the server campaigns, or 0 if its timer has no effect.
func (s *Server) ticksLeft(status raft.BasicStatus) int {
	isVoter := slices.Contains(s.members.Voters, s.id) || slices.Contains(s.members.VotersOutgoing, s.id)
	if status.RaftState == raft.StateLeader || !isVoter || s.SlowDisk && s.isBehindItsLog(status) {
		return 0
	}
	return max(1, (electionTicks-*s.elapsed()+elapseTicks-1)/elapseTicks)
}

// isBehindItsLog tells whether a snapshot or a committed membership change waits. The library does not campaign then.
func (s *Server) isBehindItsLog(status raft.BasicStatus) bool {
	if *privateAs[*raftpb.Snapshot](s.node, "raft", "raftLog", "unstable", "snapshot") != nil {
		return true
	}
	isWaiting := func(entry raftpb.Entry) bool { return entry.Type != raftpb.EntryNormal && entry.Index <= status.Commit }
	return status.Applied < status.Commit && slices.ContainsFunc(s.entriesAfter(status.Applied), isWaiting)
}

// elapsed returns the library's election timer.
func (s *Server) elapsed() *int { return privateAs[int](s.node, "raft", "electionElapsed") }

// expire lets an election timeout pass, but starts no election. It returns false if the event would change nothing.
func (s *Server) expire(event string, status raft.BasicStatus) bool {
	isLeader, transfers := status.RaftState == raft.StateLeader, status.LeadTransferee != raft.None
	switch {
	case event == "expire_leader" && s.CheckQuorum && !isLeader && status.Lead != raft.None && *s.elapsed() < electionTicks:
		*s.elapsed() = electionTicks
	case event == "expire_transfer" && transfers && s.CheckQuorum: // the timer would check the quorum too
		s.node.TransferLeader(s.id)
	case event == "expire_quorum" && isLeader && s.hasLease: // the first check still counts earlier responses
		s.wait(electionTicks)
		if s.node.BasicStatus().RaftState == raft.StateLeader {
			s.wait(electionTicks)
		}
	case event == "expire_transfer" && transfers, event == "expire_quorum" && isLeader && s.CheckQuorum:
		s.wait(electionTicks)
	default:
		return false
	}
	return true
}
