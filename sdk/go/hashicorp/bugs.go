package hashicorp

// A service runs without the known bugs of the library, so each failure is its own. Every bug is avoided at its cause:
//
//	fast-path heartbeats race with the main loop   the transport has no fast path
//	VerifyLeader counts the wrong responses        readGuard
//	a late InstallSnapshot rolls the state back    service.Serve fails it
//	a follower rejects entries at its snapshot     service.Serve sends them again, without the part that it has
//	a transfer outlasts its leader's term          service.watchMainLoop ends it
//	a crash tears a vote                           disk.avoidBugs forgets the vote
//	three kinds of write must not fail             disk.writeThat
//	a monotonic log is cleared wrongly             disk.IsMonotonic

import (
	"bytes"
	"errors"
	"io"
	"raftframe/goroutines"
	"raftframe/internal/shared"
	"slices"

	"github.com/hashicorp/raft"
)

const lateSnapshot = "the transport has dropped an InstallSnapshot that was older than its receiver's state: " +
	"hashicorp/raft would roll the state machine back, and may panic, which is a failure of the library"

const unconfirmedRead = "the result of an operation was withheld: VerifyLeader had succeeded, but no majority " +
	"confirmed the leader. hashicorp/raft counts responses to earlier heartbeats, which is a failure of the library"

func warn(text string) { shared.Warnings = append(shared.Warnings, shared.Problem{Error: text}) }

// Serve passes a request on to the library.
func (s *service) Serve(from string, args any) (any, error) {
	if snapshot, ok := args.(*snapshotRequest); ok {
		if err := s.refuseLate(snapshot); err != nil {
			return nil, err
		}
		snapshot.source = &timelyReader{s, snapshot, bytes.NewReader(snapshot.Data)}
	}
	reply, err := s.transport.Serve(from, args)
	if request, ok := args.(*raft.AppendEntriesRequest); ok && err == nil {
		response, base := reply.(*raft.AppendEntriesResponse), s.newest.Index
		if !response.Success && response.Term == request.Term && request.PrevLogEntry <= base && base <= s.raft.AppliedIndex() {
			return s.transport.Serve(from, afterSnapshot(*request, base))
		}
	}
	return reply, err
}

// afterSnapshot returns a request without the entries up to the index of a snapshot, and without the check of the
// previous entry. A snapshot is committed, so it matches the log of the leader.
func afterSnapshot(request raft.AppendEntriesRequest, index uint64) *raft.AppendEntriesRequest {
	// The library would commit its whole log, in which stale entries may follow.
	request.LeaderCommitIndex = min(request.LeaderCommitIndex, request.PrevLogEntry+uint64(len(request.Entries)))
	request.Entries = slices.DeleteFunc(slices.Clone(request.Entries), func(entry *raft.Log) bool { return entry.Index <= index })
	request.PrevLogEntry, request.PrevLogTerm = 0, 0
	return &request
}

// refuseLate fails a late InstallSnapshot, as a network may.
func (s *service) refuseLate(snapshot *snapshotRequest) error {
	if snapshot.LastLogIndex >= s.raft.AppliedIndex() {
		return nil
	}
	warn(lateSnapshot)
	return errors.New("the snapshot is older than the state machine")
}

// timelyReader fails a snapshot that has become late while it waited for the library's main loop.
type timelyReader struct {
	service  *service
	snapshot *snapshotRequest
	io.Reader
}

func (r *timelyReader) Read(data []byte) (int, error) {
	count, err := r.Reader.Read(data)
	if late := r.service.refuseLate(r.snapshot); late != nil {
		return 0, late
	}
	return count, err
}

// watchMainLoop runs in the library's main goroutine, between the things that it does.
func (s *service) watchMainLoop() {
	leads := s.watched.State() == raft.Leader
	if s.reads.observe(s.private.verifications.Len(), leads); !leads {
		*s.private.isTransferring = 0
	}
}

// awaitMajority returns an error if the library has confirmed a leader that no majority confirms.
func (s *service) awaitMajority(operation *guardedOperation) error {
	s.watchMainLoop() // the handler may have got its answer before the main goroutine went on
	if operation.verifiedTerm == 0 || operation.hasMajority(s.node.Name(), s.voters) {
		return nil
	}
	isConfirmed := make(chan bool, 1)
	if operation.isConfirmed = isConfirmed; goroutines.Receive(s.node.Node, isConfirmed) {
		return nil
	}
	warn(unconfirmedRead)
	return errors.New("hashicorp/raft has verified a leader that no majority confirms")
}
