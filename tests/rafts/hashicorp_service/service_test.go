// Package service has a key-value service on hashicorp/raft for test_hashicorp_service.py. It is correct, unless the
// name of the subtest gives it a bug.
package service

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"raftframe/hashicorp"
	"raftframe/raftframetest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// table needs no mutex, since the simulation switches goroutines only at locks and channels.
type table struct {
	trait  string
	server raft.ServerID
	file   string
	Values map[string]string
	Index  uint64
}

func (t *table) Apply(entry *raft.Log) any {
	if entry.Index <= t.Index {
		return "skipped"
	}
	key, value, _ := strings.Cut(string(entry.Data), "=")
	if t.trait == "checkpoints_without_index" {
		value = t.Values[key] + value // so it matters if an entry is applied twice
	}
	t.Values[key], t.Index = value, entry.Index
	if !strings.HasPrefix(t.trait, "checkpoints") || t.Index%2 == 0 {
		t.save()
	}
	switch t.trait {
	case "own_response", "selected_response", "batches_own_response":
		return []any{value, t.server}
	case "own_type":
		if t.server == "s1" {
			return json.Number(value)
		}
	case "own_state":
		t.Values["server"] = string(t.server)
	}
	return value
}

func (t *table) save() {
	if t.file != "" {
		data, _ := json.Marshal(t)
		os.WriteFile(t.file, data, 0o600)
		for _, path := range []string{t.file, filepath.Dir(t.file)} { // a restart would lose the file otherwise
			file, _ := os.Open(path)
			file.Sync()
			file.Close()
		}
	}
}

func (t *table) Snapshot() (raft.FSMSnapshot, error) {
	if t.trait == "empty_snapshot" {
		return &table{Values: map[string]string{}}, nil
	}
	return &table{Values: maps.Clone(t.Values), Index: t.Index}, nil
}

func (t *table) Restore(source io.ReadCloser) error {
	defer t.save()
	clear(t.Values)
	return json.NewDecoder(source).Decode(t)
}

func (t *table) Persist(sink raft.SnapshotSink) error { return json.NewEncoder(sink).Encode(t) }
func (t *table) Release()                             {}

type batchingTable struct{ *table }

func (t batchingTable) ApplyBatch(entries []*raft.Log) []any {
	responses := make([]any, len(entries))
	for i, entry := range entries {
		if entry.Type == raft.LogCommand {
			responses[i] = t.Apply(entry)
		}
	}
	return responses
}

type service struct {
	*table
	raft         *raft.Raft
	readyTerm    uint64
	verification chan error // that is under way
}

// awaitLeadership writes a barrier at the start of each term, as Consul does.
func (s *service) awaitLeadership() {
	for leads := range s.raft.LeaderCh() {
		if term := s.raft.CurrentTerm(); leads && s.raft.Barrier(0).Error() == nil {
			s.readyTerm = term
		}
	}
}

func (s *service) get(key string) (string, error) {
	term := s.raft.CurrentTerm()
	if s.raft.State() != raft.Leader {
		return "", raft.ErrNotLeader
	} else if s.readyTerm != term && s.trait != "no_barrier" {
		return "", errors.New("not ready")
	}
	if err := s.verify(); err != nil {
		return "", err
	} else if s.raft.CurrentTerm() != term && s.trait != "ignored_verification" {
		return "", raft.ErrLeadershipLost
	}
	return s.Values[key], nil
}

func (s *service) verify() error {
	switch {
	case s.trait == "no_verification":
		return nil
	case s.trait == "ignored_verification":
		s.raft.VerifyLeader().Error()
		return nil
	case s.trait == "ignored_loss":
		if err := s.raft.VerifyLeader().Error(); err != raft.ErrLeadershipLost {
			return err
		}
		return nil
	case s.trait != "shared_verification":
		return s.raft.VerifyLeader().Error()
	case s.verification != nil:
		return <-s.verification
	}
	followers := make(chan error, 3)
	s.verification = followers
	err := s.raft.VerifyLeader().Error()
	for s.verification = nil; len(followers) < cap(followers); {
		followers <- err
	}
	return err
}

func (s *service) handle(op hashicorp.Operation) (any, error) {
	switch {
	case op.Name == "get":
		if s.trait == "transfers" && op.Text(0) == "y" {
			go s.raft.LeadershipTransferToServer("s2", "s2")
			return nil, errors.New("the leader hands over")
		}
		return s.get(op.Text(0))
	default:
		return nil, s.raft.Apply([]byte(op.Text(0)+"="+op.Text(1)), 0).Error()
	}
}

func start(trait string, node hashicorp.Node) (*raft.Raft, hashicorp.Handler, error) {
	s := &service{table: &table{trait: trait, server: node.Config.LocalID, Values: map[string]string{}}}
	var fsm raft.FSM = s.table
	machine := hashicorp.Machine{State: func() any { return s.Values }}
	switch trait {
	case "batches", "batches_own_response", "checkpoints_in_batches", "checkpoints_in_batches_lose_a_key":
		fsm = batchingTable{s.table}
	case "selected_response":
		machine.Response = func(response any) any { return response.([]any)[0] }
	case "monotonic":
		node.MakeLogsMonotonic()
		last, _ := node.Logs.LastIndex()
		if last == 1 && (!node.Logs.(raft.MonotonicLogStore).IsMonotonic() || node.Logs.StoreLog(&raft.Log{Index: 3}) == nil) {
			return nil, nil, errors.New("the log is not monotonic")
		}
	case "no_prevote":
		node.Config.PreVoteDisabled = true
	case "no_state":
		machine.State = nil
	case "durable":
		node.Config.NoSnapshotRestoreOnStart = true
	}
	if trait == "durable" || strings.HasPrefix(trait, "checkpoints") {
		s.file = filepath.Join(node.Folder(), "table")
		data, _ := os.ReadFile(s.file)
		json.Unmarshal(data, s.table)
	}
	switch {
	case trait == "checkpoints_without_index":
		s.Index = 0
	case trait == "checkpoints_with_a_later_index" && s.Index > 0:
		s.Index++
	case strings.HasSuffix(trait, "lose_a_key"):
		delete(s.Values, "y")
	}
	if trait != "uncompared" {
		node.Compare(machine)
	}
	var err error
	s.raft, err = raft.NewRaft(node.Config, fsm, node.Logs, node.Stable, node.Snapshots, node.Transport)
	value := []byte("kept")
	node.Stable.SetUint64([]byte("schema"), 1000)
	node.Stable.Set([]byte("owner"), value)
	clear(value)
	if stored, _ := node.Stable.Get([]byte("owner")); string(stored) != "kept" {
		return nil, nil, errors.New("the store shares the caller's memory")
	}
	time.Sleep(time.Millisecond) // the library's goroutines begin, as in a start that waits for a future
	go s.awaitLeadership()
	return s.raft, s.handle, err
}

// application is the table without a service. Its responses differ between servers.
type application struct{ *table }

func (a application) Command(number int) []byte { return fmt.Appendf(nil, "last=%d", number) }
func (a application) Data() any                 { return a.Values }

func (a application) Last() any {
	if number, err := strconv.Atoi(a.Values["last"]); err == nil {
		return number
	}
	return nil
}

func TestApplication(t *testing.T) {
	newApplication := func() hashicorp.Application {
		return application{&table{trait: "own_response", server: raft.ServerID(fmt.Sprint(rand.Int())), Values: map[string]string{}}}
	}
	system := hashicorp.ApplicationSystem(newApplication)
	system.Main = func() {
		hashicorp.MainWith(newApplication, hashicorp.MonotonicLogs)
	}
	raftframetest.Check(t, system, raftframetest.Search{Runs: 20})
}

// TestService has a subtest for any trait that -test.run names.
func TestService(t *testing.T) {
	_, trait, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	trait = strings.Trim(trait, "^$")
	if trait == "" {
		t.Skip("name a trait, as in -run TestService/correct")
	}
	workload := raftframetest.Workload{Name: "key-value", Operations: []string{"get", "put"}}
	system := hashicorp.ServiceSystem(workload, func(node hashicorp.Node) (*raft.Raft, hashicorp.Handler, error) {
		return start(trait, node)
	})
	t.Run(trait, func(t *testing.T) { raftframetest.Check(t, system, raftframetest.Search{Runs: 200}) })
}
