package hashicorp

import (
	"slices"

	"github.com/hashicorp/raft"
)

// readGuard makes up for the library's VerifyLeader, which also counts responses to earlier requests, and those of
// non-voters. If VerifyLeader begins and succeeds during an operation, its result waits until a majority has answered
// requests that were sent after the operation began. A correct VerifyLeader implies that.
//
// No other operation waits. A read is not protected if it calls no VerifyLeader, ignores its error, or shares a call
// that began earlier: those are bugs of the service.
type readGuard struct {
	operations    []*guardedOperation
	verifications int    // that wait in the library
	term          uint64 // of the newest request
}

type guardedOperation struct {
	hasVerification bool   // one has begun during the operation
	verifiedTerm    uint64 // in which one has succeeded since, or 0
	acks            map[ack]bool
	isConfirmed     chan bool // nil unless the result waits
}

// ack says that a peer has accepted the leader of a term.
type ack struct {
	peer string
	term uint64
}

func (g *readGuard) begin() *guardedOperation {
	operation := &guardedOperation{acks: map[ack]bool{}}
	g.operations = append(g.operations, operation)
	return operation
}

func (g *readGuard) end(operation *guardedOperation) {
	g.operations = slices.DeleteFunc(slices.Clone(g.operations), func(one *guardedOperation) bool { return one == operation })
}

// observe must see each change in the number of verifications that wait. A failed one deposes the leader first.
func (g *readGuard) observe(verifications int, leads bool) {
	for _, operation := range g.operations {
		if verifications > g.verifications {
			operation.hasVerification = true
		} else if verifications < g.verifications && leads && operation.hasVerification && operation.verifiedTerm == 0 {
			operation.verifiedTerm = g.term
		}
	}
	g.verifications = verifications
}

// watchCall returns the function that takes the response to a request which is sent now.
func (g *readGuard) watchCall(peer string, rpc raft.RPC) func(reply any, err error) {
	var term uint64
	switch request := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		term = request.Term
	case *snapshotRequest:
		term = request.Term
	default:
		return rpc.Respond
	}
	g.term = max(g.term, term)
	earlier := g.operations
	return func(reply any, err error) {
		var peerTerm uint64
		switch response := reply.(type) {
		case *raft.AppendEntriesResponse:
			peerTerm = response.Term
		case *raft.InstallSnapshotResponse:
			peerTerm = response.Term
		}
		if err == nil && peerTerm <= term {
			for _, operation := range earlier {
				operation.acks[ack{peer, term}] = true
			}
		}
		rpc.Respond(reply, err)
	}
}

func (o *guardedOperation) hasMajority(leader string, voters []string) bool {
	count := 0
	for _, voter := range voters {
		if voter == leader || o.acks[ack{voter, o.verifiedTerm}] {
			count++
		}
	}
	return 2*count > len(voters)
}

// release ends the wait of each result that has its majority, or can get none.
func (g *readGuard) release(leader string, voters []string, leads bool) {
	for _, operation := range g.operations {
		if operation.isConfirmed == nil {
			continue
		}
		if hasMajority := operation.hasMajority(leader, voters); hasMajority || !leads || g.term != operation.verifiedTerm {
			operation.isConfirmed <- hasMajority
			operation.isConfirmed = nil
		}
	}
}
