package main

// These tests use neither raftframe nor the overlay. Each passes while the library has the bug that it names.
// The library runs s1, and the test plays s2.

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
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

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
