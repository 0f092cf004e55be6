package main

import (
	"fmt"
	"math"
	"reflect"
	"strings"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// State has the fields that RaftAdapter reads, and everything else that the reaction to the next event can depend on.
type State struct {
	Role     string    `json:"role"`
	Term     uint64    `json:"term"`
	Vote     string    `json:"vote"`
	Commit   uint64    `json:"commit"`
	Applied  uint64    `json:"applied"`
	Log      [][2]any  `json:"log"`
	Snapshot [2]uint64 `json:"snapshot"`
	Members  []string  `json:"members"`
	Learners []string  `json:"learners"`
	Data     []int     `json:"data"`

	Leader   string            `json:"leader"`
	Disk     [][2]any          `json:"disk"`
	Progress map[string]string `json:"progress"`
	Inner    string            `json:"inner"`
}

// State returns the state that the server is in.
func (s *Server) State() *State {
	status, base := s.node.Status(), s.disk.snapshot.Metadata
	state := &State{
		Role: strings.TrimPrefix(status.RaftState.String(), "State"), Term: status.Term, Vote: name(status.Vote),
		Commit: status.Commit, Applied: s.applied, Log: pairs(nil), Snapshot: [2]uint64{base.Index, base.Term},
		Data: s.values, Leader: name(status.Lead), Disk: pairs(s.disk.entries), Progress: map[string]string{},
	}
	if last, _ := s.cache.LastIndex(); last > base.Index {
		entries, err := s.cache.Entries(base.Index+1, last+1, math.MaxUint64)
		must(err)
		state.Log = pairs(entries)
	}
	for _, id := range s.members.Voters {
		state.Members = append(state.Members, name(id))
	}
	for _, id := range s.members.Learners {
		state.Learners = append(state.Learners, name(id))
	}
	for id, progress := range status.Progress {
		state.Progress[name(id)] = fmt.Sprint(
			progress.State, progress.Match, progress.Next, progress.IsPaused(), progress.PendingSnapshot,
			progress.RecentActive, private(progress, "sentCommit"),
		)
	}
	state.Inner = fmt.Sprint(
		s.waiting, s.reads, base.ConfState, status.LeadTransferee, private(s.node, "raft", "trk", "Votes"),
		private(s.node, "raft", "pendingConfIndex"), private(s.node, "raft", "readOnly", "readIndexQueue"), s.openReads(),
	)
	return state
}

// openReads returns the reads that the leader has not confirmed yet.
func (s *Server) openReads() map[string]string {
	reads := map[string]string{}
	for open := private(s.node, "raft", "readOnly", "pendingReadIndex").MapRange(); open.Next(); {
		read := open.Value().Elem()
		reads[open.Key().String()] = fmt.Sprint(
			read.FieldByName("index"), read.FieldByName("acks"), read.FieldByName("req").FieldByName("From"),
		)
	}
	reads["early"] = fmt.Sprint(private(s.node, "raft", "pendingReadIndexMessages"))
	return reads
}

// Sends returns the messages of the last event, each with the fields that RaftAdapter reads.
func (s *Server) Sends() []Send {
	var sends []Send
	for _, m := range s.sent {
		data, err := m.Marshal()
		must(err)
		_, text, _ := strings.Cut(raft.DescribeMessage(m, nil), " ")
		fields := Fields{"type": strings.TrimPrefix(m.Type.String(), "Msg"), "term": m.Term, "data": data, "text": text}
		switch m.Type {
		case raftpb.MsgVote, raftpb.MsgPreVote:
			fields["index"], fields["log_term"] = m.Index, m.LogTerm
		case raftpb.MsgVoteResp, raftpb.MsgPreVoteResp:
			fields["grant"] = !m.Reject
		case raftpb.MsgApp:
			fields["type"], fields["index"], fields["log_term"] = "AppendEntries", m.Index, m.LogTerm
			fields["entries"], fields["commit"] = pairs(m.Entries), m.Commit
		case raftpb.MsgAppResp:
			fields["type"], fields["index"], fields["grant"] = "AppendEntriesResponse", m.Index, !m.Reject
		case raftpb.MsgSnap:
			fields["type"], fields["index"] = "InstallSnapshot", m.Snapshot.Metadata.Index
		}
		sends = append(sends, Send{name(m.To), fields})
	}
	return sends
}

// pairs returns the term and the command of each entry.
func pairs(entries []raftpb.Entry) [][2]any {
	found := [][2]any{}
	for _, entry := range entries {
		command := string(entry.Data)
		if entry.Type == raftpb.EntryConfChange {
			var change raftpb.ConfChange
			must(change.Unmarshal(entry.Data))
			command = strings.TrimPrefix(change.Type.String(), "ConfChange") + " " + name(change.NodeID)
		}
		found = append(found, [2]any{entry.Term, command})
	}
	return found
}

// private returns a field that the library does not show.
func private(thing any, path ...string) reflect.Value {
	value := reflect.ValueOf(thing)
	for _, name := range path {
		value = reflect.Indirect(value).FieldByName(name)
	}
	return value
}

func name(id uint64) string {
	if id == raft.None {
		return ""
	}
	return fmt.Sprintf("s%d", id)
}
