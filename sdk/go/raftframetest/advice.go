package raftframetest

import (
	"encoding/json"
	"fmt"
	"testing"
)

// advice has the phrases with which the command refers to this package, by their keys. The command fills in the
// fields in braces, and a doubled brace stands for itself.
var advice = map[string]string{
	"RaftAdapter":   "System.Raft",
	"add_event":     "add it to Program.Events",
	"faults_at":     "System.FaultsAt",
	"feature":       `Raft.Features: []string{{"{name}"}}`,
	"in_message":    "in the message",
	"in_server":     "in Show",
	"leave_out":     `System.Without: []string{{"{name}"}}`,
	"main_fails":    "your System.Main fails before it serves the nodes: {error}",
	"message_gives": "the message must have",
	"more_clients":  "",
	"more_runs":     "raise Search.Runs",
	"node_fails":    "your code fails when node {node} starts{detail}",
	"properties":    "System.Invariants or System.Workload",
	"recovered":     "System.Recovered",
	"retries":       "Workload.Retries: true",
	"search_limit":  "Search.Runs or Search.Time",
	"servers":       "--servers {size}",
	"skip_trial":    "",
	"time_limit":    "Search.Time",
	"timers":        "System.Timers",
	"without":       "System.Without",
}

// adviceVariable returns the environment variable that gives the command these phrases.
func adviceVariable() string {
	text, _ := json.Marshal(advice) // strings have no error
	return "RAFTFRAME_ADVICE=" + string(text)
}

// warn shows a warning once, also if the test passes without -v. Only go test with a list of packages hides it then.
func (c command) warn(text string) {
	c.t.Helper()
	if c.warned[text] {
		return
	}
	c.warned[text] = true
	c.t.Log(text)
	c.t.Cleanup(func() {
		if !testing.Verbose() && !c.t.Failed() {
			fmt.Printf("%s: %s\n", c.t.Name(), text)
		}
	})
}
