package recovering

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
)

// Seg has segments of two records in the folder seg, and a manifest. A base and a full segment are compacted in the
// background. It opens lazily. After any error it forgets everything, and recovers into fresh files at the next call.
type Seg struct {
	mu       sync.Mutex
	dir, bug string
	live     []int
	next     int
	active   *os.File
	count    int
	open     bool
	items    map[string]string
}

func OpenSeg(dir, bug string) Store { return &Seg{dir: dir, bug: bug, items: map[string]string{}} }

func (s *Seg) path(n int) string { return filepath.Join(s.dir, "seg", fmt.Sprintf("%06d", n)) }

func (s *Seg) create() (int, *os.File, error) {
	s.next++
	f, err := os.OpenFile(s.path(s.next), os.O_WRONLY|os.O_CREATE|os.O_EXCL|os.O_APPEND, 0o644)
	return s.next, f, err
}

func (s *Seg) commit(live []int) error {
	if err := syncDir(filepath.Join(s.dir, "seg")); err != nil {
		return err
	}
	tmp := filepath.Join(s.dir, fmt.Sprintf("MANIFEST.%d", s.next)) // never an inode that may be MANIFEST on disk
	f, err := os.OpenFile(tmp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	if err = json.NewEncoder(f).Encode(live); err != nil {
		return err
	}
	if err = f.Sync(); err != nil {
		return err
	}
	if err = os.Rename(tmp, filepath.Join(s.dir, "MANIFEST")); err != nil {
		return err
	}
	s.live = live
	return syncDir(s.dir)
}

func (s *Seg) sweep(keep []int) {
	entries, _ := os.ReadDir(filepath.Join(s.dir, "seg"))
	for _, e := range entries {
		var n int
		if fmt.Sscanf(e.Name(), "%d", &n); !slices.Contains(keep, n) {
			os.Remove(s.path(n))
		}
	}
}

// compact writes all items into a fresh segment, and starts a fresh active one.
func (s *Seg) compact(background bool) error {
	base, f, err := s.create()
	if err != nil {
		return err
	}
	defer f.Close()
	var data []byte
	for _, k := range slices.Sorted(maps.Keys(s.items)) {
		head, body := encode(k, s.items[k])
		data = append(append(data, head...), body...)
	}
	if _, err = f.Write(data); err != nil {
		return err
	}
	if !(background && s.bug == "compaction_unsynced") {
		if err = f.Sync(); err != nil {
			return err
		}
	}
	if background && s.bug == "early_delete" {
		s.sweep([]int{base}) // BUG: the manifest still lists them
	}
	if err = s.roll([]int{base}); err != nil {
		return err
	}
	s.sweep(s.live)
	return nil
}

func (s *Seg) roll(sealed []int) error {
	n, f, err := s.create()
	if err != nil {
		return err
	}
	if s.active != nil {
		s.active.Close()
	}
	s.active, s.count = f, 0
	if err = f.Sync(); err != nil {
		return err
	}
	return s.commit(append(slices.Clone(sealed), n))
}

func (s *Seg) recover() error {
	if s.open {
		return nil
	}
	if err := os.MkdirAll(filepath.Join(s.dir, "seg"), 0o755); err != nil {
		return err
	}
	if err := syncDir(s.dir); err != nil {
		return err
	}
	s.items, s.live = map[string]string{}, nil
	data, err := os.ReadFile(filepath.Join(s.dir, "MANIFEST"))
	if !errors.Is(err, fs.ErrNotExist) {
		must(err)
		must(json.Unmarshal(data, &s.live))
	}
	for _, n := range s.live {
		data, err := os.ReadFile(s.path(n))
		must(err)
		replay(data, s.items)
	}
	entries, err := os.ReadDir(filepath.Join(s.dir, "seg"))
	must(err)
	for _, e := range entries {
		var n int
		fmt.Sscanf(e.Name(), "%d", &n)
		s.next = max(s.next, n)
	}
	old, _ := filepath.Glob(filepath.Join(s.dir, "MANIFEST.*"))
	for _, name := range old {
		os.Remove(name)
	}
	err = s.compact(false)
	s.open = err == nil
	return err
}

func (s *Seg) Put(key, value string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.recover() != nil {
		return ErrNoEffect
	}
	if s.count == 2 {
		if s.roll(s.live) != nil {
			s.open = false
			return ErrNoEffect
		}
		if len(s.live) > 2 {
			go s.background()
		}
	}
	head, body := encode(key, value)
	_, err := s.active.Write(append(head, body...))
	if err == nil {
		err = s.active.Sync()
	}
	if err != nil {
		s.open = false
		return err // unknown
	}
	s.count++
	s.items[key] = value
	return nil
}

func (s *Seg) background() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open && s.compact(true) != nil {
		s.open = false
	}
}

func (s *Seg) Get(key string) (string, bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.recover() != nil {
		return "", false, ErrNoEffect
	}
	v, ok := s.items[key]
	return v, ok, nil
}
func (s *Seg) Items() map[string]string { return s.items }
