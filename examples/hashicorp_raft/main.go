// Command hashicorp_raft runs a state machine on github.com/hashicorp/raft for the checker.
package main

import (
	"encoding/json"
	"io"
	"raftframe/hashicorp"
	"strconv"

	"github.com/hashicorp/raft"
)

func main() {
	hashicorp.Main(func() hashicorp.Application { return NewMachine() })
}

// Machine is the application: a list of numbers.
type Machine struct{ numbers []int }

// NewMachine returns the application before its first command.
func NewMachine() *Machine { return &Machine{numbers: []int{}} }

func (m *Machine) Command(number int) []byte { return []byte(strconv.Itoa(number)) }
func (m *Machine) Data() any                 { return m.numbers }

func (m *Machine) Last() any {
	if len(m.numbers) == 0 {
		return nil
	}
	return m.numbers[len(m.numbers)-1]
}

func (m *Machine) Apply(entry *raft.Log) any {
	number, err := strconv.Atoi(string(entry.Data))
	m.numbers = append(m.numbers, number)
	return err
}

func (m *Machine) Snapshot() (raft.FSMSnapshot, error) {
	data, err := json.Marshal(m.numbers)
	return snapshot(data), err
}

func (m *Machine) Restore(source io.ReadCloser) error {
	return json.NewDecoder(source).Decode(&m.numbers)
}

type snapshot []byte

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	_, err := sink.Write(s) // the library closes the sink, or cancels it
	return err
}

func (snapshot) Release() {}
