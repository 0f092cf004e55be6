package recovering

import (
	"io"
	"os"
	"path/filepath"
	"sync"
)

// WAL is one log with checksums. A failed append is rolled back.
type WAL struct {
	mu    sync.Mutex
	bug   string
	f     *os.File
	end   int64
	items map[string]string
}

func OpenWAL(dir, bug string) Store {
	w := &WAL{bug: bug, items: map[string]string{}}
	var err error
	w.f, err = os.OpenFile(filepath.Join(dir, "wal"), os.O_RDWR|os.O_CREATE, 0o644)
	must(err)
	data, err := io.ReadAll(w.f)
	must(err)
	end := replay(data, w.items)
	if bug == "no_repair" {
		end = len(data) // BUG: later records follow the torn one
	}
	w.end = int64(end)
	must(w.f.Truncate(w.end))
	_, err = w.f.WriteAt(data[:end], 0) // pages of an earlier failed sync may be clean, yet not on disk
	must(err)
	must(w.f.Sync())
	must(syncDir(dir))
	return w
}

func (w *WAL) Put(key, value string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	head, body := encode(key, value)
	_, err := w.f.WriteAt(head, w.end)
	if err == nil {
		_, err = w.f.WriteAt(body, w.end+8)
	}
	if err == nil {
		err = w.f.Sync()
		if w.bug == "ignored_sync_error" {
			err = nil // BUG
		}
	}
	if err != nil {
		must(w.f.Truncate(w.end))
		must(w.f.Sync())
		return ErrNoEffect
	}
	w.end += int64(8 + len(body))
	w.items[key] = value
	return nil
}

func (w *WAL) Get(key string) (string, bool, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	v, ok := w.items[key]
	return v, ok, nil
}
func (w *WAL) Items() map[string]string { return w.items }
