package recovering

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"sync"
)

// Snap writes everything to a temporary file, and renames it.
type Snap struct {
	mu       sync.Mutex
	dir, bug string
	items    map[string]string
}

func OpenSnap(dir, bug string) Store {
	s := &Snap{dir: dir, bug: bug, items: map[string]string{}}
	old, _ := filepath.Glob(filepath.Join(dir, "tmp-*"))
	for _, name := range old {
		os.Remove(name)
	}
	data, err := os.ReadFile(filepath.Join(dir, "state"))
	if !errors.Is(err, fs.ErrNotExist) {
		must(err)
		must(json.Unmarshal(data, &s.items))
		must(s.save(s.items)) // what we have read may not be durable yet
	}
	return s
}

func (s *Snap) save(items map[string]string) error {
	data, _ := json.Marshal(items)
	f, err := os.CreateTemp(s.dir, "tmp-*")
	if err != nil {
		return ErrNoEffect
	}
	defer f.Close()
	_, err = f.Write(data)
	if err == nil && s.bug != "rename_before_sync" {
		err = f.Sync()
	}
	if err != nil {
		os.Remove(f.Name())
		return ErrNoEffect
	}
	must(os.Rename(f.Name(), filepath.Join(s.dir, "state")))
	if s.bug == "rename_before_sync" {
		must(f.Sync()) // BUG: too late
	}
	if s.bug != "no_dir_sync" {
		must(syncDir(s.dir))
	}
	return nil
}

func (s *Snap) Put(key, value string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := maps.Clone(s.items)
	next[key] = value
	if err := s.save(next); err != nil {
		return err
	}
	s.items = next
	return nil
}

func (s *Snap) Get(key string) (string, bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v, ok := s.items[key]
	return v, ok, nil
}
func (s *Snap) Items() map[string]string { return s.items }
