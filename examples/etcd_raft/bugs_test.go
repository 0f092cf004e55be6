package main

// This test does not use raftframe, and passes while the library has the bug. The library runs server 1 of three.

import (
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// After the first read, servers 2 and 3 may have elected another leader, which commits.
func TestCopiesOfOldMessagesConfirmANewRead(t *testing.T) {
	store := raft.NewMemoryStorage()
	members := raftpb.ConfState{Voters: []uint64{1, 2, 3}}
	must(store.ApplySnapshot(raftpb.Snapshot{Metadata: raftpb.SnapshotMetadata{Index: 1, Term: 1, ConfState: members}}))
	must(store.SetHardState(raftpb.HardState{Term: 1, Commit: 1}))
	node, err := raft.NewRawNode(&raft.Config{
		ID: 1, Storage: store, ElectionTick: 10, HeartbeatTick: 1, MaxSizePerMsg: 4096, MaxInflightMsgs: 8,
	})
	must(err)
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
