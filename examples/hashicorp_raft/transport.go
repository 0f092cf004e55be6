package main

import (
	"bytes"
	"encoding/json"
	"io"
	"raftframe/goroutines"
	"time"

	"github.com/hashicorp/raft"
)

type (
	id      = raft.ServerID
	address = raft.ServerAddress
)

// Transport is a raft.Transport on the calls of a node.
type Transport struct {
	Settings
	node        *goroutines.Node
	requests    chan raft.RPC
	onHeartbeat func(raft.RPC)

	requestsForVotes int
	asksForPreVotes  bool // in its last request for a vote; the library shows no such role
}

// NewTransport returns the transport of a node, with the settings of its run.
func NewTransport(node *goroutines.Node) *Transport {
	t := &Transport{node: node, requests: make(chan raft.RPC)}
	node.DecodeSettings(&t.Settings)
	return t
}

type snapshotRequest struct {
	raft.InstallSnapshotRequest
	Data []byte
}

// Serve hands a call to the library, and waits for its response.
func (t *Transport) Serve(_, method string, args json.RawMessage) (any, error) {
	responses := make(chan raft.RPCResponse, 1)
	request := raft.RPC{RespChan: responses}
	switch method {
	case "AppendEntries", "Heartbeat":
		request.Command = decode[raft.AppendEntriesRequest](args)
	case "RequestVote":
		request.Command = decode[raft.RequestVoteRequest](args)
	case "PreVote":
		request.Command = decode[raft.RequestPreVoteRequest](args)
	case "TimeoutNow":
		request.Command = decode[raft.TimeoutNowRequest](args)
	case "InstallSnapshot":
		snapshot := decode[snapshotRequest](args)
		request.Command, request.Reader = &snapshot.InstallSnapshotRequest, bytes.NewReader(snapshot.Data)
	}
	requests := t.requests
	if method == "Heartbeat" && t.FastHeartbeats {
		t.onHeartbeat(request)
		requests = nil
	}
	for {
		select {
		case requests <- request:
			requests = nil
		case response := <-responses:
			return response.Response, response.Error
		case <-t.node.Over():
			return nil, raft.ErrTransportShutdown
		}
	}
}

func decode[T any](args json.RawMessage) *T {
	value := new(T)
	return must(value, json.Unmarshal(args, value))
}

func (t *Transport) Consumer() <-chan raft.RPC                  { return t.requests }
func (t *Transport) LocalAddr() address                         { return address(t.node.Node) }
func (t *Transport) EncodePeer(_ id, peer address) []byte       { return []byte(peer) }
func (t *Transport) DecodePeer(peer []byte) address             { return address(peer) }
func (t *Transport) SetHeartbeatHandler(handler func(raft.RPC)) { t.onHeartbeat = handler }

func (t *Transport) AppendEntries(to id, _ address, args *raft.AppendEntriesRequest, reply *raft.AppendEntriesResponse) error {
	method := "AppendEntries"
	if args.PrevLogEntry == 0 && len(args.Entries) == 0 && args.LeaderCommitIndex == 0 { // as NetworkTransport tells them
		method = "Heartbeat"
	}
	return t.node.Call(string(to), method, args, reply)
}

func (t *Transport) RequestVote(to id, _ address, args *raft.RequestVoteRequest, reply *raft.RequestVoteResponse) error {
	t.requestsForVotes, t.asksForPreVotes = t.requestsForVotes+1, false
	return t.node.Call(string(to), "RequestVote", args, reply)
}

func (t *Transport) RequestPreVote(to id, _ address, args *raft.RequestPreVoteRequest, reply *raft.RequestPreVoteResponse) error {
	t.requestsForVotes, t.asksForPreVotes = t.requestsForVotes+1, true
	return t.node.Call(string(to), "PreVote", args, reply)
}

func (t *Transport) TimeoutNow(to id, _ address, args *raft.TimeoutNowRequest, reply *raft.TimeoutNowResponse) error {
	return t.node.Call(string(to), "TimeoutNow", args, reply)
}

func (t *Transport) InstallSnapshot(
	to id, _ address, args *raft.InstallSnapshotRequest, reply *raft.InstallSnapshotResponse, data io.Reader,
) error {
	return t.node.Call(string(to), "InstallSnapshot", snapshotRequest{*args, must(io.ReadAll(data))}, reply)
}

func (t *Transport) AppendEntriesPipeline(to id, _ address) (raft.AppendPipeline, error) {
	if !t.Pipelines {
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	p := &pipeline{t.node, string(to), make(chan *future, 8), make(chan raft.AppendFuture), make(chan struct{})}
	go p.collect()
	return p, nil
}

// pipeline sends several requests without waiting, and hands their responses over in order.
type pipeline struct {
	node     *goroutines.Node
	to       string
	open     chan *future
	finished chan raft.AppendFuture
	closed   chan struct{}
}

func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, reply *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	sent := &future{start: time.Now(), args: args, reply: reply, wait: p.node.Go(p.to, "AppendEntries", args)}
	select {
	case p.open <- sent:
		return sent, nil
	case <-p.closed:
	case <-p.node.Over():
	}
	return nil, raft.ErrPipelineShutdown
}

func (p *pipeline) collect() {
	for {
		var next *future
		select {
		case next = <-p.open:
		case <-p.closed:
			return
		}
		if next.err = next.wait(next.reply); next.err != nil {
			p.Close() // as a connection that fails
		}
		select {
		case p.finished <- next:
		case <-p.closed:
			return
		}
	}
}

func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.finished }

func (p *pipeline) Close() error {
	select {
	case <-p.closed:
	default:
		close(p.closed)
	}
	return nil
}

// future is a request in a pipeline. The library reads it only after the pipeline has handed it over.
type future struct {
	start time.Time
	args  *raft.AppendEntriesRequest
	reply *raft.AppendEntriesResponse
	wait  func(reply any) error
	err   error
}

func (f *future) Error() error                          { return f.err }
func (f *future) Start() time.Time                      { return f.start }
func (f *future) Request() *raft.AppendEntriesRequest   { return f.args }
func (f *future) Response() *raft.AppendEntriesResponse { return f.reply }
