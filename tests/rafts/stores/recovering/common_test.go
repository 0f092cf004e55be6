// Package recovering has three model-written stores on package os, which go on after a failed write. The name of a bug
// selects a faulty twin. test_go_stores.py runs them.
package recovering

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash/crc32"
	"os"
)

var ErrNoEffect = errors.New("no effect")

type Store interface {
	Get(key string) (string, bool, error)
	Put(key, value string) error
	Items() map[string]string
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}

func encode(key, value string) (head, body []byte) {
	body, _ = json.Marshal([2]string{key, value})
	head = binary.BigEndian.AppendUint32(nil, uint32(len(body)))
	return binary.BigEndian.AppendUint32(head, crc32.ChecksumIEEE(body)), body
}

// replay applies the valid prefix, and returns its length.
func replay(data []byte, items map[string]string) (end int) {
	for len(data)-end >= 8 {
		n := int(binary.BigEndian.Uint32(data[end:]))
		if n == 0 || n > len(data)-end-8 {
			break
		}
		body := data[end+8 : end+8+n]
		var pair [2]string
		if crc32.ChecksumIEEE(body) != binary.BigEndian.Uint32(data[end+4:]) || json.Unmarshal(body, &pair) != nil {
			break
		}
		items[pair[0]] = pair[1]
		end += 8 + n
	}
	return end
}
