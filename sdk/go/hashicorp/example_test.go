package hashicorp_test

import (
	"encoding/json"
	"io"
	"raftframe/hashicorp"
	"raftframe/raftframetest"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/hashicorp/raft"
)

// list is a state machine whose commands are numbers.
type list struct {
	mutex   sync.Mutex
	numbers []int
}

func (l *list) Apply(entry *raft.Log) any {
	number, err := strconv.Atoi(string(entry.Data))
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.numbers = append(l.numbers, number)
	return err
}

func (l *list) all() []int {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return append([]int{}, l.numbers...)
}

func (l *list) Snapshot() (raft.FSMSnapshot, error) { return &list{numbers: l.all()}, nil }

func (l *list) Restore(source io.ReadCloser) error {
	var numbers []int
	if err := json.NewDecoder(source).Decode(&numbers); err != nil {
		return err
	}
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.numbers = numbers
	return nil
}

func (l *list) Persist(sink raft.SnapshotSink) error { return json.NewEncoder(sink).Encode(l.numbers) }
func (l *list) Release()                             {}

// These three methods make the list a hashicorp.Application.
func (l *list) Command(number int) []byte { return []byte(strconv.Itoa(number)) }
func (l *list) Data() any                 { return slices.Clone(l.numbers) }

func (l *list) Last() any {
	if len(l.numbers) == 0 {
		return nil
	}
	return l.numbers[len(l.numbers)-1]
}

// Clients add numbers to a replicated set and read it, while servers crash and the network fails.
func ExampleServiceSystem() {
	var t *testing.T // the argument of your test

	start := func(node hashicorp.Node) (*raft.Raft, hashicorp.Handler, error) {
		fsm := &list{}
		node.Compare(hashicorp.Machine{State: func() any { return fsm.all() }})
		r, err := raft.NewRaft(node.Config, fsm, node.Logs, node.Stable, node.Snapshots, node.Transport)
		return r, func(op hashicorp.Operation) (any, error) {
			if op.Name == "add" {
				return nil, r.Apply([]byte(op.Text(0)), 0).Error()
			}
			err := r.Barrier(0).Error()
			return fsm.all(), err
		}, err
	}
	system := hashicorp.ServiceSystem(raftframetest.Workload{Name: "set"}, start)
	raftframetest.Check(t, system, raftframetest.Search{Runs: 100})
}

// The conformance suite runs on the library with your state machine.
func ExampleApplicationSystem() {
	var t *testing.T // the argument of your test

	system := hashicorp.ApplicationSystem(func() hashicorp.Application { return &list{} })
	raftframetest.Run(t, system, "portable/snapshots")
}

// The function main of a program for a RaftAdapter.
func ExampleMainWith() {
	hashicorp.MainWith(func() hashicorp.Application { return &list{} }, hashicorp.MonotonicLogs)
}
