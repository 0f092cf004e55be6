package hashicorp

import (
	"errors"
	"fmt"
	"io"
	"raftframe/goroutines/adapter"

	"github.com/hashicorp/raft"
)

// watchedFSM stands between the library and the state machine. It records states and responses, and with [SlowApply]
// it waits for the event "apply" before each command.
type watchedFSM struct {
	raft.FSM
	node     *adapter.Node
	disk     *disk
	waiting  uint64 // the index of the entry that waits, or 0
	hasTaken bool   // a snapshot whose sink is not yet created
}

func (f *watchedFSM) Snapshot() (raft.FSMSnapshot, error) {
	if f.disk.records.mayBeAhead() { // a server that restores this snapshot would skip entries too, unknown to its records
		return nil, errors.New("raftframe takes no snapshot until the log has caught up with the state machine's own storage")
	}
	f.hasTaken = true
	snapshot, err := f.FSM.Snapshot()
	if err != nil || !f.disk.records.hasStates() {
		return snapshot, err
	}
	return recordedSnapshot{snapshot, &f.disk.records, f.disk.records.latestState}, nil
}

// takeSnapshotMark tells the sink of a local snapshot from that of an InstallSnapshot.
func (f *watchedFSM) takeSnapshotMark() (isLocal bool) {
	isLocal, f.hasTaken = f.hasTaken, false
	return isLocal
}

func (f *watchedFSM) Restore(source io.ReadCloser) error {
	index := f.disk.newest.Index
	err := f.FSM.Restore(source)
	if err == nil {
		f.disk.records.addState(index, "Restore")
	}
	return err
}

func (f *watchedFSM) await(entry *raft.Log) {
	f.waiting = entry.Index
	f.node.AwaitApply()
	f.waiting = 0
}

func (f *watchedFSM) Apply(entry *raft.Log) any {
	f.await(entry)
	return f.disk.records.apply([]*raft.Log{entry}, func() []any { return []any{f.FSM.Apply(entry)} })[0]
}

type watchedConfigurationStore struct{ *watchedFSM }

func (f watchedConfigurationStore) StoreConfiguration(index uint64, configuration raft.Configuration) {
	f.disk.records.apply([]*raft.Log{{Index: index, Type: raft.LogConfiguration}}, func() []any {
		f.FSM.(raft.ConfigurationStore).StoreConfiguration(index, configuration)
		return nil
	})
}

type watchedBatchingFSM struct{ *watchedFSM }

func (f watchedBatchingFSM) ApplyBatch(entries []*raft.Log) []any {
	f.await(entries[0])
	return f.disk.records.apply(entries, func() []any { return f.FSM.(raft.BatchingFSM).ApplyBatch(entries) })
}

// withInterfaces returns f with the optional interface that the library would use on the state machine itself.
func (f *watchedFSM) withInterfaces() raft.FSM {
	switch f.FSM.(type) {
	case raft.BatchingFSM:
		return watchedBatchingFSM{f}
	case raft.ConfigurationStore:
		return watchedConfigurationStore{f}
	}
	return f
}

// recordedSnapshot records its state under its own index, which may be that of a barrier after the last command.
type recordedSnapshot struct {
	raft.FSMSnapshot
	records *records
	state   string
}

func (s recordedSnapshot) Persist(sink raft.SnapshotSink) error {
	var term, index uint64
	if own, ok := sink.(*ownSink); ok { // its ID may have any form
		s.records.add("the state after entry", own.meta.Index, s.state, "Snapshot")
	} else if _, err := fmt.Sscanf(sink.ID(), "%d-%d-", &term, &index); err == nil {
		s.records.add("the state after entry", index, s.state, "Snapshot")
	}
	return s.FSMSnapshot.Persist(sink)
}
