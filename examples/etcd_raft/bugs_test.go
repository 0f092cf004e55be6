package main

// These tests do not use raftframe, and pass while the library has the bug. The library runs server 1 of three.

import (
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

func newNode(config raft.Config) (*raft.RawNode, *raft.MemoryStorage) {
	store := raft.NewMemoryStorage()
	members := raftpb.ConfState{Voters: []uint64{1, 2, 3}}
	must(store.ApplySnapshot(raftpb.Snapshot{Metadata: raftpb.SnapshotMetadata{Index: 1, Term: 1, ConfState: members}}))
	must(store.SetHardState(raftpb.HardState{Term: 1, Commit: 1}))
	config.ID, config.Storage, config.ElectionTick, config.HeartbeatTick = 1, store, 10, 1
	config.MaxSizePerMsg, config.MaxInflightMsgs = 4096, 8
	node, err := raft.NewRawNode(&config)
	must(err)
	return node, store
}

// After the first read, servers 2 and 3 may have elected another leader, which commits.
func TestCopiesOfOldMessagesConfirmANewRead(t *testing.T) {
	node, store := newNode(raft.Config{})
	var confirmed []raft.ReadState
	work := func() {
		for node.HasReady() {
			ready := node.Ready()
			must(store.Append(ready.Entries))
			confirmed = append(confirmed, ready.ReadStates...)
			node.Advance(ready)
		}
	}
	receive := func(messages ...raftpb.Message) {
		for _, message := range messages {
			work()
			message.From, message.To = 2, 1
			must(node.Step(message))
		}
		work()
	}
	request := raftpb.Message{Type: raftpb.MsgReadIndex, Entries: []raftpb.Entry{{Data: []byte("old")}}}
	answer := raftpb.Message{Type: raftpb.MsgHeartbeatResp, Term: 2, Context: []byte("old")}
	must(node.Campaign())
	receive(raftpb.Message{Type: raftpb.MsgVoteResp, Term: 2}, raftpb.Message{Type: raftpb.MsgAppResp, Term: 2, Index: 2})
	receive(request, answer)
	node.ReadIndex([]byte("new"))
	receive(answer)
	before := len(confirmed)

	receive(request, answer)

	if before != 0 || len(confirmed) != 1 || string(confirmed[0].RequestCtx) != "new" {
		t.Errorf("%d reads were confirmed before the copies, and then %v", before, confirmed)
	}
}

// Before its restart, this server of a cluster of one has applied index 2, but has not stored that commit index.
func TestARestartedSingleVoterReadsAtAnOldIndex(t *testing.T) {
	store := raft.NewMemoryStorage()
	start := raftpb.SnapshotMetadata{Index: 1, Term: 1, ConfState: raftpb.ConfState{Voters: []uint64{1}}}
	must(store.ApplySnapshot(raftpb.Snapshot{Metadata: start}))
	must(store.Append([]raftpb.Entry{{Term: 1, Index: 2}}))
	must(store.SetHardState(raftpb.HardState{Term: 1, Commit: 1}))
	config := raft.Config{ID: 1, Storage: store, ElectionTick: 10, HeartbeatTick: 1, MaxSizePerMsg: 4096, MaxInflightMsgs: 8}
	node, err := raft.NewRawNode(&config)
	must(err)
	must(node.Campaign())
	node.Advance(node.Ready())

	node.ReadIndex([]byte("read"))

	if reads := node.Ready().ReadStates; len(reads) != 1 || reads[0].Index != 1 {
		t.Errorf("the leader has confirmed %v", reads)
	}
}

// Server 2 is told to stand at once, and voters heed no lease for it. So it may lead, and commit, before the read.
func TestALeaseOutlastsATransfer(t *testing.T) {
	node, store := newNode(raft.Config{CheckQuorum: true, ReadOnlyOption: raft.ReadOnlyLeaseBased})
	work := func() (last raft.Ready) {
		for node.HasReady() {
			last = node.Ready()
			must(store.Append(last.Entries))
			node.Advance(last)
		}
		return last
	}
	must(node.Campaign())
	for _, kind := range []raftpb.MessageType{raftpb.MsgVoteResp, raftpb.MsgAppResp} {
		work()
		must(node.Step(raftpb.Message{Type: kind, From: 2, To: 1, Term: 2, Index: 2}))
	}
	work()
	node.TransferLeader(2)
	sent := work().Messages

	node.ReadIndex([]byte("read"))

	if reads := work().ReadStates; len(sent) != 1 || sent[0].Type != raftpb.MsgTimeoutNow || len(reads) != 1 {
		t.Errorf("the leader has sent %v, and then confirmed %v", sent, reads)
	}
}

// Server 2 leads, and counts this server's response to its heartbeat for its lease. Server 3 may win meanwhile.
func TestALateRefusalEndsALeaseAtAFollower(t *testing.T) {
	votesAfter := func(late ...raftpb.Message) bool {
		node, _ := newNode(raft.Config{CheckQuorum: true, PreVote: true, ReadOnlyOption: raft.ReadOnlyLeaseBased})
		must(node.Step(raftpb.Message{Type: raftpb.MsgHeartbeat, From: 2, To: 1, Term: 2}))
		for _, message := range late {
			must(node.Step(message))
		}
		must(node.Step(raftpb.Message{Type: raftpb.MsgVote, From: 3, To: 1, Term: 3, LogTerm: 1, Index: 1}))
		return node.BasicStatus().Vote == 3
	}

	refusal := raftpb.Message{Type: raftpb.MsgPreVoteResp, From: 3, To: 1, Term: 3, Reject: true}

	if votesAfter() || !votesAfter(refusal) {
		t.Errorf("votes without the refusal: %v; with it: %v", votesAfter(), votesAfter(refusal))
	}
}

// Server 3 is removed at index 2, and is a voter again in the snapshot at index 3.
func TestAWaitingChangeUndoesALaterSnapshot(t *testing.T) {
	node, store := newNode(raft.Config{AsyncStorageWrites: true})
	var waiting []raftpb.Entry // for the thread that applies
	receive := func(message raftpb.Message) {
		message.From, message.To, message.Term = 2, 1, 1
		must(node.Step(message))
		for node.HasReady() {
			for _, job := range node.Ready().Messages {
				if job.To == raft.LocalApplyThread {
					waiting = append(waiting, job.Entries...)
				} else if job.To == raft.LocalAppendThread && job.Snapshot == nil {
					must(store.Append(job.Entries))
					must(node.Step(job.Responses[len(job.Responses)-1])) // the last one is for this server
				}
			}
		}
	}
	removal, err := (&raftpb.ConfChange{Type: raftpb.ConfChangeRemoveNode, NodeID: 3}).Marshal()
	must(err)
	entry := raftpb.Entry{Type: raftpb.EntryConfChange, Term: 1, Index: 2, Data: removal}
	later := raftpb.SnapshotMetadata{Index: 3, Term: 1, ConfState: raftpb.ConfState{Voters: []uint64{1, 2, 3}}}
	receive(raftpb.Message{Type: raftpb.MsgApp, Index: 1, LogTerm: 1, Commit: 2, Entries: []raftpb.Entry{entry}})
	receive(raftpb.Message{Type: raftpb.MsgSnap, Snapshot: &raftpb.Snapshot{Metadata: later}})

	members := node.ApplyConfChange(changeIn(waiting[0]))

	if commit := node.BasicStatus().Commit; commit != 3 || len(members.Voters) != 2 {
		t.Errorf("at index %d, the voters are %v", commit, members.Voters)
	}
}

// exchange gives the node messages of server 2, stores and applies all that follows, and returns what the node sends.
func exchange(node *raft.RawNode, store *raft.MemoryStorage, messages ...raftpb.Message) (sent []raftpb.Message) {
	for {
		for node.HasReady() {
			ready := node.Ready()
			must(store.Append(ready.Entries))
			for _, entry := range ready.CommittedEntries {
				if entry.Type != raftpb.EntryNormal {
					node.ApplyConfChange(changeIn(entry))
				}
			}
			sent = append(sent, ready.Messages...)
			node.Advance(ready)
		}
		if len(messages) == 0 {
			return sent
		}
		messages[0].From, messages[0].To = 2, 1
		must(node.Step(messages[0]))
		messages = messages[1:]
	}
}

// The leader applies the joint change at index 3 during a transfer to server 3, which never answers.
func TestAJointConfigurationStaysAfterAFailedTransfer(t *testing.T) {
	node, store := newNode(raft.Config{})
	acknowledgement := func(index uint64) raftpb.Message {
		return raftpb.Message{Type: raftpb.MsgAppResp, Term: 2, Index: index}
	}
	must(node.Campaign())
	exchange(node, store, raftpb.Message{Type: raftpb.MsgVoteResp, Term: 2}, acknowledgement(2))
	learner := []raftpb.ConfChangeSingle{{Type: raftpb.ConfChangeAddLearnerNode, NodeID: 4}}
	change := raftpb.ConfChangeV2{Transition: raftpb.ConfChangeTransitionJointImplicit, Changes: learner}
	must(node.ProposeConfChange(change))
	node.TransferLeader(3)
	exchange(node, store, acknowledgement(3))

	for range 100 {
		node.Tick()
		exchange(node, store, raftpb.Message{Type: raftpb.MsgHeartbeatResp, Term: 2})
	}

	status := node.Status()
	last, _ := store.LastIndex()
	if last != 3 || len(status.Config.Voters[1]) == 0 || status.LeadTransferee != raft.None {
		t.Errorf("the last index is %d, and the members are %v", last, status.Config)
	}
}

// Only its own election would tell the leader of term 2 the later term, and a learner never stands.
func TestALearnerWithALaterTermIgnoresItsLeaderForEver(t *testing.T) {
	node, store := newNode(raft.Config{})
	node.ApplyConfChange(raftpb.ConfChange{Type: raftpb.ConfChangeAddLearnerNode, NodeID: 1})
	must(node.Step(raftpb.Message{Type: raftpb.MsgVote, From: 3, To: 1, Term: 5}))
	exchange(node, store)
	entries := []raftpb.Entry{{Term: 2, Index: 2}}
	request := raftpb.Message{Type: raftpb.MsgApp, Term: 2, Index: 1, LogTerm: 1, Entries: entries}

	var sent []raftpb.Message
	for range 100 {
		node.Tick()
		sent = append(sent, exchange(node, store, raftpb.Message{Type: raftpb.MsgHeartbeat, Term: 2}, request)...)
	}

	if last, _ := store.LastIndex(); last != 1 || len(sent) != 0 {
		t.Errorf("the last index is %d, and the learner has sent %v", last, sent)
	}
}

// A leader sends its last snapshot to a new member, although that is older than the member.
func TestASnapshotThatDoesNotListItsReceiverIsIgnored(t *testing.T) {
	node, store := newNode(raft.Config{})
	older := raftpb.SnapshotMetadata{Index: 5, Term: 1, ConfState: raftpb.ConfState{Voters: []uint64{2, 3}}}
	message := raftpb.Message{Type: raftpb.MsgSnap, Term: 1, Snapshot: &raftpb.Snapshot{Metadata: older}}

	sent := exchange(node, store, message)

	if len(sent) != 1 || sent[0].Index != 1 {
		t.Errorf("the server has sent %v", sent)
	}
}

// The library's README lets a server send the messages of such a batch while it writes the entries.
func TestABatchWithoutAHardStateAcknowledgesItsOwnEntries(t *testing.T) {
	node, _ := newNode(raft.Config{})
	entries := []raftpb.Entry{{Term: 1, Index: 2}}
	request := raftpb.Message{Type: raftpb.MsgApp, From: 2, To: 1, Term: 1, Index: 1, LogTerm: 1, Entries: entries}

	must(node.Step(request))

	ready := node.Ready()
	isAcknowledged := len(ready.Messages) == 1 && ready.Messages[0].Index == 2 && !ready.Messages[0].Reject
	if !isAcknowledged || len(ready.Entries) != 1 || !raft.IsEmptyHardState(ready.HardState) {
		t.Errorf("the batch is %v", ready)
	}
}

// Server 1 removes server 3, and then itself. Server 2 stores both changes, but hears neither of the second commit nor
// of a later entry. So it needs the vote of server 1, which has the longer log and no longer campaigns.
func TestARemovedLeaderBlocksTheLastVoter(t *testing.T) {
	node, store := newNode(raft.Config{StepDownOnRemoval: true})
	acknowledgement := func(index uint64) raftpb.Message {
		return raftpb.Message{Type: raftpb.MsgAppResp, Term: 2, Index: index}
	}
	must(node.Campaign())
	exchange(node, store, raftpb.Message{Type: raftpb.MsgVoteResp, Term: 2}, acknowledgement(2))
	must(node.ProposeConfChange(raftpb.ConfChange{Type: raftpb.ConfChangeRemoveNode, NodeID: 3}))
	exchange(node, store, acknowledgement(3))
	must(node.ProposeConfChange(raftpb.ConfChange{Type: raftpb.ConfChangeRemoveNode, NodeID: 1}))
	must(node.Propose([]byte("x")))
	exchange(node, store, acknowledgement(4))

	for range 100 {
		node.Tick()
	}
	sent := exchange(node, store, raftpb.Message{Type: raftpb.MsgVote, Term: 3, LogTerm: 2, Index: 4})

	if len(sent) != 1 || sent[0].Type != raftpb.MsgVoteResp || !sent[0].Reject || sent[0].Commit != 0 {
		t.Errorf("the removed server has sent %v", sent)
	}
}
