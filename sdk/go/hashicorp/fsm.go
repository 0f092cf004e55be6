package hashicorp

import (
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
		f.disk.records.restored(index)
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
	response := f.FSM.Apply(entry)
	f.disk.records.applied([]*raft.Log{entry}, []any{response})
	return response
}

type watchedConfigurationStore struct{ *watchedFSM }

func (f watchedConfigurationStore) StoreConfiguration(index uint64, configuration raft.Configuration) {
	f.FSM.(raft.ConfigurationStore).StoreConfiguration(index, configuration)
	f.disk.records.applied([]*raft.Log{{Index: index, Type: raft.LogConfiguration}}, nil)
}

type watchedBatchingFSM struct{ *watchedFSM }

func (f watchedBatchingFSM) ApplyBatch(entries []*raft.Log) []any {
	f.await(entries[0])
	responses := f.FSM.(raft.BatchingFSM).ApplyBatch(entries)
	f.disk.records.applied(entries, responses)
	return responses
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
	if _, err := fmt.Sscanf(sink.ID(), "%d-%d-", &term, &index); err == nil {
		s.records.add("the state after entry", index, s.state, "Snapshot")
	}
	return s.FSMSnapshot.Persist(sink)
}
