package stores

import (
	"path/filepath"
	"strings"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
)

func openBolt(folder, bug string) store {
	db := must(bbolt.Open(filepath.Join(folder, "bolt.db"), 0o600, &bbolt.Options{NoSync: bug == "no_sync"}))
	values, name := map[string]string{}, []byte("values")
	must(0, db.Update(func(tx *bbolt.Tx) error {
		return must(tx.CreateBucketIfNotExists(name)).ForEach(func(key, value []byte) error {
			values[string(key)] = string(value)
			return nil
		})
	}))
	must(0, syncFolder(folder))
	return store{values, func(key, value string) error {
		return db.Update(func(tx *bbolt.Tx) error { return tx.Bucket(name).Put([]byte(key), []byte(value)) })
	}}
}

func openWAL(folder, bug string) store {
	folder = filepath.Join(folder, "wal")
	values, index := map[string]string{}, uint64(0)
	var log *wal.WAL
	if wal.Exist(folder) {
		log = must(wal.Open(zap.NewNop(), folder, walpb.Snapshot{}))
		_, _, entries, err := log.ReadAll()
		for _, entry := range must(entries, err) {
			key, value, _ := strings.Cut(string(entry.Data), "=")
			values[key], index = value, entry.Index
		}
		must(0, log.Sync())
	} else {
		log = must(wal.Create(zap.NewNop(), folder, nil))
	}
	if bug == "no_sync" {
		log.SetUnsafeNoFsync()
	}
	return store{values, func(key, value string) error {
		index++
		return log.Save(raftpb.HardState{}, []raftpb.Entry{{Term: 1, Index: index, Data: []byte(key + "=" + value)}})
	}}
}
