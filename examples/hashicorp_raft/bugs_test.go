package main

// These tests use neither raftframe nor the overlay. Each passes while the library has the bug that it names.
// In a pair, the library runs s1, and the test plays s2. In a cluster, the library runs every server.

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

var (
	voters = raft.Configuration{Servers: []raft.Server{{ID: "s1", Address: "s1"}, {ID: "s2", Address: "s2"}}}
	fromS2 = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("s2"), Addr: []byte("s2")}
)

type pair struct {
	s1      *raft.Raft
	machine *Machine
	s2      *raft.InmemTransport
	own     *fastTransport
}

// fastTransport keeps the handler that NetworkTransport calls for each heartbeat, beside the main loop.
type fastTransport struct {
	*raft.InmemTransport
	onHeartbeat func(raft.RPC)
}

func (f *fastTransport) SetHeartbeatHandler(handler func(raft.RPC)) { f.onHeartbeat = handler }

func withPair(t *testing.T, test func(*testing.T, pair)) {
	synctest.Test(t, func(t *testing.T) {
		own := &fastTransport{}
		_, own.InmemTransport = raft.NewInmemTransportWithTimeout("s1", 10*time.Second) // as Consul's
		_, peer := raft.NewInmemTransport("s2")
		own.Connect("s2", peer)
		peer.Connect("s1", own.InmemTransport)
		config, store, snapshots, machine := raft.DefaultConfig(), raft.NewInmemStore(), raft.NewInmemSnapshotStore(), NewMachine()
		config.LocalID, config.Logger, config.PreVoteDisabled = "s1", hclog.NewNullLogger(), true
		must(0, raft.BootstrapCluster(config, store, store, snapshots, own, voters))
		server := must(raft.NewRaft(config, machine, store, store, snapshots, own))
		defer func() { server.Shutdown(); time.Sleep(time.Hour) }()
		test(t, pair{server, machine, peer, own})
	})
}

// sendEntry lets s2, the leader of term, send the command with the number of its index. It returns whether s1 takes it.
func (p pair) sendEntry(term, index, previousTerm, commit uint64) bool {
	entries := []*raft.Log{{Index: index, Term: term, Data: p.machine.Command(int(index))}}
	request := raft.AppendEntriesRequest{
		RPCHeader: fromS2, Term: term, PrevLogEntry: index - 1, PrevLogTerm: previousTerm, Entries: entries, LeaderCommitIndex: commit,
	}
	var response raft.AppendEntriesResponse
	must(0, p.s2.AppendEntries("s1", "s1", &request, &response))
	synctest.Wait()
	return response.Success
}

// sendSnapshot lets s2 send a snapshot that ends with an entry of its term at index 2.
func (p pair) sendSnapshot(term uint64) bool {
	request := raft.InstallSnapshotRequest{
		RPCHeader: fromS2, SnapshotVersion: 1, Term: term, LastLogIndex: 2, LastLogTerm: term, Size: 3,
		Configuration: raft.EncodeConfiguration(voters), ConfigurationIndex: 1,
	}
	var response raft.InstallSnapshotResponse
	must(0, p.s2.InstallSnapshot("s1", "s1", &request, &response, bytes.NewReader([]byte("[2]"))))
	return response.Success
}

func TestLateSnapshotUndoesAnAppliedEntry(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.sendSnapshot(2)
		p.sendEntry(2, 3, 2, 3)
		before := slices.Clone(p.machine.numbers)

		p.sendSnapshot(2)

		if !slices.Equal(before, []int{2, 3}) || !slices.Equal(p.machine.numbers, []int{2}) {
			t.Errorf("s1 had %v, and has %v", before, p.machine.numbers)
		}
	})
}

// The commit index stays, so AppendEntries with the same one applies nothing.
func TestEntryUndoneByALateSnapshotWaitsForTheNextCommand(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.sendSnapshot(2)
		p.sendEntry(2, 3, 2, 3)
		p.sendSnapshot(2)

		idle := raft.AppendEntriesRequest{RPCHeader: fromS2, Term: 2, PrevLogEntry: 3, PrevLogTerm: 2, LeaderCommitIndex: 3}
		var response raft.AppendEntriesResponse
		must(0, p.s2.AppendEntries("s1", "s1", &idle, &response))
		synctest.Wait()
		whileIdle := slices.Clone(p.machine.numbers)
		p.sendEntry(2, 4, 2, 4)

		if !response.Success || !slices.Equal(whileIdle, []int{2}) || !slices.Equal(p.machine.numbers, []int{2, 3, 4}) {
			t.Errorf("s1 had %v while idle, and has %v", whileIdle, p.machine.numbers)
		}
	})
}

// Issue 697. A leader without the earlier entries answers each refusal with the same snapshot.
func TestFollowerWithStaleEntriesRefusesTheEntryBehindItsSnapshot(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.sendEntry(2, 2, 1, 0)
		p.sendEntry(2, 3, 2, 0)

		for range 3 {
			if !p.sendSnapshot(3) || p.sendEntry(3, 3, 3, 2) {
				t.Fatal("s1 refuses the snapshot, or takes the entry")
			}
		}
	})
}

// While the response is on its way, s2 may elect another leader, which commits.
func TestVerifyLeaderCountsAResponseToAnEarlierHeartbeat(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		for {
			call := <-p.s2.Consumer()
			if request, isVote := call.Command.(*raft.RequestVoteRequest); isVote {
				call.Respond(&raft.RequestVoteResponse{Term: request.Term, Granted: true}, nil)
				continue
			}
			request := call.Command.(*raft.AppendEntriesRequest)
			response := &raft.AppendEntriesResponse{Term: request.Term, Success: true}
			if isHeartbeat := request.PrevLogEntry == 0 && request.Entries == nil; !isHeartbeat {
				call.Respond(response, nil)
				continue
			}
			read := p.s1.VerifyLeader()
			synctest.Wait()

			call.Respond(response, nil)

			if err := read.Error(); err != nil {
				t.Error(err)
			}
			return
		}
	})
}

func TestCompactingAnEmptyInmemStoreOverflows(t *testing.T) {
	store := raft.NewInmemStore()

	store.DeleteRange(0, 2)

	if last, _ := store.LastIndex(); last != 1<<64-1 {
		t.Errorf("the last index is %d", last)
	}
}

// A leader that has no snapshot goes back to the first entry, which s1 refuses too.
func TestFollowerRefusesEntriesThatBeginAtItsOwnSnapshot(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		config := p.s1.ReloadableConfig()
		config.TrailingLogs = 0
		must(0, p.s1.ReloadConfig(config))
		p.sendEntry(2, 2, 1, 2)
		p.sendEntry(2, 3, 2, 2)
		before := p.sendEntry(2, 3, 2, 2)

		must(0, p.s1.Snapshot().Error())

		if !before || p.sendEntry(2, 3, 2, 2) || p.sendEntry(2, 2, 1, 2) {
			t.Error("s1 refuses an entry before its snapshot, or takes one after it")
		}
	})
}

// s2 lacks the change, so it needs the vote of s1. Nobody can lead.
func TestServerWithItsOwnRemovalOpenNeitherStandsNorVotes(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		removal := &raft.Log{
			Index: 2, Term: 2, Type: raft.LogConfiguration,
			Data: raft.EncodeConfiguration(raft.Configuration{Servers: voters.Servers[1:]}),
		}
		entries := raft.AppendEntriesRequest{RPCHeader: fromS2, Term: 2, PrevLogEntry: 1, PrevLogTerm: 1, Entries: []*raft.Log{removal}}
		must(0, p.s2.AppendEntries("s1", "s1", &entries, &raft.AppendEntriesResponse{}))

		time.Sleep(time.Minute)
		term := p.s1.CurrentTerm()
		var vote raft.RequestVoteResponse
		must(0, p.s2.RequestVote("s1", "s1", &raft.RequestVoteRequest{RPCHeader: fromS2, Term: 3, LastLogIndex: 1, LastLogTerm: 1}, &vote))

		if term != 2 || len(p.s2.Consumer()) > 0 || vote.Granted {
			t.Errorf("s1 has stood or voted: term %d, vote %v", term, vote.Granted)
		}
	})
}

// heartbeat lets s2 send a heartbeat on the fast path, when the main loop of s1 has come to wait.
func (p pair) heartbeat(term uint64) {
	synctest.Wait()
	p.own.onHeartbeat(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: fromS2, Term: term}, RespChan: make(chan raft.RPCResponse, 1)})
}

// nextVoteRequest waits until s1 stands, and leaves its other calls unanswered.
func (p pair) nextVoteRequest() (raft.RPC, uint64) {
	for {
		call := <-p.s2.Consumer()
		if request, isVote := call.Command.(*raft.RequestVoteRequest); isVote {
			return call, request.Term
		}
	}
}

func (p pair) elect() (term uint64) {
	call, term := p.nextVoteRequest()
	call.Respond(&raft.RequestVoteResponse{Term: term, Granted: true}, nil)
	synctest.Wait()
	return term
}

// Issue 695. The sender of the heartbeat leads the same term.
func TestLateVoteElectsInTheTermOfAFastHeartbeat(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		call, term := p.nextVoteRequest()
		p.heartbeat(term + 1)

		call.Respond(&raft.RequestVoteResponse{Term: term, Granted: true}, nil)
		synctest.Wait()

		if p.s1.State() != raft.Leader || p.s1.CurrentTerm() != term+1 {
			t.Errorf("s1 is %v in term %d", p.s1.State(), p.s1.CurrentTerm())
		}
	})
}

// Issue 695. The sender of the heartbeat has another entry with that index and term.
func TestDeposedLeaderAppendsInTheTermOfAFastHeartbeat(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		term := p.elect()
		p.heartbeat(term + 1)

		p.s1.Apply(p.machine.Command(7), 0)
		synctest.Wait()

		if stats := p.s1.Stats(); stats["state"] != "Follower" || stats["last_log_term"] != fmt.Sprint(term+1) {
			t.Errorf("s1 is %s, and its last entry has the term %s", stats["state"], stats["last_log_term"])
		}
	})
}

// Issue 696. The second transfer waits for a goroutine that ends with the reign.
func TestTransferOfAnEarlierReignRefusesCommandsForEver(t *testing.T) {
	defer func() {
		if problem := fmt.Sprint(recover()); !strings.Contains(problem, "blocked goroutines remain") {
			t.Errorf("synctest ends with %s", problem)
		}
	}()
	withPair(t, func(t *testing.T, p pair) {
		p.elect()
		var slow raft.RPC // the call with the first entry
		answerHeartbeats := func(duration time.Duration) {
			for end := time.Now().Add(duration); time.Now().Before(end); {
				call := <-p.s2.Consumer()
				if request := call.Command.(*raft.AppendEntriesRequest); request.PrevLogEntry == 0 {
					call.Respond(&raft.AppendEntriesResponse{Term: request.Term, Success: true}, nil)
				} else {
					slow = call
				}
			}
		}
		for range 2 {
			p.s1.LeadershipTransferToServer("s2", "s2")
			answerHeartbeats(2 * time.Second)
		}
		slow.Respond(&raft.AppendEntriesResponse{Term: p.s1.CurrentTerm() + 1}, nil)

		p.elect()
		answerHeartbeats(time.Minute)

		if err := p.s1.Apply(p.machine.Command(7), 0).Error(); err != raft.ErrLeadershipTransferInProgress {
			t.Errorf("the command ends with %v", err)
		}
	})
}

// The response for the entry is lost. A leader without the earlier entries answers each refusal with the snapshot.
func TestFollowerRefusesToTakeTheEntryBehindAnInstalledSnapshotAgain(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.sendSnapshot(2)
		first := p.sendEntry(2, 3, 2, 2)

		for range 3 {
			if !first || p.sendEntry(2, 3, 2, 2) || !p.sendSnapshot(2) {
				t.Fatal("s1 refuses the first entry or the snapshot, or takes the entry again")
			}
		}
	})
}

// lossyTransport can deliver AppendEntries requests while it loses their responses.
type lossyTransport struct {
	*raft.InmemTransport
	losesResponses atomic.Bool
}

func (l *lossyTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (l *lossyTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) error {
	err := l.InmemTransport.AppendEntries(id, to, request, response)
	if l.losesResponses.Load() {
		return errors.New("the response is lost")
	}
	return err
}

type member struct {
	*raft.Raft
	machine   *Machine
	transport *lossyTransport
}

type cluster map[raft.ServerAddress]member

// withCluster starts s1 as the leader and only voter, and s2 to s4 as non-members.
// The timeouts of s1 are long, as with a slow clock, so its lease outlasts an election among the others.
func withCluster(t *testing.T, test func(*testing.T, cluster)) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Hour)
		c := cluster{}
		for _, name := range []raft.ServerAddress{"s1", "s2", "s3", "s4"} {
			config, store, machine, transport := raft.DefaultConfig(), raft.NewInmemStore(), NewMachine(), &lossyTransport{}
			config.LocalID, config.Logger = raft.ServerID(name), hclog.NewNullLogger()
			if name == "s1" {
				config.HeartbeatTimeout, config.ElectionTimeout, config.LeaderLeaseTimeout = time.Minute, time.Minute, 30*time.Second
			}
			_, transport.InmemTransport = raft.NewInmemTransport(name)
			c[name] = member{must(raft.NewRaft(config, machine, store, store, raft.NewInmemSnapshotStore(), transport)), machine, transport}
			defer c[name].Shutdown()
		}
		c.partition()
		must(0, c["s1"].BootstrapCluster(raft.Configuration{Servers: voters.Servers[:1]}).Error())
		<-c["s1"].LeaderCh()
		test(t, c)
	})
}

// partition separates the servers of side from the rest, and connects all other pairs.
func (c cluster) partition(side ...raft.ServerAddress) {
	synctest.Wait()
	for from, sender := range c {
		sender.transport.DisconnectAll()
		for to, receiver := range c {
			if slices.Contains(side, from) == slices.Contains(side, to) {
				sender.transport.Connect(to, receiver.transport.InmemTransport)
			}
		}
	}
}

// hasStaleRead commits a write at the successor of s1, and reports whether a verified read at s1 then misses it.
func (c cluster) hasStaleRead() bool {
	var successor member
	select {
	case <-c["s2"].LeaderCh():
		successor = c["s2"]
	case <-c["s3"].LeaderCh():
		successor = c["s3"]
	}
	must(0, successor.Apply(successor.machine.Command(7), 0).Error())
	return c["s1"].VerifyLeader().Error() == nil && c["s1"].machine.Last() != 7
}

func TestVerifyLeaderCountsANonvoter(t *testing.T) {
	for _, side := range [][]raft.ServerAddress{{"s1"}, {"s1", "s4"}} {
		withCluster(t, func(t *testing.T, c cluster) {
			must(0, c["s1"].AddVoter("s2", "s2", 0, 0).Error())
			must(0, c["s1"].AddVoter("s3", "s3", 0, 0).Error())
			must(0, c["s1"].AddNonvoter("s4", "s4", 0, 0).Error())
			time.Sleep(time.Second)

			c.partition(side...)

			if isStale := c.hasStaleRead(); isStale != slices.Contains(side, "s4") {
				t.Errorf("stale read with %v cut off: %v", side, isStale)
			}
		})
	}
}

// The new configuration has a quorum of one, and s1 counts itself although it is no longer a voter.
func TestVerifyLeaderCountsALeaderThatRemovesItself(t *testing.T) {
	withCluster(t, func(t *testing.T, c cluster) {
		must(0, c["s1"].AddVoter("s2", "s2", 0, 0).Error())
		time.Sleep(time.Second)
		c["s1"].transport.losesResponses.Store(true)
		c["s1"].RemoveServer("s1", 0, 0)
		time.Sleep(time.Second)

		c.partition("s1")

		if !c.hasStaleRead() {
			t.Error("s1 rejects the read, or has the new value")
		}
	})
}

// tearingStore can fail the second write of a vote. That leaves the same data as a crash between the two writes.
type tearingStore struct {
	*raft.InmemStore
	tearsVotes bool
}

func (s *tearingStore) Set(key, value []byte) error {
	if s.tearsVotes && string(key) == "LastVoteCand" {
		return errors.New("crashed")
	}
	return s.InmemStore.Set(key, value)
}

// The store pairs the new term with the previous candidate, whose request then skips the log comparison as a duplicate.
func TestTornVoteGoesToACandidateWithoutACommittedEntry(t *testing.T) {
	three := raft.Configuration{Servers: append(slices.Clone(voters.Servers), raft.Server{ID: "s3", Address: "s3"})}
	fromS3 := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("s3"), Addr: []byte("s3")}
	for _, isTorn := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			_, own := raft.NewInmemTransport("s1")
			_, peers := raft.NewInmemTransport("peers")
			peers.Connect("s1", own)
			config, store, snapshots := raft.DefaultConfig(), &tearingStore{InmemStore: raft.NewInmemStore()}, raft.NewInmemSnapshotStore()
			config.LocalID, config.Logger = "s1", hclog.NewNullLogger()
			must(0, raft.BootstrapCluster(config, store, store, snapshots, own, three))
			start := func() *raft.Raft { return must(raft.NewRaft(config, NewMachine(), store, store, snapshots, own)) }
			getsVote := func(request raft.RequestVoteRequest) bool {
				var response raft.RequestVoteResponse
				must(0, peers.RequestVote("s1", "s1", &request, &response))
				return response.Granted
			}
			server := start()
			getsVote(raft.RequestVoteRequest{RPCHeader: fromS2, Term: 2, LastLogIndex: 1, LastLogTerm: 1})
			entries := raft.AppendEntriesRequest{
				RPCHeader: fromS3, Term: 3, PrevLogEntry: 1, PrevLogTerm: 1, LeaderCommitIndex: 2,
				Entries: []*raft.Log{{Index: 2, Term: 3, Type: raft.LogNoop}},
			}
			must(0, peers.AppendEntries("s1", "s1", &entries, &raft.AppendEntriesResponse{}))
			commit := server.CommitIndex()

			store.tearsVotes = isTorn
			getsVote(raft.RequestVoteRequest{RPCHeader: fromS3, Term: 4, LastLogIndex: 2, LastLogTerm: 3})
			must(0, server.Shutdown().Error())
			store.tearsVotes = false
			defer start().Shutdown()

			isGranted := getsVote(raft.RequestVoteRequest{RPCHeader: fromS2, Term: 4, LastLogIndex: 1, LastLogTerm: 1})
			if commit != 2 || isGranted != isTorn {
				t.Errorf("torn: %v, commit index: %d, granted: %v", isTorn, commit, isGranted)
			}
		})
	}
}

// slowStore takes 10 ms to write a term. Writes complete in the order in which they began.
type slowStore struct{ *raft.InmemStore }

func (s slowStore) SetUint64(key []byte, value uint64) error {
	time.Sleep(10 * time.Millisecond)
	return s.InmemStore.SetUint64(key, value)
}

// The heartbeat is compared with the term that the main loop is replacing, and its own term is written last.
func TestFastHeartbeatLowersTheTermAndTheServerVotesTwice(t *testing.T) {
	for _, overlaps := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			p := pair{own: &fastTransport{}}
			_, p.own.InmemTransport = raft.NewInmemTransport("s1")
			_, p.s2 = raft.NewInmemTransport("s2")
			p.own.Connect("s2", p.s2)
			p.s2.Connect("s1", p.own.InmemTransport)
			config, store, snapshots := raft.DefaultConfig(), slowStore{raft.NewInmemStore()}, raft.NewInmemSnapshotStore()
			config.LocalID, config.Logger, config.PreVoteDisabled = "s1", hclog.NewNullLogger(), true
			must(0, raft.BootstrapCluster(config, store, store, snapshots, p.own, voters))
			p.s1 = must(raft.NewRaft(config, NewMachine(), store, store, snapshots, p.own))
			defer func() { p.s1.Shutdown(); time.Sleep(time.Hour) }()
			delay := 100 * time.Millisecond
			if overlaps {
				delay = time.Millisecond
			}

			time.AfterFunc(delay, func() { p.heartbeat(2) })
			var vote raft.RequestVoteResponse
			request := raft.RequestVoteRequest{RPCHeader: fromS2, Term: 3, LastLogIndex: 1, LastLogTerm: 1}
			must(0, p.s2.RequestVote("s1", "s1", &request, &vote))
			_, term := p.nextVoteRequest()
			time.Sleep(100 * time.Millisecond)

			candidate := string(must(store.Get([]byte("LastVoteCand"))))
			if !vote.Granted || candidate != "s1" || (term == request.Term) != overlaps {
				t.Errorf("overlaps: %v, granted: %v, then a vote for %s in term %d", overlaps, vote.Granted, candidate, term)
			}
		})
	}
}

// failingStore fails one append.
type failingStore struct {
	*raft.InmemStore
	failsNext atomic.Bool
}

func (s *failingStore) StoreLogs(entries []*raft.Log) error {
	if s.failsNext.Swap(false) {
		return errors.New("no space left on device")
	}
	return s.InmemStore.StoreLogs(entries)
}

func withFailingStore(t *testing.T, members raft.Configuration, test func(*testing.T, pair, *failingStore)) {
	synctest.Test(t, func(t *testing.T) {
		_, own := raft.NewInmemTransport("s1")
		_, peer := raft.NewInmemTransport("s2")
		peer.Connect("s1", own)
		config, store, snapshots := raft.DefaultConfig(), &failingStore{InmemStore: raft.NewInmemStore()}, raft.NewInmemSnapshotStore()
		config.LocalID, config.Logger = "s1", hclog.NewNullLogger()
		must(0, raft.BootstrapCluster(config, store, store, snapshots, own, members))
		machine := NewMachine()
		server := must(raft.NewRaft(config, machine, store, store, snapshots, own))
		defer func() { server.Shutdown(); time.Sleep(time.Hour) }()
		test(t, pair{s1: server, machine: machine, s2: peer}, store)
	})
}

// The cached last index still names the deleted entry, so each retry looks that entry up, and fails.
func TestFailedAppendAfterATruncationBlocksTheFollower(t *testing.T) {
	for _, truncates := range []bool{false, true} {
		withFailingStore(t, voters, func(t *testing.T, p pair, store *failingStore) {
			if truncates {
				p.sendEntry(2, 2, 1, 0)
			}
			store.failsNext.Store(true)
			p.sendEntry(3, 2, 1, 0)

			if recovers := p.sendEntry(3, 2, 1, 0) || p.sendEntry(3, 2, 1, 0); recovers == truncates {
				t.Errorf("truncates: %v, takes the entry again: %v", truncates, recovers)
			}
		})
	}
}

// appendConfigurationEntry adopts the configuration whether or not dispatchLogs has stored it.
func TestMembershipChangeTakesEffectAlthoughItsWriteFailed(t *testing.T) {
	withFailingStore(t, raft.Configuration{Servers: voters.Servers[:1]}, func(t *testing.T, p pair, store *failingStore) {
		<-p.s1.LeaderCh()
		synctest.Wait()
		last := must(store.LastIndex())
		store.failsNext.Store(true)

		err := p.s1.AddVoter("s2", "s2", 0, 0).Error()
		time.Sleep(time.Minute)

		members := p.s1.GetConfiguration().Configuration().Servers
		if err == nil || must(store.LastIndex()) != last || len(members) != 2 {
			t.Errorf("error: %v, members: %v", err, members)
		}
	})
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
