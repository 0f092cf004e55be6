// Package store is the user's code in the tests of raftframe init, and in docs/guides/go.md. Its Restore has a bug.
package store

import (
	"encoding/json"
	"io"
	"strings"

	"github.com/hashicorp/raft"
)

// FSM applies the commands "set KEY VALUE" and "delete KEY".
type FSM struct{ items map[string]string }

func New() *FSM { return &FSM{map[string]string{}} }

func (f *FSM) All() map[string]string { return f.items }

func (f *FSM) Apply(entry *raft.Log) interface{} {
	if words := strings.Fields(string(entry.Data)); words[0] == "set" {
		f.items[words[1]] = words[2]
	} else {
		delete(f.items, words[1])
	}
	return nil
}

func (f *FSM) Snapshot() (raft.FSMSnapshot, error) {
	data, err := json.Marshal(f.items)
	return snapshot(data), err
}

func (f *FSM) Restore(source io.ReadCloser) error {
	defer source.Close()
	return json.NewDecoder(source).Decode(&f.items)
}

type snapshot []byte

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(s); err != nil {
		return err
	}
	return sink.Close()
}

func (s snapshot) Release() {}
