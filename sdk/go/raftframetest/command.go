package raftframetest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// packageFolder is where go test starts the tests. One of them may change the working directory later.
var packageFolder, _ = os.Getwd()

func inPackage(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(packageFolder, path)
}

// command runs raftframe on the system of one test.
type command struct {
	t       *testing.T
	system  System
	reports string // a folder, relative to the package
	warned  map[string]bool
}

func newCommand(t *testing.T, system System) command {
	return command{t, system, filepath.Join("reports", identifier(t)), map[string]bool{}}
}

// run calls a subcommand, and decodes its JSON into result. It returns what the command says if it gives no verdict.
func (c command) run(result any, variables []string, subcommand string, arguments ...string) error {
	ctx := context.Background()
	if deadline, ok := c.t.Deadline(); ok { // the panic of go test's timeout would leave the command running
		var cancel func()
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-time.Second))
		defer cancel()
	}
	arguments = append([]string{subcommand, "--json", "--system=scenarios.gotest:" + identifier(c.t)}, arguments...)
	process := exec.CommandContext(ctx, "raftframe", arguments...)
	var printed, log bytes.Buffer
	process.Dir, process.Stdout, process.Stderr, process.WaitDelay = packageFolder, &printed, &log, time.Second/2
	process.Env = slices.Concat(os.Environ(), testVariables(), variables, []string{adviceVariable()})
	err := process.Run()
	switch code := process.ProcessState.ExitCode(); {
	case errors.Is(err, exec.ErrNotFound):
		return errors.New("the PATH has no raftframe; install the command as its README says")
	case ctx.Err() != nil:
		return errors.New("raftframe has not finished within the -timeout of go test")
	case code != 0 && code != 1 && code != 3 || json.Unmarshal(printed.Bytes(), result) != nil:
		return fmt.Errorf("raftframe %s: %v\n%s", subcommand, err, log.String())
	}
	return nil
}

// scenarioRuns is the result of raftframe run.
type scenarioRuns struct {
	Passed, Skipped int
	KnownBug        int `json:"known_bug"`
	Results         []struct {
		Path        string
		Diagnostics []string
		Instances   []instance
	}
}

type instance struct {
	ID, Verdict, Reason   string
	Cause, Report, Replay string
	Warnings              []string
	Failures              []scenarioFailure
}

type scenarioFailure struct{ Check, Signature, Text string }

// withReferences runs the scenario files on each reference, and returns the failures of each instance on each.
// A reference that cannot run them has no failures, so the user's stand.
func (c command) withReferences(flags []string, files ...string) (runs []map[string][]scenarioFailure) {
	for number := range c.system.References {
		var result scenarioRuns
		arguments := append(append([]string{"--no-known-failures", "--reports=" + c.t.TempDir()}, flags...), files...)
		if err := c.run(&result, []string{fmt.Sprint(referenceVariable, "=", number)}, "run", arguments...); err != nil {
			c.t.Logf("the reference cannot run: %v", err)
		}
		failures := map[string][]scenarioFailure{}
		for _, file := range result.Results {
			for _, one := range file.Instances {
				failures[one.ID] = one.Failures
			}
		}
		runs = append(runs, failures)
	}
	return runs
}
