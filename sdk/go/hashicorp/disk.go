package hashicorp

import (
	"bytes"
	"fmt"
	"io"
	"raftframe/goroutines/adapter"
	"raftframe/hashicorp/internal/stream"
	"slices"

	"github.com/hashicorp/raft"
)

// These are the library's keys. A service may store others.
const termKey, voteTermKey, candidateKey = "CurrentTerm", "LastVoteTerm", "LastVoteCand"

// disk has all three stores. As in BoltDB and FileSnapshotStore, each write is atomic, and returns when it is durable.
type disk struct {
	*raft.InmemStore
	life      *adapter.Node
	snapshots map[string]*raft.InmemSnapshotStore // by their ID; that store would show one that is half written
	newest    raft.SnapshotMeta
	writing   []*raft.Log
	term      uint64 // the latest one, which may be on its way to the disk
	isVoting  bool   // the term of a vote is stored, and its candidate is not
	hasFailed bool   // the write of the entries in writing
	version   int
	// FileSnapshotStore.Create syncs a file before Persist begins, and the state machine may apply entries meanwhile.
	isCreateSlow func() bool

	isMonotonic bool
	avoidsBugs  bool // see bugs.go
	hasTornVote bool // at the start of this life
	isTruncated bool // the entries that replace a conflicting suffix are not yet written
	records     records

	own            ownStores
	isBootstrapped bool // the own stores
	hasOwnTornVote bool // like isVoting, but from the start of the first write, and in later lives too
}

func openDisk(node *adapter.Node) *disk {
	if node.Disk == nil {
		d := &disk{InmemStore: raft.NewInmemStore(), snapshots: map[string]*raft.InmemSnapshotStore{}}
		node.Disk, d.records = d, records{known: map[string]bool{}, lastIndexOf: map[string]uint64{}}
	}
	d := node.Disk.(*disk)
	d.life, d.hasTornVote = node, d.isVoting
	d.writing, d.term, d.isVoting, d.isTruncated = nil, 0, false, false
	d.records.machine, d.own = nil, ownStores{}
	return d
}

// avoidBugs forgets a vote whose second write a crash has lost. The library would grant the previous candidate a vote
// in the new term, without a look at its log.
func (d *disk) avoidBugs() {
	if d.avoidsBugs = true; d.hasTornVote {
		must(0, d.InmemStore.Set([]byte(candidateKey), nil))
	}
}

func (d *disk) write(commit func()) error { return d.writeThat(true, commit) }

// writeThat is a write that does not fail under a service, unless the library handles its failure correctly.
func (d *disk) writeThat(isFailureHandled bool, commit func()) error {
	counted := func() { commit(); d.version++ }
	if isFailureHandled || !d.avoidsBugs {
		return d.life.TryWrite(counted)
	}
	d.life.Write(counted)
	return nil
}

// IsMonotonic is asked after a snapshot is installed. The library then deletes the whole log, but still believes that
// it has the entries after the snapshot.
func (d *disk) IsMonotonic() bool {
	return d.isMonotonic && !(d.avoidsBugs && d.newest.Index > 0 && must(d.LastIndex()) > d.newest.Index)
}

func (d *disk) StoreLog(entry *raft.Log) error { return d.StoreLogs([]*raft.Log{entry}) }

func (d *disk) StoreLogs(entries []*raft.Log) (err error) {
	if len(entries) == 0 {
		return nil
	}
	if d.isMonotonic && d.own.logs == nil {
		if last := must(d.LastIndex()); last > 0 && entries[0].Index != last+1 {
			return fmt.Errorf("the log is monotonic, and entry %d cannot follow entry %d", entries[0].Index, last)
		}
	}
	hasConfiguration := slices.ContainsFunc(entries, func(entry *raft.Log) bool { return entry.Type == raft.LogConfiguration })
	d.writing, d.hasFailed, d.version = entries, false, d.version+1
	isHandled, commit := !d.isTruncated && !hasConfiguration, func() {
		d.writing, d.isTruncated = nil, false
		must(0, d.InmemStore.StoreLogs(entries))
	}
	if d.own.logs != nil {
		err = d.writeOwn(isHandled, func() error { return d.own.logs.StoreLogs(entries) }, commit)
	} else {
		err = d.writeThat(isHandled, commit)
	}
	d.hasFailed = err != nil
	return err
}

// DeleteRange works around a bug of InmemStore: its last index becomes 2^64-1 if an empty log is compacted from 0.
func (d *disk) DeleteRange(first, last uint64) error {
	commit := func() {
		d.isTruncated = d.isTruncated || last > d.newest.Index
		must(0, d.InmemStore.DeleteRange(max(first, 1), last))
	}
	if d.own.logs != nil {
		return d.writeOwn(false, func() error { return d.own.logs.DeleteRange(first, last) }, commit)
	}
	return d.write(commit)
}

// Set and Get copy the value, as a real store does.
func (d *disk) Set(key, value []byte) error {
	key, value = bytes.Clone(key), append([]byte{}, value...)
	isCandidate := string(key) == candidateKey
	commit := func() {
		d.isVoting, d.hasOwnTornVote = d.isVoting && !isCandidate, d.hasOwnTornVote && !isCandidate
		must(0, d.InmemStore.Set(key, value))
	}
	if d.own.stable != nil {
		return d.writeOwn(!isCandidate, func() error { return d.own.stable.Set(key, value) }, commit)
	}
	return d.writeThat(!isCandidate, commit)
}

func (d *disk) Get(key []byte) ([]byte, error) {
	if d.hasOwnTornVote && string(key) == candidateKey { // see avoidBugs
		return nil, nil
	} else if d.own.stable != nil {
		return d.own.stable.Get(key)
	}
	value, err := d.InmemStore.Get(key)
	return bytes.Clone(value), err
}

func (d *disk) SetUint64(key []byte, value uint64) error {
	if string(key) == termKey || string(key) == voteTermKey {
		d.term = max(d.term, value)
	}
	isVote := string(key) == voteTermKey
	commit := func() {
		d.isVoting = d.isVoting || isVote
		must(0, d.InmemStore.SetUint64(key, value))
	}
	if d.own.stable != nil {
		d.hasOwnTornVote = d.hasOwnTornVote || isVote
		return d.writeOwn(!isVote, func() error { return d.own.stable.SetUint64(key, value) }, commit)
	}
	return d.write(commit)
}

func (d *disk) shownEntry(index uint64, entry *raft.Log) bool {
	if at := slices.IndexFunc(d.writing, func(one *raft.Log) bool { return one.Index == index }); at >= 0 {
		*entry = *d.writing[at]
		return true
	}
	return d.InmemStore.GetLog(index, entry) == nil
}

type sink struct {
	raft.SnapshotSink
	close func() error
}

func (s sink) Close() error { return s.close() }

func (d *disk) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, t raft.Transport) (raft.SnapshotSink, error) {
	if d.own.snapshots != nil {
		inner, err := d.own.snapshots.Create(v, index, term, c, at, t)
		if err != nil {
			return nil, err
		}
		return &ownSink{SnapshotSink: inner, disk: d, meta: raft.SnapshotMeta{ID: inner.ID(), Index: index, Term: term}}, nil
	}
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
	if d.own.snapshots != nil {
		return d.own.snapshots.List()
	} else if d.newest.ID == "" {
		return nil, nil
	}
	return d.snapshots[d.newest.ID].List()
}

func (d *disk) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if d.own.snapshots != nil {
		return d.openOwn(id)
	} else if d.snapshots[id] == nil {
		return nil, nil, fmt.Errorf("the store has no snapshot %q", id)
	}
	meta, source, err := d.snapshots[id].Open(id)
	return meta, stream.Open(source), err
}
