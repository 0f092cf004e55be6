// Command prepare writes a module that runs a solution of the lab, and prints as JSON how it reads the solution:
//
//	go run raftframe/lab/prepare SOLUTION LINES LIBRARY MODULE
//
// SOLUTION is the folder of the package raft, which is only read. LINES is the file that names its fields, or empty.
// LIBRARY is the folder of the module raftframe.
//
// sources.go copies the packages, lines.go finds an expression for each field, and glue.go writes the lab.Solution.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
)

// result is what the command prints.
type result struct {
	// Lines has each line that is in force, as the file LINES would have it.
	Lines []string `json:"lines"`
	// Structs lists the fields of the solution.
	Structs  string   `json:"structs"`
	Features []string `json:"features"`
	Error    string   `json:"error"`
}

func main() {
	if len(os.Args) != 5 {
		fmt.Fprintln(os.Stderr, "usage: prepare SOLUTION LINES LIBRARY MODULE")
		os.Exit(2)
	}
	var printed result
	if err := prepare(os.Args[1], os.Args[2], os.Args[3], os.Args[4], &printed); err != nil {
		printed.Error = err.Error()
	}
	if err := json.NewEncoder(os.Stdout).Encode(printed); err != nil {
		os.Exit(1)
	}
}

func prepare(folder, linesFile, library, module string, printed *result) error {
	given, err := readLines(linesFile)
	if err != nil {
		return err
	}
	sources := newSources(folder)
	raft, err := sources.load(folder)
	if err != nil {
		return err
	}
	reading, err := newReading(sources, raft, given)
	if err != nil {
		return err
	}
	glue, err := reading.glue()
	printed.Lines, printed.Structs, printed.Features = reading.lines, reading.structs(), reading.features
	if err != nil {
		return err
	}
	files := sources.copies(library)
	files[filepath.Join(raft.copy, "raftframe_glue.go")] = glue
	files["main.go"] = fmt.Sprintf(mainFile, raft.types.Path())
	return write(module, files)
}

const mainFile = `package main

import (
	"raftframe/lab"
	raft %q
)

func main() { lab.Main(raft.RaftframeSolution()) }
`

// write replaces all files of a folder.
func write(folder string, files map[string]string) error {
	if err := os.RemoveAll(folder); err != nil {
		return err
	}
	for name, text := range files {
		path := filepath.Join(folder, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}
