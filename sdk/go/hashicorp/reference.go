package hashicorp

import (
	"encoding/json"
	"io"
	"slices"
	"strconv"

	"github.com/hashicorp/raft"
)

// referenceMachine is a state machine that is plainly correct: its state is the list of its commands. It needs no
// mutex, since the simulation switches goroutines only at locks and channels.
type referenceMachine struct {
	commands []string
}

func (m *referenceMachine) Command(number int) []byte { return []byte(strconv.Itoa(number)) }
func (m *referenceMachine) Data() any                 { return append([]string{}, m.commands...) }

func (m *referenceMachine) Last() any {
	if len(m.commands) == 0 {
		return nil
	}
	return must(strconv.Atoi(m.commands[len(m.commands)-1]))
}

// Apply returns the commands so far, so its responses differ whenever those of any machine may.
func (m *referenceMachine) Apply(entry *raft.Log) any {
	m.commands = append(m.commands, string(entry.Data))
	return m.commands
}

func (m *referenceMachine) Snapshot() (raft.FSMSnapshot, error) {
	return referenceSnapshot(slices.Clone(m.commands)), nil
}

func (m *referenceMachine) Restore(source io.ReadCloser) error {
	m.commands = nil
	return json.NewDecoder(source).Decode(&m.commands)
}

type referenceSnapshot []string

func (s referenceSnapshot) Persist(sink raft.SnapshotSink) error {
	return json.NewEncoder(sink).Encode(s)
}

func (referenceSnapshot) Release() {}
