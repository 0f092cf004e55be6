package hashicorp

import (
	"encoding/json"
	"io"
	"maps"
	"raftframe/internal/shared"
	"slices"
	"strconv"

	"github.com/hashicorp/raft"
)

// referenceMachine is a state machine that is plainly correct: its state is the list of its commands. It needs no
// mutex, since the simulation switches goroutines only at locks and channels.
type referenceMachine struct {
	commands []string
	index    uint64 // of the last command, or 0 after Restore
}

func (m *referenceMachine) Command(number int) []byte { return []byte(strconv.Itoa(number)) }
func (m *referenceMachine) Data() any                 { return append([]string{}, m.commands...) }

func (m *referenceMachine) Last() any {
	if len(m.commands) == 0 {
		return nil
	}
	return must(strconv.Atoi(m.commands[len(m.commands)-1]))
}

// Apply returns the commands so far.
func (m *referenceMachine) Apply(entry *raft.Log) any {
	m.commands, m.index = append(m.commands, string(entry.Data)), entry.Index
	return m.commands
}

func (m *referenceMachine) Snapshot() (raft.FSMSnapshot, error) {
	return referenceSnapshot(slices.Clone(m.commands)), nil
}

func (m *referenceMachine) Restore(source io.ReadCloser) error {
	m.commands, m.index = nil, 0
	return json.NewDecoder(source).Decode(&m.commands)
}

// hasCaughtUp reports whether r leads and has committed an entry of its term, and m has each committed command.
func (m *referenceMachine) hasCaughtUp(r *raft.Raft, logs raft.LogStore) bool {
	var entry raft.Log
	if logs.GetLog(r.CommitIndex(), &entry) != nil || entry.Term != currentTerm(r) || r.State() != raft.Leader {
		return false
	}
	for entry.Index > max(m.index, 1) {
		if entry.Type == raft.LogCommand || logs.GetLog(entry.Index-1, &entry) != nil {
			return false
		}
	}
	return true
}

type referenceSnapshot []string

func (s referenceSnapshot) Persist(sink raft.SnapshotSink) error {
	return json.NewEncoder(sink).Encode(s)
}

func (referenceSnapshot) Release() {}

// referenceService serves a workload. Reads go through the log, or use VerifyLeader once the leader has caught up.
func referenceService(workload string, verifiesReads bool) Start {
	return func(node Node) (*raft.Raft, Handler, error) {
		machine := &referenceMachine{}
		r, err := raft.NewRaft(node.Config, machine, node.Logs, node.Stable, node.Snapshots, node.Transport)
		return r, func(operation Operation) (any, error) {
			command := must(json.Marshal(operation))
			if verifiesReads && slices.Contains([]string{"get", "read", "query"}, operation.Name) {
				term := currentTerm(r)
				if !machine.hasCaughtUp(r, node.Logs) {
					return nil, raft.ErrNotLeader
				}
				err := r.VerifyLeader().Error()
				if term != currentTerm(r) {
					return nil, raft.ErrLeadershipLost
				}
				return resultOf(workload, append(slices.Clone(machine.commands), string(command))), err
			}
			future := r.Apply(command, 0)
			if err := future.Error(); err != nil {
				return nil, err
			}
			return resultOf(workload, future.Response().([]string)), nil
		}, err
	}
}

// resultOf returns the result of the last command. A retry has the result of its first copy.
func resultOf(workload string, commands []string) (result any) {
	state, results := referenceState{values: map[string]string{}, added: []int{}, balances: map[string]int{"x": 10, "y": 10}}, map[string]any{}
	for _, command := range commands {
		if _, isRetry := results[command]; !isRetry {
			var operation Operation
			must(0, json.Unmarshal([]byte(command), &operation))
			results[command] = state.apply(workload, operation)
		}
		result = results[command]
	}
	return result
}

type referenceState struct {
	values   map[string]string
	added    []int
	total    int
	balances map[string]int
}

func (s *referenceState) apply(workload string, o Operation) any {
	switch workload + " " + o.Name {
	case "key-value get":
		return s.values[o.Text(0)]
	case "key-value put":
		s.values[o.Text(0)] = o.Text(1)
	case "key-value append":
		s.values[o.Text(0)] += o.Text(1)
	case "key-value delete":
		delete(s.values, o.Text(0))
	case "key-value cas":
		if s.values[o.Text(0)] != o.Text(1) {
			return false
		}
		s.values[o.Text(0)] = o.Text(2)
		return true
	case "transfers transfer":
		if amount := o.Int(2); s.balances[o.Text(0)] >= amount {
			s.balances[o.Text(0)] -= amount
			s.balances[o.Text(1)] += amount
		}
	case "transfers read":
		return maps.Clone(s.balances)
	case "set add":
		s.added = append(s.added, o.Int(0))
	case "set read":
		return s.added
	case "unique-ids generate":
		s.total++
	case "counter add", "bank credit":
		s.total += o.Int(0)
	case "bank debit":
		if s.total < o.Int(0) {
			return false
		}
		s.total -= o.Int(0)
	case "counter read", "bank query":
	default:
		panic(shared.Unmodelled("the operation " + o.Name + " of " + workload + " in the reference service"))
	}
	return s.total
}
