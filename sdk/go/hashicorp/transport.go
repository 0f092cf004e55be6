package hashicorp

import (
	"bytes"
	"io"
	"raftframe/goroutines"
	"raftframe/goroutines/adapter"
	"time"

	"github.com/hashicorp/raft"
)

type snapshotRequest struct {
	*raft.InstallSnapshotRequest
	Data   []byte
	source io.Reader // of Data, or nil for a plain one
}

var calls = []adapter.Call{
	adapter.NewCall(appendFields, func(r *raft.AppendEntriesResponse) (uint64, bool) { return r.Term, r.Success }),
	adapter.NewCall(func(a *raft.RequestVoteRequest) adapter.Request {
		return adapter.Request{Type: "RequestVote", Term: a.Term, Index: a.LastLogIndex, LogTerm: a.LastLogTerm}
	}, func(r *raft.RequestVoteResponse) (uint64, bool) { return r.Term, r.Granted }),
	adapter.NewCall(func(a *raft.RequestPreVoteRequest) adapter.Request {
		return adapter.Request{Type: "PreVote", Term: a.Term, Index: a.LastLogIndex, LogTerm: a.LastLogTerm}
	}, func(r *raft.RequestPreVoteResponse) (uint64, bool) { return r.Term, r.Granted }),
	adapter.NewCall(func(a *snapshotRequest) adapter.Request {
		return adapter.Request{Type: "InstallSnapshot", Term: a.Term, Index: a.LastLogIndex, LogTerm: a.LastLogTerm}
	}, func(r *raft.InstallSnapshotResponse) (uint64, bool) { return r.Term, r.Success }),
	adapter.NewCall(func(*raft.TimeoutNowRequest) adapter.Request {
		return adapter.Request{Type: "TimeoutNow"}
	}, func(*raft.TimeoutNowResponse) (uint64, bool) { return 0, true }),
}

func appendFields(a *raft.AppendEntriesRequest) adapter.Request {
	if a.PrevLogEntry == 0 && len(a.Entries) == 0 && a.LeaderCommitIndex == 0 { // as NetworkTransport tells them
		return adapter.Request{Type: "Heartbeat", Term: a.Term}
	}
	fields := adapter.Request{Type: "AppendEntries", Term: a.Term, Index: a.PrevLogEntry, LogTerm: a.PrevLogTerm, Commit: a.LeaderCommitIndex}
	for _, entry := range a.Entries {
		fields.Entries = append(fields.Entries, entry.Term)
	}
	return fields
}

// transport is the library's InmemTransport, with its pipelines. Each of its peers passes requests on as calls.
type transport struct {
	*raft.InmemTransport
	node        *adapter.Node
	requests    chan raft.RPC
	onHeartbeat func(raft.RPC)
	onNewRaft   func(*raft.Raft) // or nil
	reads       *readGuard       // or nil

	PreVote          bool   `json:"prevote"`
	MaxAppendEntries int    `json:"max_append_entries"`
	TrailingLogs     uint64 `json:"trailing_logs"`
	Pipelines        bool   `json:"pipelines"`
	FastHeartbeats   bool   `json:"fast_heartbeats"`
	MonotonicLogs    bool   `json:"monotonic_logs"`
}

func newTransport(node *adapter.Node) *transport {
	t := &transport{node: node, requests: make(chan raft.RPC)}
	node.DecodeSettings(t)
	_, t.InmemTransport = raft.NewInmemTransportWithTimeout(raft.ServerAddress(node.Name()), 1000*time.Hour)
	for _, name := range node.Nodes {
		address, peer := raft.NewInmemTransport(raft.ServerAddress(name))
		t.Connect(address, peer)
		go t.forward(name, peer.Consumer())
	}
	return t
}

func (t *transport) forward(to string, requests <-chan raft.RPC) {
	for {
		rpc := goroutines.Receive(t.node.Node, requests)
		if snapshot, ok := rpc.Command.(*raft.InstallSnapshotRequest); ok {
			rpc.Command = &snapshotRequest{InstallSnapshotRequest: snapshot, Data: must(io.ReadAll(rpc.Reader))}
		}
		respond := rpc.Respond
		if t.reads != nil {
			respond = t.reads.watchCall(to, rpc)
		}
		t.node.Ask(to, rpc.Command, respond)
	}
}

func (t *transport) Consumer() <-chan raft.RPC { return t.requests }

func (t *transport) SetHeartbeatHandler(handler func(raft.RPC)) {
	if t.onHeartbeat = handler; t.onNewRaft != nil {
		t.onNewRaft(receiverOf(handler))
	}
}

func (t *transport) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	if !t.Pipelines {
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	return t.InmemTransport.AppendEntriesPipeline(id, to)
}

func (t *transport) Serve(_ string, args any) (any, error) {
	responses := make(chan raft.RPCResponse, 1)
	rpc := raft.RPC{Command: args, RespChan: responses}
	if snapshot, ok := args.(*snapshotRequest); ok {
		rpc.Command, rpc.Reader = snapshot.InstallSnapshotRequest, snapshot.source
		if rpc.Reader == nil {
			rpc.Reader = bytes.NewReader(snapshot.Data)
		}
	}
	if entries, ok := args.(*raft.AppendEntriesRequest); ok && t.FastHeartbeats && appendFields(entries).Type == "Heartbeat" {
		t.onHeartbeat(rpc)
	} else {
		goroutines.Send(t.node.Node, t.requests, rpc)
	}
	response := goroutines.Receive(t.node.Node, responses)
	return response.Response, response.Error
}
