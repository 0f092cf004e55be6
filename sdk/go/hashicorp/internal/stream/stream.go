// Package stream gives a state machine its snapshot as a file does.
package stream

import (
	"io"
	"os"
	"sync/atomic"
)

// Open returns a reader of the source that fails after Close. The reader of io.NopCloser would go on.
func Open(source io.Reader) io.ReadCloser { return &file{source: source} }

type file struct {
	source   io.Reader
	isClosed atomic.Bool
}

func (f *file) Read(buffer []byte) (int, error) {
	if f.isClosed.Load() {
		return 0, &os.PathError{Op: "read", Path: "snapshot", Err: os.ErrClosed}
	}
	return f.source.Read(buffer)
}

func (f *file) Close() error {
	f.isClosed.Store(true)
	return nil
}
