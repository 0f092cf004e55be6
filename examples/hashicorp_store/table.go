package store

import (
	"encoding/json"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// capacity is the number of keys above which a write evicts the one that was written least recently.
const capacity = 3

type command struct{ Verb, Key, Old, Value string }

type item struct {
	Value    string
	Revision int
	Written  time.Time
}

type contents struct {
	Items    map[string]item
	Revision int
}

// table is the state machine.
type table struct {
	mutex sync.Mutex
	contents
}

func newTable() *table { return &table{contents: contents{Items: map[string]item{}}} }

func (t *table) get(key string) item {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	return t.Items[key]
}

// Apply returns whether the command has taken effect.
func (t *table) Apply(entry *raft.Log) any {
	var c command
	if err := json.Unmarshal(entry.Data, &c); err != nil {
		return err
	}
	t.mutex.Lock()
	defer t.mutex.Unlock()
	switch {
	case c.Verb == "swap" && t.Items[c.Key].Value != c.Old:
		return false
	case c.Verb == "delete":
		delete(t.Items, c.Key)
	default:
		written := entry.AppendedAt
		if seededBug == "clock" {
			written = time.Now()
		}
		t.Revision++
		t.Items[c.Key] = item{c.Value, t.Revision, written}
		t.evict()
	}
	return true
}

func (t *table) evict() {
	if len(t.Items) <= capacity {
		return
	}
	keys := slices.Collect(maps.Keys(t.Items))
	if seededBug != "map_order" {
		slices.SortFunc(keys, func(a, b string) int { return t.Items[a].Revision - t.Items[b].Revision })
	}
	delete(t.Items, keys[0])
}

func (t *table) Snapshot() (raft.FSMSnapshot, error) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	copied := snapshot{maps.Clone(t.Items), t.Revision}
	switch seededBug {
	case "omitted_field":
		copied.Revision = 0
	case "aliased_snapshot":
		copied.Items = t.Items
	case "empty_snapshot":
		clear(copied.Items)
	}
	return copied, nil
}

// Restore changes nothing if it fails: the library would go on to apply entries to what is left.
func (t *table) Restore(source io.ReadCloser) error {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	var restored contents
	switch seededBug {
	case "merging_restore": // encoding/json adds to a map
		restored.Items = t.Items
	case "clearing_restore":
		clear(t.Items)
	}
	if err := json.NewDecoder(source).Decode(&restored); err != nil {
		return err
	}
	t.contents = restored
	return nil
}

type snapshot contents

// Persist leaves it to the library to close or cancel the sink.
func (s snapshot) Persist(sink raft.SnapshotSink) error { return json.NewEncoder(sink).Encode(s) }
func (snapshot) Release()                               {}
