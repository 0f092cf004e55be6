package stores

import (
	"encoding/json"
	"io"
	"maps"
	"path/filepath"
	"raftframe/hashicorp"
	"raftframe/raftframetest"
	"testing"

	"github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb/v2"
)

// machine applies reads too, so they need no barrier.
type machine map[string]string

func (m machine) Apply(entry *raft.Log) any {
	var operation hashicorp.Operation
	if must(0, json.Unmarshal(entry.Data, &operation)); operation.Name == "put" {
		m[operation.Text(0)] = operation.Text(1)
	}
	return m[operation.Text(0)]
}

func (m machine) Snapshot() (raft.FSMSnapshot, error)  { return maps.Clone(m), nil }
func (m machine) Persist(sink raft.SnapshotSink) error { return json.NewEncoder(sink).Encode(m) }
func (m machine) Release()                             {}

func (m machine) Restore(source io.ReadCloser) error {
	clear(m)
	return json.NewDecoder(source).Decode(&m)
}

func TestRaft(t *testing.T) {
	check(t, 100, func(_, bug string) raftframetest.System {
		return hashicorp.ServiceSystem(workload, func(node hashicorp.Node) (*raft.Raft, hashicorp.Handler, error) {
			logs := must(boltdb.New(boltdb.Options{Path: filepath.Join(node.Folder(), "raft.db"), NoSync: bug == "no_sync"}))
			node.UseStores(logs, logs, must(raft.NewFileSnapshotStore(node.Folder(), 2, io.Discard)))
			state := machine{}
			node.Compare(hashicorp.Machine{State: func() any { return state }})
			r, err := raft.NewRaft(node.Config, state, node.Logs, node.Stable, node.Snapshots, node.Transport)
			return r, func(operation hashicorp.Operation) (any, error) {
				future := r.Apply(must(json.Marshal(operation)), 0)
				if err := future.Error(); err != nil {
					return nil, err
				}
				return future.Response(), nil
			}, err
		})
	})
}
