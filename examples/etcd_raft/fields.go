package main

import (
	"fmt"
	"math"
	"raftframe"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// Show sets the fields that RaftAdapter reads.
func (s *Server) Show(state *raftframe.State) {
	status, base, members := s.node.BasicStatus(), s.disk.snapshot.Metadata, s.members
	if s.SlowDisk {
		if unwritten := *privateAs[*raftpb.Snapshot](s.node, "raft", "raftLog", "unstable", "snapshot"); unwritten != nil {
			base, members = unwritten.Metadata, unwritten.Metadata.ConfState
		}
	}
	state.Set("role", strings.TrimPrefix(status.RaftState.String(), "State"))
	state.Set("term", status.Term)
	state.Set("vote", name(status.Vote))
	state.Set("leader", name(status.Lead))
	state.Set("commit", status.Commit)
	state.Set("applied", s.applied)
	state.Set("writes", len(s.writes))
	state.Set("batches", len(s.batches))
	state.Set("ticks_left", s.ticksLeft(status))
	if state.Whole() || s.changed.log {
		state.Set("log", pairs(s.entriesAfter(base.Index)))
		state.Set("snapshot", [2]uint64{base.Index, base.Term})
	}
	if state.Whole() || s.changed.members {
		state.Set("members", names(members.Voters))
		state.Set("learners", names(members.Learners))
		state.Set("outgoing_voters", names(members.VotersOutgoing))
	}
	if state.Whole() || s.changed.values {
		state.Set("data", s.values)
		state.Set("executed", s.values)
	}
	s.changed = Changed{}
}

// entriesAfter returns the log as the library sees it: the stored entries, and then those that are being written.
func (s *Server) entriesAfter(index uint64) (entries []raftpb.Entry) {
	if end := private(s.node, "raft", "raftLog", "unstable", "offset").Uint(); end > index+1 {
		var err error
		entries, err = s.cache.Entries(index+1, end, math.MaxUint64)
		must(err)
	}
	return slices.Concat(entries, *privateAs[[]raftpb.Entry](s.node, "raft", "raftLog", "unstable", "entries"))
}

// Details returns everything else that the reaction to the next event can depend on.
func (s *Server) Details() any {
	status, peers := s.node.Status(), map[string]string{}
	for id, progress := range status.Progress {
		peers[name(id)] = fmt.Sprint(
			progress.State, progress.Match, progress.Next, progress.IsPaused(), progress.PendingSnapshot,
			progress.RecentActive, private(progress, "sentCommit"), s.inflight(progress.Inflights),
		)
	}
	inner := fmt.Sprint(
		s.waiting, s.reads, s.disk.snapshot.Metadata.ConfState, status.LeadTransferee, private(s.node, "raft", "trk", "Votes"),
		private(s.node, "raft", "pendingConfIndex"), private(s.node, "raft", "readOnly", "readIndexQueue"), s.openReads(),
	)
	if s.MaxUncommittedEntriesSize > 0 {
		inner += fmt.Sprint(" ", private(s.node, "raft", "uncommittedSize"))
	}
	if s.isSnapshotReady {
		inner += " snapshot"
	}
	if status.RaftState == raft.StateFollower || s.hasLease {
		inner += fmt.Sprint(" ", min(*s.elapsed(), electionTicks))
	} else if *s.elapsed() >= elapseTicks {
		inner += fmt.Sprint(" ", *s.elapsed()/elapseTicks)
	}
	if s.SlowDisk {
		inner += fmt.Sprint(" ", s.disk.state, s.disk.snapshot.Metadata, private(s.node, "raft", "raftLog", "unstable", "offset"))
		for _, job := range slices.Concat(s.writes, s.batches) {
			data, _ := job.Marshal()
			inner += fmt.Sprintf(" %x", data)
		}
	}
	return map[string]any{"disk": pairs(s.disk.entries), "progress": peers, "inner": inner}
}

// inflight returns the last index of each unacknowledged message. A window that no search fills tells no states apart.
func (s *Server) inflight(window *tracker.Inflights) (indexes []uint64) {
	for i := 0; i < window.Count() && (s.MaxInflightMsgs < 256 || s.MaxInflightBytes > 0); i++ {
		place := (int(private(window, "start").Int()) + i) % s.MaxInflightMsgs
		indexes = append(indexes, private(window, "buffer").Index(place).FieldByName("index").Uint())
	}
	return indexes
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

// Message has the fields that RaftAdapter reads, and the library's message as Data.
type Message struct {
	Type    string    `json:"type"`
	Term    uint64    `json:"term"`
	Index   *uint64   `json:"index,omitempty"`
	LogTerm *uint64   `json:"log_term,omitempty"`
	Entries *[][2]any `json:"entries,omitempty"`
	Commit  *uint64   `json:"commit,omitempty"`
	Grant   *bool     `json:"grant,omitempty"`
	Data    []byte    `json:"data"`
}

// NewMessage returns a message of the library as it crosses the pipe.
func NewMessage(m *raftpb.Message) *Message {
	data, err := m.Marshal()
	must(err)
	message, grant := &Message{Type: strings.TrimPrefix(m.Type.String(), "Msg"), Term: m.Term, Data: data}, !m.Reject
	switch m.Type {
	case raftpb.MsgVote, raftpb.MsgPreVote:
		message.Index, message.LogTerm = &m.Index, &m.LogTerm
	case raftpb.MsgVoteResp, raftpb.MsgPreVoteResp:
		message.Grant = &grant
	case raftpb.MsgApp:
		entries := pairs(m.Entries)
		message.Type, message.Index, message.LogTerm = "AppendEntries", &m.Index, &m.LogTerm
		message.Entries, message.Commit = &entries, &m.Commit
	case raftpb.MsgAppResp:
		message.Type, message.Index, message.Grant = "AppendEntriesResponse", &m.Index, &grant
	case raftpb.MsgSnap:
		message.Type, message.Index = "InstallSnapshot", &m.Snapshot.Metadata.Index
	}
	return message
}

// Unwrap returns the library's message in an event.
func Unwrap(event raftframe.Event) (message raftpb.Message) {
	var wrapped struct {
		Data []byte `json:"data"`
	}
	event.DecodeMessage(&wrapped)
	must(message.Unmarshal(wrapped.Data))
	return message
}

// String returns the library's own description, for traces.
func (m *Message) String() string {
	var message raftpb.Message
	must(message.Unmarshal(m.Data))
	_, text, _ := strings.Cut(raft.DescribeMessage(message, nil), " ")
	return text
}

// pairs returns the term and the command of each entry.
func pairs(entries []raftpb.Entry) [][2]any {
	found := make([][2]any, 0, len(entries))
	for _, entry := range entries {
		command := string(entry.Data)
		if entry.Type != raftpb.EntryNormal {
			command = describe(changeIn(entry).AsV2())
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

// privateAs returns the address of such a field.
func privateAs[T any](thing any, path ...string) *T {
	return (*T)(private(thing, path...).Addr().UnsafePointer())
}

func name(id uint64) string {
	if id == raft.None {
		return ""
	}
	return "s" + strconv.FormatUint(id, 10)
}

func names(ids []uint64) []string {
	var found []string
	for _, id := range ids {
		found = append(found, name(id))
	}
	return found
}
