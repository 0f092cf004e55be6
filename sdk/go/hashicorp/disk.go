package hashicorp

import (
	"io"
	"raftframe/goroutines/adapter"
	"slices"

	"github.com/hashicorp/raft"
)

// disk has all three stores. As in BoltDB and FileSnapshotStore, each write is atomic, and returns when it is durable.
type disk struct {
	*raft.InmemStore
	write     func(commit func()) error
	snapshots map[string]*raft.InmemSnapshotStore // by their ID; that store would show one that is half written
	newest    raft.SnapshotMeta
	writing   []*raft.Log
	term      uint64 // the latest one, which may be on its way to the disk
	isVoting  bool   // the term of a vote is stored, and its candidate is not
	hasFailed bool   // the write of the entries in writing
	version   int
	// FileSnapshotStore.Create syncs a file before Persist begins, and the state machine may apply entries meanwhile.
	isCreateSlow func() bool
}

func openDisk(node *adapter.Node) *disk {
	if node.Disk == nil {
		node.Disk = &disk{InmemStore: raft.NewInmemStore(), snapshots: map[string]*raft.InmemSnapshotStore{}}
	}
	d := node.Disk.(*disk)
	d.write = func(commit func()) error { return node.TryWrite(func() { commit(); d.version++ }) }
	d.writing, d.term, d.isVoting = nil, 0, false
	return d
}

func (d *disk) StoreLog(entry *raft.Log) error { return d.StoreLogs([]*raft.Log{entry}) }

func (d *disk) StoreLogs(entries []*raft.Log) error {
	d.writing, d.hasFailed, d.version = entries, false, d.version+1
	err := d.write(func() { d.writing = nil; must(0, d.InmemStore.StoreLogs(entries)) })
	d.hasFailed = err != nil
	return err
}

// DeleteRange works around a bug of InmemStore: its last index becomes 2^64-1 if an empty log is compacted from 0.
func (d *disk) DeleteRange(first, last uint64) error {
	return d.write(func() { must(0, d.InmemStore.DeleteRange(max(first, 1), last)) })
}

func (d *disk) Set(key, value []byte) error {
	return d.write(func() { d.isVoting = false; must(0, d.InmemStore.Set(key, value)) })
}

func (d *disk) SetUint64(key []byte, value uint64) error {
	d.term = max(d.term, value) // both keys have terms
	return d.write(func() {
		d.isVoting = d.isVoting || string(key) == "LastVoteTerm"
		must(0, d.InmemStore.SetUint64(key, value))
	})
}

func (d *disk) shownEntry(index uint64, entry *raft.Log) bool {
	if at := slices.IndexFunc(d.writing, func(one *raft.Log) bool { return one.Index == index }); at >= 0 {
		*entry = *d.writing[at]
		return true
	}
	return d.GetLog(index, entry) == nil
}

type sink struct {
	raft.SnapshotSink
	close func() error
}

func (s sink) Close() error { return s.close() }

func (d *disk) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, t raft.Transport) (raft.SnapshotSink, error) {
	if d.isCreateSlow != nil && d.isCreateSlow() {
		if err := d.write(func() {}); err != nil {
			return nil, err
		}
	}
	store := raft.NewInmemSnapshotStore()
	inner, err := store.Create(v, index, term, c, at, t)
	return sink{inner, func() error {
		return d.write(func() {
			if d.snapshots[inner.ID()] = store; index >= d.newest.Index {
				d.newest = *must(store.List())[0]
			}
		})
	}}, err
}

func (d *disk) List() ([]*raft.SnapshotMeta, error) {
	if d.newest.ID == "" {
		return nil, nil
	}
	return d.snapshots[d.newest.ID].List()
}

func (d *disk) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	return d.snapshots[id].Open(id)
}
