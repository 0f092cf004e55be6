// Package lab runs a solution of the Raft lab of MIT's course 6.5840, formerly 6.824, for `raftframe lab`.
//
// The command prepare copies the solution, points its imports at the stand-ins beside this package, and writes a
// [Solution]. This file has the events and the passing of time, service.go is the service above the Raft, and calls.go
// the network below it.
package lab

import (
	"encoding/json"
	"os"
	"raftframe"
	"raftframe/goroutines"
	"raftframe/internal/shared"
	"raftframe/lab/labrpc"
	"reflect"
	"slices"
	"time"
)

// The course's tests demand a leader within five seconds, and allow about ten heartbeats a second.
const (
	untilElection  = 5 * time.Second
	untilHeartbeat = time.Second
	untilOtherPeer = 25 * time.Millisecond  // each peer may have a timer of its own
	untilRetry     = 300 * time.Millisecond // after a call has failed
	untilPoll      = 120 * time.Millisecond // of a loop that sleeps, and then looks for work
	tickLength     = 25 * time.Millisecond  // a small part of any election timeout
)

// Solution is the way into a solution. Its functions only read fields, while all goroutines are blocked.
type Solution struct {
	// Make is the solution's function of that name.
	Make any
	// Raft is a nil pointer to the solution's struct.
	Raft any
	// View reads a server.
	View func(raft any) View
	// HasNoCandidates says that no field tells a candidate from a follower. Its calls then do.
	HasNoCandidates bool
	// Snapshot returns the index and the term of the last entry in the snapshot. It is nil without snapshots.
	Snapshot func(raft any) (index, term int)
	// Handlers reads the calls of each method. It gets pointers to the arguments and to the reply.
	Handlers map[string]func(args, reply any) Call
}

// View has the fields of a server, as the solution counts.
type View struct {
	IsLeader, IsCandidate bool
	Term, Commit          int
	Log                   []Entry
	// Vote is the number of a peer. FirstIndex is the index of Log[0]. These three are nil unless a line names them.
	Vote, FirstIndex, Applied *int
}

// Entry is an entry of a log. Index is 0 unless a field has a usual name for it.
type Entry struct {
	Term, Index int
	Command     any
}

// Number returns a pointer to the value.
func Number(value int) *int { return &value }

// disk is what a crash leaves, with the way of counting that the first start has shown.
type disk struct {
	persister      reflect.Value
	hasPlaceholder bool // a new log has one entry
	shift          int  // 1 if the first entry has the index 0
}

// server is one life of a server.
type server struct {
	*goroutines.Node
	*disk
	solution *Solution
	raft     any
	service  *service
	settings struct {
		Patience      int `json:"patience"`       // the timer events after which a call fails
		SnapshotEvery int `json:"snapshot_every"` // commands; with 0, only the event compact takes a snapshot
	}
	campaigns          int // its requests for votes, without those that it repeats
	repeatedAsks       int
	asked              map[ask]bool
	failures           map[string]failure // the last one for each peer
	retries            int                // the calls that repeat one at once after its failure
	askedTerm, ledTerm int                // the last terms in which it has asked for votes, and has seen a leader's call
	// Settle waits only once for each election and each commit index.
	votes                      map[int]map[string]bool // the peers that have granted theirs, by term
	awaitedTerm, awaitedCommit int
}

// Main serves the checker on standard input and file descriptor 3, since a solution may print from its first line on.
func Main(solution Solution) {
	program := raftframe.Program{
		Nodes: []string{"s1", "s2", "s3"},
		Events: []raftframe.EventKind{
			{Name: "timeout"}, {Name: "heartbeat"}, {Name: "restart"}, {Name: "command", Numbered: true},
			{Name: "tick", Budget: "ticks", Optional: true},
			{Name: "elapse", Budget: "clock_ticks", Optional: true},
		},
		// A solution writes under its mutex, so a slow write would show fields in the middle of a change.
		Settings: map[string][]any{"patience": {3, 1, 6}, "slow_disk": {false}},
	}
	if solution.Snapshot != nil {
		program.Events = append(program.Events, raftframe.EventKind{Name: "compact"})
		program.Settings["snapshot_every"] = []any{0, 2}
	}
	numberTypes(&solution)
	shared.CrashEffect = "keeps only what the Persister has saved"
	os.Stdout = os.NewFile(3, "answers")
	goroutines.Main(program, func(node *goroutines.Node) goroutines.Service { return start(&solution, node) })
}

func start(solution *Solution, node *goroutines.Node) *server {
	s := &server{Node: node, solution: solution, votes: map[int]map[string]bool{}}
	s.asked, s.failures = map[ask]bool{}, map[string]failure{}
	node.DecodeSettings(&s.settings)
	construct, isNew := reflect.ValueOf(solution.Make), node.Disk == nil
	if isNew {
		node.Disk = &disk{persister: reflect.New(construct.Type().In(2).Elem())}
	}
	s.disk = node.Disk.(*disk)
	var peers []*labrpc.ClientEnd
	for _, peer := range node.Nodes {
		peers = append(peers, labrpc.NewClientEnd(func(method string, args, reply any) bool {
			return s.call(peer, method, args, reply)
		}))
	}
	applied := reflect.MakeChan(reflect.ChanOf(reflect.BothDir, construct.Type().In(3).Elem()), 0)
	s.service = newService(s, applied)
	me := slices.Index(node.Nodes, node.Node)
	s.raft = construct.Call([]reflect.Value{reflect.ValueOf(peers), reflect.ValueOf(me), s.persister, applied})[0].Interface()
	close(s.service.hasRaft)
	if view := s.view(); isNew {
		s.hasPlaceholder = len(view.Log) > 0
		if view.Commit < 0 && !s.hasPlaceholder {
			s.shift = 1
		}
	}
	return s
}

func (s *server) view() View {
	view := s.solution.View(s.raft)
	if s.solution.HasNoCandidates {
		view.IsCandidate = !view.IsLeader && view.Term == s.askedTerm && view.Term > s.ledTerm
	}
	return view
}

// Handle reacts to an event. It returns false if the event is impossible now.
func (s *server) Handle(event raftframe.Event) bool {
	switch leads := s.view().IsLeader; {
	case event.Name == "timeout" && !leads:
		s.timeout()
	case event.Name == "heartbeat" && leads:
		s.heartbeat()
	case event.Name == "tick" && !leads:
		s.Pass(tickLength, nil)
	case event.Name == "elapse":
		s.Elapse(tickLength)
	case event.Name == "command":
		go s.service.propose(event.Number)
	case event.Name == "compact":
		return s.service.askForSnapshot()
	default:
		return false
	}
	return true
}

// timeout lets time pass until the server stands. A candidate may first wait for all its calls, and win by that.
//
// A repeated request is a retry, unless it is for a later term than the server's own: then it is another pre-vote.
func (s *server) timeout() {
	campaigns, repeatedAsks := s.campaigns, s.repeatedAsks
	isOver := func() bool {
		view := s.view()
		return s.campaigns > campaigns || view.IsLeader || s.repeatedAsks > repeatedAsks && s.askedTerm > view.Term
	}
	s.FailCalls(s.settings.Patience)
	if s.Pass(untilElection, isOver); !isOver() && !s.HasPaused() {
		s.FailCalls(1)
		s.Pass(untilElection, isOver)
	}
}

// heartbeat lets time pass until the leader has called its peers. Some leaders have one open call to a peer at most.
// Only that call fails, so that the replies of other peers can still come late.
func (s *server) heartbeat() {
	isSilent := func(peer string) bool { return peer != s.Node.Node && !s.HasSent(peer) }
	hasCalledAll := func() bool { return !slices.ContainsFunc(s.Nodes, isSilent) || !s.view().IsLeader }
	retries := s.retries
	s.FailCalls(s.settings.Patience)
	s.Pass(untilHeartbeat, func() bool { return slices.ContainsFunc(s.Nodes, s.HasSent) || hasCalledAll() })
	if !s.HasPaused() {
		s.Pass(untilOtherPeer, hasCalledAll)
	}
	hasWaited := false
	for _, peer := range slices.DeleteFunc(slices.Clone(s.Nodes), func(peer string) bool { return !isSilent(peer) }) {
		hasWaited = !s.HasPaused() && isSilent(peer) && s.FailCallsTo(peer) || hasWaited
	}
	if hasWaited || s.retries > retries && !s.HasPaused() { // a retry has ended the wait for the timer
		s.Pass(untilRetry, hasCalledAll)
	}
}

// Settle lets a little time pass for a solution that counts its votes or applies its entries in a loop that sleeps.
func (s *server) Settle() {
	if s.HasPaused() {
		return
	}
	view := s.view()
	if view.IsCandidate && view.Term > s.awaitedTerm && 2*(len(s.votes[view.Term])+1) > len(s.Nodes) {
		s.awaitedTerm = view.Term
		s.Pass(untilPoll, func() bool { return !s.view().IsCandidate })
	}
	if commit := max(view.Commit+s.shift, s.snapshot()[0]); commit > s.awaitedCommit {
		s.awaitedCommit = commit
		s.Pass(untilPoll, func() bool { return s.applied(s.view()) >= commit })
	}
}

func (s *server) applied(view View) int {
	if view.Applied != nil {
		return *view.Applied + s.shift
	}
	return len(s.service.commands)
}

// snapshot returns the index and the term of the snapshot's last entry.
func (s *server) snapshot() (last [2]int) {
	if s.solution.Snapshot == nil {
		return last
	}
	defer func() { _ = recover() }() // a line such as rf.snapshot.Index has no value before the first snapshot
	if index, term := s.solution.Snapshot(s.raft); index+s.shift > 0 {
		return [2]int{index + s.shift, term}
	}
	return last
}

// Show sets the fields that RaftAdapter reads.
func (s *server) Show(state *raftframe.State) {
	view, snapshot, role := s.view(), s.snapshot(), "follower"
	if view.IsLeader {
		role = "leader"
	} else if view.IsCandidate {
		role = "candidate"
	}
	state.Set("role", role)
	state.Set("term", view.Term)
	if view.Vote != nil && *view.Vote >= 0 && *view.Vote < len(s.Nodes) {
		state.Set("vote", s.Nodes[*view.Vote])
	} else {
		state.Set("vote", nil)
	}
	commit := max(view.Commit+s.shift, snapshot[0])
	if s.HasPaused() { // a solution may apply entries first, and then note that they are committed
		commit = max(commit, s.applied(view))
	}
	state.Set("commit", commit)
	state.Set("applied", s.applied(view))
	if view.Applied == nil { // otherwise, the commands may lag behind that index
		state.Set("data", s.service.commands)
	}
	state.Set("snapshot", snapshot)
	state.Set("log", s.entriesBehind(snapshot[0], view))
}

func (s *server) entriesBehind(snapshot int, view View) [][2]any {
	covered := 0
	if view.FirstIndex != nil {
		covered = snapshot + 1 - (*view.FirstIndex + s.shift)
	} else if s.hasPlaceholder && (snapshot == 0 || len(view.Log) == 0 || view.Log[0].Index != snapshot+1) {
		covered = 1 // some solutions drop the placeholder with their first snapshot
	}
	if covered < 0 {
		panic("the log lacks entries between the snapshot and its first one; or first_index is wrong")
	}
	entries := [][2]any{}
	for _, entry := range view.Log[min(covered, len(view.Log)):] {
		entries = append(entries, [2]any{entry.Term, commandText(entry.Command)})
	}
	return entries
}

// commandText returns JSON, which has no addresses. A no-op is empty.
func commandText(command any) string {
	text, _ := json.Marshal(command) // gob has accepted the command, and JSON refuses little more
	if string(text) == "null" {
		return ""
	}
	return string(text)
}

// Stop ends the goroutines, in the years that have Kill.
func (s *server) Stop() {
	if raft, ok := s.raft.(interface{ Kill() }); ok {
		raft.Kill()
	}
}
