package hashicorp

import (
	"errors"
	"os"
	"testing"

	"github.com/hashicorp/raft"
)

func TestASnapshotCannotBeReadAfterClose(t *testing.T) {
	store := raft.NewInmemSnapshotStore()
	written := must(store.Create(raft.SnapshotVersionMax, 1, 1, raft.Configuration{}, 1, nil))
	must(written.Write([]byte("ab")))
	d := &disk{snapshots: map[string]*raft.InmemSnapshotStore{written.ID(): store}}
	_, source, err := d.Open(written.ID())
	must(0, err)

	must(source.Read(make([]byte, 1)))
	must(0, source.Close())

	if _, err := source.Read(make([]byte, 1)); !errors.Is(err, os.ErrClosed) {
		t.Error(err)
	}
}
