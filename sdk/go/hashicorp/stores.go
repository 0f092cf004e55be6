package hashicorp

import (
	"cmp"
	"fmt"
	"io"
	"raftframe/goroutines"
	"raftframe/internal/shared"

	"github.com/hashicorp/raft"
)

// ownStores has the stores of the service in this life. Each may be nil.
//
// The library reads and writes them through the disk, which keeps a copy in memory. A report shows that copy, because a
// goroutine that waits for a write may hold the locks of a store.
type ownStores struct {
	logs      raft.LogStore
	stable    raft.StableStore
	snapshots raft.SnapshotStore
}

// UseStores puts the service's own stores behind Logs, Stable and Snapshots, which it still gives to raft.NewRaft. Call it
// in [Start], before that. A nil store stays the simulated one. At a node's first start, the stores get the first
// configuration.
//
// Keep their files in [Node.Folder]. If a store returns a failed write that the library would mishandle, the node restarts.
func (n Node) UseStores(logs raft.LogStore, stable raft.StableStore, snapshots raft.SnapshotStore) {
	if n.service.onHeartbeat != nil {
		panic(shared.Unmodelled("this call of Node.UseStores; make it before raft.NewRaft"))
	}
	shared.WithoutFaults(n.service.node.Node, func() { n.service.disk.adopt(logs, stable, snapshots) })
}

// adopt makes the stores and their copy agree. That is the work of the test, so no fault may interrupt it.
func (d *disk) adopt(logs raft.LogStore, stable raft.StableStore, snapshots raft.SnapshotStore) {
	if d.own = (ownStores{logs, stable, snapshots}); !d.isBootstrapped {
		d.bootstrapOwn()
		d.isBootstrapped = true
	}
	if logs != nil {
		monotonic, ok := logs.(raft.MonotonicLogStore)
		d.isMonotonic = ok && monotonic.IsMonotonic()
		d.copyLog()
	}
	if stable != nil { // the library reports the errors of a store, and a missing key may be one
		voteTerm, _ := stable.GetUint64([]byte(voteTermKey))
		candidate, _ := d.Get([]byte(candidateKey))
		must(0, cmp.Or(d.InmemStore.SetUint64([]byte(voteTermKey), voteTerm), d.InmemStore.Set([]byte(candidateKey), candidate)))
	}
	if d.version++; snapshots != nil {
		d.newest = raft.SnapshotMeta{}
		if listed, _ := snapshots.List(); len(listed) > 0 {
			d.newest = *listed[0]
		}
	}
}

func (d *disk) bootstrapOwn() {
	var first raft.Log
	if d.InmemStore.GetLog(1, &first) != nil {
		return
	}
	if d.own.stable != nil {
		must(0, d.own.stable.SetUint64([]byte(termKey), first.Term))
	}
	if d.own.logs != nil {
		must(0, d.own.logs.StoreLog(&first))
	}
}

// copyLog replaces the copy by what a crash has left of the log.
func (d *disk) copyLog() {
	must(0, d.InmemStore.DeleteRange(1, must(d.InmemStore.LastIndex())))
	for index, last := max(1, must(d.FirstIndex())), must(d.LastIndex()); index <= last; index++ {
		if entry := new(raft.Log); d.GetLog(index, entry) == nil {
			must(0, d.InmemStore.StoreLog(entry))
		}
	}
}

// writeOwn changes a store of the service, and then the copy. A real write may take effect although it fails, and the
// library then relies on its stale cache. So the node stops, unless that is harmless.
func (d *disk) writeOwn(isFailureHandled bool, write func() error, commit func()) error {
	failures := d.life.FailedWrites()
	err := write()
	if err == nil {
		commit()
		d.version++
	} else if !isFailureHandled && d.life.FailedWrites() > failures {
		panic(fmt.Errorf("%w: %w", goroutines.ErrWriteFailed, err))
	}
	return err
}

func (d *disk) logs() raft.LogStore {
	if d.own.logs != nil {
		return d.own.logs
	}
	return d.InmemStore
}

func (d *disk) FirstIndex() (uint64, error)                { return d.logs().FirstIndex() }
func (d *disk) LastIndex() (uint64, error)                 { return d.logs().LastIndex() }
func (d *disk) GetLog(index uint64, entry *raft.Log) error { return d.logs().GetLog(index, entry) }

func (d *disk) GetUint64(key []byte) (uint64, error) {
	if d.own.stable != nil {
		return d.own.stable.GetUint64(key)
	}
	return d.InmemStore.GetUint64(key)
}

// ownSink notes the snapshot when its sink is closed. Both Persist and the library may close it.
type ownSink struct {
	raft.SnapshotSink
	disk    *disk
	meta    raft.SnapshotMeta
	isEnded bool
}

func (s *ownSink) Cancel() error {
	s.isEnded = true
	return s.SnapshotSink.Cancel()
}

func (s *ownSink) Close() error {
	err := s.SnapshotSink.Close()
	if d := s.disk; err == nil && !s.isEnded && s.meta.Index >= d.newest.Index {
		d.newest = s.meta
		d.version++
	}
	s.isEnded = true
	return err
}

// openOwn notes the snapshot from which a server starts. The library takes an older one if the newest is damaged.
func (d *disk) openOwn(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, source, err := d.own.snapshots.Open(id)
	if err == nil && d.life.Steps() == 0 {
		d.newest = *meta
	}
	return meta, source, err
}
