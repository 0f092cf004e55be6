//go:build linux && (amd64 || arm64)

package goroutines

import (
	"bytes"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"slices"
	"syscall"
	"unsafe"
)

// list handles getdents64. The order of the real folder differs between machines, so it is sorted first.
func (c fileCall) list() (uintptr, syscall.Errno) {
	descriptor, n := c.integer(0), c.node
	if offset, err := syscall.Seek(descriptor, 0, io.SeekCurrent); err != nil {
		return c.Run()
	} else if offset == 0 {
		records := sortedRecords(descriptor)
		if n.faults.shufflesListings { // Show may list a folder too, so this takes no draw from the step
			random := rand.New(rand.NewPCG(uint64(n.Seed), ^uint64(n.life)))
			random.Shuffle(len(records), func(a, b int) { records[a], records[b] = records[b], records[a] })
		}
		c.listings[descriptor] = records
	}
	rest, filled := c.listings[descriptor], 0
	for ; len(rest) > 0 && filled+len(rest[0]) <= c.integer(2); rest = rest[1:] {
		for _, value := range rest[0] {
			c.SetByteAt(1, filled, value)
			filled++
		}
	}
	if c.listings[descriptor] = rest; filled == 0 && len(rest) > 0 {
		return 0, syscall.EINVAL // the buffer is too small
	}
	return uintptr(filled), 0
}

// sortedRecords reads a folder to its end, and returns each [syscall.Dirent] in the order of the names.
func sortedRecords(descriptor int) (records [][]byte) {
	const lengthAt, nameAt = unsafe.Offsetof(syscall.Dirent{}.Reclen), unsafe.Offsetof(syscall.Dirent{}.Name)
	for buffer := make([]byte, pageBytes); ; {
		count, err := syscall.ReadDirent(descriptor, buffer)
		if check(err); count == 0 {
			break
		}
		for rest := bytes.Clone(buffer[:count]); len(rest) > 0; {
			length := binary.NativeEndian.Uint16(rest[lengthAt:])
			records, rest = append(records, rest[:length]), rest[length:]
		}
	}
	slices.SortFunc(records, func(a, b []byte) int { return bytes.Compare(a[nameAt:], b[nameAt:]) }) // a zero ends each
	return records
}
