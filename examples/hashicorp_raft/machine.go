package main

import (
	"encoding/json"
	"io"
	"strconv"

	"github.com/hashicorp/raft"
)

// Machine is the application: a list of numbers. To test your own raft.FSM, replace this file.
type Machine struct{ numbers []int }

// NewMachine returns the application before its first command.
func NewMachine() *Machine { return &Machine{numbers: []int{}} }

// Command returns the command with a number, which differs from all others.
func Command(number int) []byte { return []byte(strconv.Itoa(number)) }

// Last returns the number of the last command, or nil. It is the result of a read.
func (m *Machine) Last() any {
	if len(m.numbers) == 0 {
		return nil
	}
	return m.numbers[len(m.numbers)-1]
}

// Data returns the state, on which servers with the same applied entries must agree.
func (m *Machine) Data() any { return m.numbers }

func (m *Machine) Apply(entry *raft.Log) any {
	m.numbers = append(m.numbers, must(strconv.Atoi(string(entry.Data))))
	return nil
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
	must(sink.Write(s))
	return sink.Close()
}

func (snapshot) Release() {}
