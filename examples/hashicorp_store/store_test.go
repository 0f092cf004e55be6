package store

import (
	"raftframe/hashicorp"
	"raftframe/raftframetest"
	"testing"

	"github.com/hashicorp/raft"
)

var system = hashicorp.ServiceSystem(raftframetest.Workload{Name: "key-value"}, start)

func start(node hashicorp.Node) (*raft.Raft, hashicorp.Handler, error) {
	store, err := Open(node.Config, node.Logs, node.Stable, node.Snapshots, node.Transport)
	node.Compare(hashicorp.Machine{State: func() any { return store.table.contents }})
	return store.raft, func(op hashicorp.Operation) (any, error) {
		switch op.Name {
		case "get":
			return store.Get(op.Text(0))
		case "put":
			return nil, store.Put(op.Text(0), op.Text(1))
		default:
			return store.Swap(op.Text(0), op.Text(1), op.Text(2))
		}
	}, err
}

func TestSearch(t *testing.T)    { raftframetest.Check(t, system, raftframetest.Search{Runs: 100}) }
func TestScenarios(t *testing.T) { raftframetest.Run(t, system, "testdata") }
