package main

import (
	"slices"
	"strings"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// changeMember proposes to add, remove or demote one server, without a joint configuration.
func (s *Server) changeMember(verb string, peer uint64) bool {
	change := raftpb.ConfChange{Type: raftpb.ConfChangeAddNode, NodeID: peer}
	if verb != "add" && len(s.members.Voters) == 1 {
		return false // the library panics without voters
	}
	switch verb {
	case "remove":
		change.Type = raftpb.ConfChangeRemoveNode
	case "demote":
		change.Type = raftpb.ConfChangeAddLearnerNode
	}
	s.node.ProposeConfChange(change)
	return true
}

// changeVoters proposes a joint configuration that the library leaves by itself. Each bit of mask is a new voter.
func (s *Server) changeVoters(mask int) bool {
	change := raftpb.ConfChangeV2{Transition: raftpb.ConfChangeTransitionJointImplicit}
	leaving := raftpb.ConfChangeRemoveNode
	if s.KeepsLearners {
		leaving = raftpb.ConfChangeAddLearnerNode
	}
	for id := uint64(1); id <= s.size; id++ {
		isWanted, isVoter := mask>>(id-1)&1 == 1, slices.Contains(s.members.Voters, id)
		if isWanted && !isVoter {
			change.Changes = append(change.Changes, raftpb.ConfChangeSingle{Type: raftpb.ConfChangeAddNode, NodeID: id})
		} else if isVoter && !isWanted {
			change.Changes = append(change.Changes, raftpb.ConfChangeSingle{Type: leaving, NodeID: id})
		}
	}
	if mask == 0 || mask>>s.size != 0 || len(change.Changes) == 0 {
		return false
	}
	s.node.ProposeConfChange(change)
	return true
}

// leaveJoint works around a bug of the library, after a transfer has failed. The library proposes to leave a joint
// configuration only when it applies an entry, and drops the proposal during a transfer. README.md has the run.
func (s *Server) leaveJoint() {
	status := s.node.BasicStatus()
	last, _ := s.cache.LastIndex()
	isStuck := len(s.members.VotersOutgoing) > 0 && s.applied == last
	if isStuck && status.RaftState == raft.StateLeader && status.LeadTransferee == raft.None {
		s.node.ProposeConfChange(nil)
		s.workAll()
	}
}

// tellTerm works around a bug of the library without PreVote and CheckQuorum. It ignores a leader of an earlier term,
// and relies on its own election to tell that leader the term. But a server that is no voter never stands.
func (s *Server) tellTerm(stale raftpb.Message, term uint64) {
	isVoter := slices.Contains(s.members.Voters, s.id) || slices.Contains(s.members.VotersOutgoing, s.id)
	if stale.Type == raftpb.MsgHeartbeat && !isVoter {
		response := raftpb.Message{Type: raftpb.MsgHeartbeatResp, From: s.id, To: stale.From, Term: term}
		s.step.Send(name(stale.From), NewMessage(&response))
	}
}

// changeIn returns the change of members in an entry.
func changeIn(entry raftpb.Entry) raftpb.ConfChangeI {
	if entry.Type == raftpb.EntryConfChange {
		var change raftpb.ConfChange
		must(change.Unmarshal(entry.Data))
		return change
	}
	var change raftpb.ConfChangeV2
	must(change.Unmarshal(entry.Data))
	return change
}

// describe returns a change as the command that traces show: "AddNode s4", "Joint AddNode s4 RemoveNode s1".
func describe(change raftpb.ConfChangeV2) string {
	if change.LeaveJoint() {
		return "LeaveJoint"
	}
	var words []string
	if _, isJoint := change.EnterJoint(); isJoint {
		words = append(words, "Joint")
	}
	for _, single := range change.Changes {
		words = append(words, strings.TrimPrefix(single.Type.String(), "ConfChange"), name(single.NodeID))
	}
	return strings.Join(words, " ")
}

func everybody(members raftpb.ConfState) []uint64 {
	return slices.Concat(members.Voters, members.VotersOutgoing, members.Learners)
}
