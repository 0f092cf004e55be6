package hashicorp

import (
	"raftframe"
	"raftframe/goroutines/adapter"

	"github.com/hashicorp/raft"
)

// Option turns on a fault. List the feature of the same name in the RaftAdapter too.
type Option func(*adapter.Program)

// AnyRole lets commands, reads and transfers reach servers that do not lead.
func AnyRole(program *adapter.Program) { program.AnyRole = true }

// SlowApply lets the state machine lag behind the commit index. With a slow disk, Persist also lags behind Snapshot.
func SlowApply(program *adapter.Program) { program.SlowApply = true }

// DiskFaults lets the writes of all three stores fail.
func DiskFaults(*adapter.Program) { raftframe.EnableDiskFaults() }

// slowFSM waits for the event "apply" before each command.
type slowFSM struct {
	raft.FSM
	node     *adapter.Node
	waiting  uint64 // the index of the entry that waits, or 0
	hasTaken bool   // a snapshot whose sink is not yet created
}

func (f *slowFSM) Snapshot() (raft.FSMSnapshot, error) {
	f.hasTaken = true
	return f.FSM.Snapshot()
}

// takeSnapshotMark tells the sink of a local snapshot from that of an InstallSnapshot.
func (f *slowFSM) takeSnapshotMark() (isLocal bool) {
	isLocal, f.hasTaken = f.hasTaken, false
	return isLocal
}

func (f *slowFSM) await(entry *raft.Log) {
	f.waiting = entry.Index
	f.node.AwaitApply()
	f.waiting = 0
}

func (f *slowFSM) Apply(entry *raft.Log) any {
	f.await(entry)
	return f.FSM.Apply(entry)
}

type slowConfigurationStore struct{ *slowFSM }

func (f slowConfigurationStore) StoreConfiguration(index uint64, configuration raft.Configuration) {
	f.FSM.(raft.ConfigurationStore).StoreConfiguration(index, configuration)
}

type slowBatchingFSM struct{ *slowFSM }

func (f slowBatchingFSM) ApplyBatch(entries []*raft.Log) []any {
	f.await(entries[0])
	return f.FSM.(raft.BatchingFSM).ApplyBatch(entries)
}

// withInterfaces returns f with the optional interface that the library would use on the application itself.
func (f *slowFSM) withInterfaces() raft.FSM {
	switch f.FSM.(type) {
	case raft.BatchingFSM:
		return slowBatchingFSM{f}
	case raft.ConfigurationStore:
		return slowConfigurationStore{f}
	}
	return f
}
