package adapter_test

import (
	"errors"
	"math/rand/v2"
	"raftframe/goroutines/adapter"
	"sync"
	"time"
)

type voteArgs struct{ Term uint64 }

type voteReply struct {
	Term    uint64
	Granted bool
}

// server has only the elections of a Raft of three servers. It sends no heartbeats, and has no log.
type server struct {
	node  *adapter.Node
	mutex sync.Mutex
	role  string
	*stored
}

// stored survives a crash.
type stored struct {
	term uint64
	vote string
}

func start(node *adapter.Node) *server {
	if node.Disk == nil {
		node.Disk = &stored{}
	}
	s := &server{node: node, role: "Follower", stored: node.Disk.(*stored)}
	go func() {
		for {
			time.Sleep(time.Second + rand.N(time.Second))
			s.campaign()
		}
	}()
	return s
}

func (s *server) campaign() {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if s.role == "Leader" {
		return
	}
	s.role, s.term, s.vote = "Candidate", s.term+1, s.node.Name()
	for _, peer := range s.node.Nodes {
		if peer != s.node.Name() {
			s.node.Ask(peer, &voteArgs{s.term}, s.countVote)
		}
	}
}

func (s *server) countVote(reply any, err error) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if vote := reply.(*voteReply); err == nil && vote.Granted && vote.Term == s.term && s.role == "Candidate" {
		s.role = "Leader"
	}
}

func (s *server) Serve(from string, args any) (any, error) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	term := args.(*voteArgs).Term
	if term > s.term {
		s.role, s.term, s.vote = "Follower", term, from
	}
	return &voteReply{s.term, term == s.term && s.vote == from}, nil
}

func (s *server) Command(int) error    { return errors.New("no log") }
func (s *server) View() adapter.View   { return adapter.View{Role: s.role, Term: s.term, Vote: s.vote} }
func (s *server) Log() []adapter.Entry { return nil }
func (s *server) Stop()                {}

// The function main of a Raft. It describes each kind of call, and the longest wait for each timer.
func Example() {
	requestVote := adapter.NewCall(
		func(args *voteArgs) adapter.Request { return adapter.Request{Type: "RequestVote", Term: args.Term} },
		func(reply *voteReply) (uint64, bool) { return reply.Term, reply.Granted },
	)
	program := adapter.Program{Calls: []adapter.Call{requestVote}, Election: 2 * time.Second, Heartbeat: time.Second / 10}
	adapter.Main(program, start)
}
