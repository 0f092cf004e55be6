// Package store is a replicated key-value store on github.com/hashicorp/raft. It does not depend on raftframe.
package store

import (
	"encoding/json"
	"os"
	"time"

	"github.com/hashicorp/raft"
)

// seededBug turns on one of the bugs that README.md lists.
var seededBug = os.Getenv("SEEDED_BUG")

const timeout = 5 * time.Second

// Store is one server.
type Store struct {
	raft  *raft.Raft
	table *table
}

// Open starts a server.
func Open(config *raft.Config, logs raft.LogStore, stable raft.StableStore, snapshots raft.SnapshotStore, transport raft.Transport) (*Store, error) {
	table := newTable()
	r, err := raft.NewRaft(config, table, logs, stable, snapshots, transport)
	return &Store{r, table}, err
}

// Get returns the value of a key, or "".
func (s *Store) Get(key string) (string, error) {
	if seededBug == "local_read" && s.raft.State() == raft.Leader { // it may be deposed, or behind its log
		return s.table.get(key).Value, nil
	}
	if err := s.raft.Barrier(timeout).Error(); err != nil {
		return "", err
	}
	return s.table.get(key).Value, nil
}

// Put sets the value of a key.
func (s *Store) Put(key, value string) error {
	_, err := s.propose(command{Verb: "put", Key: key, Value: value})
	return err
}

// Delete removes a key.
func (s *Store) Delete(key string) error {
	_, err := s.propose(command{Verb: "delete", Key: key})
	return err
}

// Swap sets the value of a key if it is old, and reports whether it was.
func (s *Store) Swap(key, old, value string) (bool, error) {
	return s.propose(command{Verb: "swap", Key: key, Old: old, Value: value})
}

func (s *Store) propose(c command) (bool, error) {
	data, err := json.Marshal(c)
	if err != nil {
		return false, err
	}
	future := s.raft.Apply(data, timeout)
	if err := future.Error(); err != nil {
		return false, err
	}
	return future.Response() == true, nil
}
