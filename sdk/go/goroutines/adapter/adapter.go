// Package adapter runs a Raft with goroutines for raftframe's RaftAdapter. It has the events, turns timers into the
// passing of time, answers clients, and prints the fields of servers and messages. The caller's contract:
//
//  1. Implement [Server], and those of [Reader], [Compactor], [Transferrer] and [Administrator] that the Raft has.
//  2. Describe each kind of call with [NewCall], and make calls with [Node.Ask].
//  3. Call [Main], and follow the contract of package goroutines.
package adapter

import (
	"encoding/json"
	"maps"
	"raftframe"
	"raftframe/goroutines"
	"raftframe/internal/shared"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"
)

// Program describes a Raft.
type Program struct {
	// Settings has the values of each setting, as in [raftframe.Program].
	Settings map[string][]any
	// Calls has each kind of call.
	Calls []Call
	// These are the longest waits until a follower stands, until a leader has sent entries to all peers, and until a leader
	// steps down or gives a transfer up. Lease is 0 if a leader never checks its quorum.
	Election, Heartbeat, Lease, Transfer time.Duration
	// WaitsForDisk says that no election begins while a write is pending. A search then saves the tries.
	WaitsForDisk bool
	// AnyRole gives commands, reads and transfers to servers that do not lead too.
	AnyRole bool
	// SlowApply adds the event "apply" and the setting slow_apply, for a server that calls [Node.AwaitApply].
	SlowApply bool
}

// Server is one life of a server. Only Serve and Command have a goroutine of their own, and may block.
type Server interface {
	// Serve answers a call. Both values are pointers to the types of a [Call].
	Serve(from string, args any) (reply any, err error)
	// Command gives the leader the command with this number, and returns nil when that has succeeded.
	Command(number int) error
	// View is called while all goroutines are blocked.
	View() View
	// Log returns the entries behind the snapshot, with those that are being written.
	Log() []Entry
	// Stop ends the goroutines when the run is over.
	Stop()
}

// Reader is a server with the feature "reads". Read may block. It returns the number of the last command, or nil.
type Reader interface {
	CanRead() bool
	Read() (last any, err error)
}

// Compactor is a server with the feature "snapshots". Compact may block.
type Compactor interface {
	CanCompact() bool
	Compact()
}

// Transferrer is a server with the feature "transfer". Transfer blocks until the transfer is over.
type Transferrer interface{ Transfer(to string) }

// Administrator is a server with the features "membership" and "learners". Change may block.
type Administrator interface {
	// Change gets "add", "remove" or "demote", and the name of a server.
	Change(kind, server string)
}

// View has the fields of a server. The manual of RaftAdapter defines them.
type View struct {
	// Role is "Follower", "Candidate" or "Leader". A candidate is shown as "PreCandidate" until it stands in its term.
	Role                  string
	Term, Commit, Applied uint64
	// Vote and Leader are names, or empty.
	Vote, Leader                string
	SnapshotIndex, SnapshotTerm uint64
	Members, Learners           []string
	Data                        any
	// LogVersion saves calls of Log. If it is not 0, it must change whenever the log does.
	LogVersion int
}

// Entry is an entry of a log.
type Entry struct {
	Term    uint64
	Command string
}

// Node is the world of a server.
type Node struct {
	*goroutines.Node
	program  *Program
	server   Server
	settings struct {
		Patience  int  `json:"patience"`
		Outsiders int  `json:"outsiders"`
		SlowApply bool `json:"slow_apply"`
	}
	campaigns    int               // its requests for votes and pre-votes, without retries
	askedTerms   map[string]uint64 // the term of the last RequestVote to each peer
	lastCampaign Request           // the last of them
	replicated   map[string]bool   // see hasReplicated
	transfers    int               // those that are not over
	requests     []string          // of clients and operators, which have no answer yet
	stalledAt    int               // the number of steps after the last timeout in vain
	view         View              // at the end of the last step
	termBefore   uint64            // its last term in another role than Candidate
	shownVersion int
	applies      []chan struct{} // the calls of AwaitApply that wait
}

// Main is [goroutines.Main] for a Raft. It adds two settings, unless the program has them. With "patience", a call
// fails at the first or third timer event after it. "outsiders" is the number of servers that are no [Node.Founders].
func Main[S Server](program Program, start func(*Node) S) {
	settings := map[string][]any{"patience": {1, 3}}
	var events []raftframe.EventKind
	announce := func(numbered bool, names ...string) {
		for _, name := range names {
			events = append(events, raftframe.EventKind{Name: name, Budget: name + "s", Numbered: numbered})
		}
	}
	announce(false, "timeout", "heartbeat", "expire", "restart")
	if _, hasClients := any(*new(S)).(goroutines.Operator); !hasClients {
		announce(true, "command")
	}
	events = append(events, raftframe.EventKind{Name: "tick", Budget: "ticks", Optional: true})
	events = append(events, raftframe.EventKind{Name: "elapse", Budget: "clock_ticks", Optional: true})
	server := any(*new(S))
	if _, ok := server.(Reader); ok {
		announce(true, "read")
	}
	if _, ok := server.(Compactor); ok {
		announce(false, "compact")
	}
	if _, ok := server.(Transferrer); ok {
		announce(true, "transfer")
		events = append(events, raftframe.EventKind{Name: "expire_transfer", Budget: "leases"})
	}
	if _, ok := server.(Administrator); ok {
		announce(true, "add", "remove", "demote")
		settings["outsiders"] = []any{0, 1, 2}
	}
	program.AnyRole = program.AnyRole || shared.IsEnabled("any_role")
	if program.SlowApply {
		events = append(events, raftframe.EventKind{Name: "apply", Free: true, Optional: true, If: "pending_applies"})
		settings["slow_apply"] = []any{false, true}
	}
	maps.Copy(settings, program.Settings)
	shared.HasOwnHandle = true
	goroutines.Main(
		raftframe.Program{Nodes: []string{"s1", "s2", "s3"}, Events: events, Settings: settings},
		func(life *goroutines.Node) goroutines.Service {
			node := &Node{Node: life, program: &program, replicated: map[string]bool{}, askedTerms: map[string]uint64{}}
			node.DecodeSettings(&node.settings)
			node.server = start(node)
			return service{node}
		},
	)
}

// Founders returns the voters of the first configuration. The other servers begin empty, and wait to be added.
func (n *Node) Founders() []string { return n.Nodes[:max(1, len(n.Nodes)-n.settings.Outsiders)] }

// Name returns the name of the server.
func (n *Node) Name() string { return n.Start.Node }

// service keeps the methods of a goroutines.Service away from the user's Node.
type service struct{ *Node }

func (s service) Serve(from, method string, args json.RawMessage) (any, error) {
	return s.serve(from, method, args)
}

func (s service) Stop() { s.server.Stop() }

func (s service) Handle(event raftframe.Event) bool {
	view := s.view
	switch leads := view.Role == "Leader"; {
	case event.Name == "timeout" && !leads && s.mayStand(view):
		hasStood, began := s.hasStood(), time.Now()
		if s.pass(s.program.Election, hasStood); !hasStood() && time.Since(began) >= s.program.Election {
			s.stalledAt = s.Steps() + 1
		}
	case event.Name == "heartbeat" && leads:
		s.pass(s.program.Heartbeat, s.hasReplicated())
	case event.Name == "expire" && leads && s.program.Lease > 0:
		s.pass(s.program.Lease, func() bool { return s.server.View().Role != "Leader" })
		s.LoseMessages()
	case event.Name == "expire" && !leads && view.Leader != "": // a voter may forget its leader only when it stands
		s.pass(s.program.Election, s.hasStood())
		s.LoseMessages()
	case event.Name == "expire_transfer" && leads && s.transfers > 0:
		s.Pass(s.program.Transfer, func() bool { return s.transfers == 0 })
	case event.Name == "tick" && !leads:
		s.Pass(s.program.Heartbeat, nil)
	case event.Name == "elapse":
		s.Elapse(min(s.program.Heartbeat/2, s.program.Election/20))
	case event.Name == "compact" && s.server.(Compactor).CanCompact():
		go s.server.(Compactor).Compact()
	case event.Name == "apply":
		return s.apply()
	default:
		return (leads || s.program.AnyRole) && s.lead(event)
	}
	return true
}

// mayStand is false for a server without a vote, for one that the disk holds up, and right after a timeout in vain.
func (n *Node) mayStand(view View) bool {
	_, hasMembers := n.server.(Administrator)
	isStalled := n.stalledAt == n.Steps() || n.program.WaitsForDisk && n.IsWriting()
	return !isStalled && (!hasMembers || slices.Contains(view.Members, n.Name()))
}

func (n *Node) pass(duration time.Duration, enough func() bool) {
	n.FailCalls(n.settings.Patience)
	n.Pass(duration, enough)
}

// hasStood returns a test whether the server has asked for votes since now.
func (n *Node) hasStood() func() bool {
	before := n.campaigns
	return func() bool { return n.campaigns > before }
}

// hasReplicated returns a test whether the leader has sent AppendEntries or InstallSnapshot to each peer since now.
//
// A separate heartbeat does not count. While a leader backs off from a peer, steps then last as long as they may. With
// short ones, a search would take the wait for an endless one.
func (n *Node) hasReplicated() func() bool {
	peers := n.Nodes
	if _, hasMembers := n.server.(Administrator); hasMembers {
		peers = slices.Concat(n.view.Members, n.view.Learners)
	}
	n.replicated = map[string]bool{n.Name(): true}
	return func() bool {
		return len(peers) > 1 && !slices.ContainsFunc(peers, func(to string) bool { return !n.replicated[to] })
	}
}

// lead handles the request of a client or an operator.
func (n *Node) lead(event raftframe.Event) bool {
	peer := n.Nodes[event.Number%len(n.Nodes)]
	switch event.Name {
	case "command":
		n.request("command "+strconv.Itoa(event.Number), func() {
			if n.server.Command(event.Number) == nil {
				n.Output(map[string]any{"command": event.Number})
			}
		})
	case "read":
		if n.HasPaused() || !n.server.(Reader).CanRead() { // the application may be behind the index that Raft shows
			return false
		}
		n.request("read "+strconv.Itoa(event.Number), func() {
			if last, err := n.server.(Reader).Read(); err == nil {
				n.Output(map[string]any{"read": event.Number, "value": last})
			}
		})
	case "transfer":
		n.transfers++
		n.request("transfer to "+peer, func() {
			n.server.(Transferrer).Transfer(peer)
			n.transfers--
			n.Wake()
		})
	case "add", "remove", "demote":
		n.request(event.Name+" "+peer, func() { n.server.(Administrator).Change(event.Name, peer) })
	default:
		return false
	}
	return true
}

// request starts a goroutine that waits for an answer. Until it ends, the field open_requests lists the name.
func (n *Node) request(name string, await func()) {
	n.requests = append(n.requests, name)
	go func() {
		await()
		place := slices.Index(n.requests, name)
		n.requests = slices.Delete(n.requests, place, place+1)
	}()
}

// Settle reads the server. A pause can come between the changes of two fields that belong together.
func (s service) Settle() {
	before, view := s.view, s.server.View()
	if view.Role != "Candidate" {
		s.termBefore = view.Term
	} else if view.Term == s.termBefore || s.lastCampaign.Type == "PreVote" && s.lastCampaign.Term > view.Term {
		view.Role = "PreCandidate"
	}
	if s.HasPaused() && view.Role == before.Role && view.Commit == before.Commit {
		view.Members, view.Learners = before.Members, before.Learners // the old voters may have committed the change
	}
	if s.HasPaused() {
		view.Applied, view.Data = before.Applied, before.Data // the application may be behind the index
	} else if data, err := json.Marshal(view.Data); err != nil {
		panic(err)
	} else {
		view.Data = shared.JSON(data)
	}
	s.view = view
}

func (s service) Show(state *raftframe.State) {
	view := s.view
	state.Set("role", view.Role)
	state.Set("term", view.Term)
	state.Set("vote", view.Vote)
	state.Set("commit", max(view.Commit, view.SnapshotIndex))
	state.Set("snapshot", [2]uint64{view.SnapshotIndex, view.SnapshotTerm})
	state.Set("members", view.Members)
	state.Set("learners", view.Learners)
	state.Set("applied", view.Applied)
	state.Set("data", view.Data)
	if s.program.SlowApply {
		state.Set("pending_applies", len(s.applies))
	}
	if replica, ok := s.server.(shared.Replica); ok && replica.ReplicaRecords() != nil {
		state.Set("replica_records", replica.ReplicaRecords())
	}
	state.Set("open_requests", append([]string{}, s.requests...))
	if state.Whole() || view.LogVersion == 0 || view.LogVersion != s.shownVersion {
		log := [][2]any{}
		for _, entry := range s.server.Log() {
			if !utf8.ValidString(entry.Command) { // JSON would make different commands equal
				entry.Command = strconv.QuoteToASCII(entry.Command)
			}
			log = append(log, [2]any{entry.Term, entry.Command})
		}
		state.Set("log", log)
	}
	s.shownVersion = view.LogVersion
}
