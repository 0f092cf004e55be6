package stores

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"maps"
	"os"
	"path/filepath"
)

// These stores use package os directly. Each is correct, unless it is given the name of one of its bugs.

func syncFolder(path string) error {
	folder, err := os.Open(path)
	if err != nil {
		return err
	}
	defer folder.Close()
	return folder.Sync()
}

// replace replaces the content of a file atomically.
func replace(path string, values map[string]string, bug string) error {
	temporary := path + ".new"
	if bug == "rewrite_in_place" {
		temporary = path
	}
	file, err := os.Create(temporary)
	if err != nil {
		return err
	}
	defer file.Close()
	steps := []func() error{
		func() error { return json.NewEncoder(file).Encode(values) },
		file.Sync,
		func() error { return os.Rename(temporary, path) },
		func() error { return syncFolder(filepath.Dir(path)) },
	}
	switch bug {
	case "rename_before_sync":
		steps[1], steps[2] = steps[2], steps[1]
	case "no_folder_sync":
		steps = steps[:3]
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// load returns the values in a file. A missing or empty one has none.
func load(path string) map[string]string {
	values := map[string]string{}
	if data, err := os.ReadFile(path); !errors.Is(err, fs.ErrNotExist) && len(must(data, err)) > 0 {
		must(0, json.Unmarshal(data, &values))
	}
	return values
}

// openTable returns a store that writes all its values at each change.
func openTable(folder, bug string) store {
	path := filepath.Join(folder, "table")
	values := load(path)
	must(0, syncFolder(folder)) // the last life may have renamed a file, and not synced that
	return store{values, func(key, value string) error {
		changed := maps.Clone(values)
		changed[key] = value
		return replace(path, changed, bug)
	}}
}

// openJournal returns a store that appends each change to a log, and moves the log into a checkpoint now and then.
func openJournal(folder, bug string) store {
	checkpoint, path := filepath.Join(folder, "checkpoint"), filepath.Join(folder, "journal")
	values, records := load(checkpoint), 0
	journal := must(os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600))
	data := must(os.ReadFile(path))
	if end := bytes.LastIndexByte(data, '\n') + 1; end < len(data) && bug != "partial_record" {
		data = data[:end]
		must(0, journal.Truncate(int64(end)))
	}
	for line := range bytes.Lines(data) {
		key, value, _ := bytes.Cut(bytes.TrimSpace(line), []byte("="))
		values[string(key)] = string(value)
		records++
	}
	must(0, errors.Join(journal.Sync(), syncFolder(folder)))

	compact := func() error {
		records = 0
		if bug == "truncate_before_checkpoint" {
			must(0, journal.Truncate(0))
		}
		if err := replace(checkpoint, values, ""); err != nil {
			return err
		}
		return errors.Join(journal.Truncate(0), journal.Sync())
	}
	return store{values, func(key, value string) error {
		if records >= 2 {
			if err := compact(); err != nil {
				return err
			}
		}
		records++
		if _, err := fmt.Fprintf(journal, "%s=%s\n", key, value); err != nil {
			log.Fatal(err)
		}
		if bug == "no_sync" {
			return nil
		}
		err := journal.Sync()
		if err != nil && bug == "retried_sync" {
			err = journal.Sync()
		}
		return err
	}}
}
