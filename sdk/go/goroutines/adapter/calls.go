package adapter

import (
	"encoding/json"
	"fmt"
	"raftframe/goroutines"
	"reflect"
)

// Request has the fields of a request. The manual of RaftAdapter defines them.
type Request struct {
	// Type is "RequestVote", "PreVote", "AppendEntries", "InstallSnapshot", or any other word.
	Type                         string
	Term, Index, LogTerm, Commit uint64
	// Entries has the term of each entry.
	Entries []uint64
}

// Call is a kind of call.
type Call struct {
	args, reply reflect.Type
	request     func(args any) Request
	response    func(reply any) (term uint64, agrees bool)
}

// NewCall returns the call with the arguments A and the reply R, which are types for encoding/json. The functions read
// them. A term of 0 is not shown.
func NewCall[A, R any](request func(*A) Request, response func(*R) (term uint64, agrees bool)) Call {
	return Call{
		reflect.TypeFor[A](), reflect.TypeFor[R](),
		func(args any) Request { return request(args.(*A)) },
		func(reply any) (uint64, bool) { return response(reply.(*R)) },
	}
}

// fields is a message as RaftAdapter reads it.
type fields struct {
	Type    string    `json:"type"`
	Term    uint64    `json:"term,omitempty"`
	Index   *uint64   `json:"index,omitempty"`
	LogTerm *uint64   `json:"log_term,omitempty"`
	Commit  *uint64   `json:"commit,omitempty"`
	Entries *[]uint64 `json:"entries,omitempty"`
	Grant   *bool     `json:"grant,omitempty"`
}

// Ask sends a request at once. args points to the arguments of a [Call]. A new goroutine calls done when the response
// has arrived, the call has failed, or the run is over. The reply points to the type of that call, also after an error.
func (n *Node) Ask(to string, args any, done func(reply any, err error)) {
	call := n.callOf(reflect.TypeOf(args).Elem().Name())
	request := call.request(args)
	shown := fields{Type: request.Type, Term: request.Term}
	switch request.Type {
	case "AppendEntries":
		entries := append([]uint64{}, request.Entries...)
		shown.Index, shown.LogTerm, shown.Commit, shown.Entries = &request.Index, &request.LogTerm, &request.Commit, &entries
	case "RequestVote", "PreVote":
		n.noteCampaign(to, request)
		fallthrough
	case "InstallSnapshot":
		shown.Index, shown.LogTerm = &request.Index, &request.LogTerm
	}
	if request.Type == "AppendEntries" || request.Type == "InstallSnapshot" {
		n.replicated[to] = true
	}
	wait := n.Go(to, call.args.Name(), goroutines.Described{Value: args, Fields: &shown})
	go func() {
		reply, err := reflect.New(call.reply).Interface(), goroutines.ErrNoResponse
		defer func() { done(reply, err) }() // the end of the run ends this goroutine in wait
		err = wait(reply)
	}()
}

// noteCampaign counts a request for a vote. A second RequestVote in one term is a retry, which needs no timeout.
func (n *Node) noteCampaign(to string, request Request) {
	if request.Type == "RequestVote" && request.Term > 0 {
		if n.askedTerms[to] == request.Term {
			return
		}
		n.askedTerms[to] = request.Term
	}
	n.campaigns, n.lastCampaign = n.campaigns+1, request
}

func (n *Node) serve(from, method string, encoded json.RawMessage) (any, error) {
	call := n.callOf(method)
	args := reflect.New(call.args).Interface()
	if err := json.Unmarshal(encoded, args); err != nil {
		panic(err)
	}
	request := call.request(args)
	reply, err := n.server.Serve(from, args)
	if err != nil {
		return goroutines.Described{Fields: fields{Type: "Error"}}, err
	}
	term, agrees := call.response(reply)
	shown := fields{Type: request.Type + "Response", Term: term, Grant: &agrees}
	if last := request.Index + uint64(len(request.Entries)); request.Type == "AppendEntries" || request.Type == "InstallSnapshot" {
		shown.Index = &last
	}
	return goroutines.Described{Value: reply, Fields: &shown}, nil
}

func (n *Node) callOf(name string) *Call {
	for i := range n.program.Calls {
		if call := &n.program.Calls[i]; call.args.Name() == name {
			return call
		}
	}
	panic(fmt.Sprintf("no call has the arguments %s; add adapter.NewCall(...) to Program.Calls", name))
}
