package raftframetest

import (
	"encoding/json"
	"fmt"
	"os"
	"raftframe/internal/shared"
	"runtime/debug"
	"slices"
	"strings"
)

// argumentsVariable takes the test's own arguments through the command to the processes that it starts, as JSON.
const argumentsVariable = "RAFTFRAME_GO_ARGS"

// role is "raftframe-nodes" or "raftframe-invariants" in a process of the command, and "" in that of go test.
// wantedTest is the identifier of the test that such a process serves.
var role, wantedTest string

// The command ends its arguments with the role and the test. The user's replace them before any flag is parsed.
func init() {
	last := len(os.Args) - 2
	if last < 1 || os.Args[last] != "raftframe-nodes" && os.Args[last] != "raftframe-invariants" {
		return
	}
	role, wantedTest = os.Args[last], os.Args[last+1]
	var own []string
	if text := os.Getenv(argumentsVariable); text != "" && json.Unmarshal([]byte(text), &own) != nil {
		fmt.Fprintf(os.Stderr, "%s is %s; write a JSON array, such as [\"-short\"]\n", argumentsVariable, text)
		os.Exit(2)
	}
	os.Args = slices.Concat(os.Args[:last], own)
}

// startArguments is a copy, since a test may change os.Args.
var startArguments = slices.Clone(os.Args[1:])

// testVariables returns the environment variables with which the command builds and starts this test as go test has.
func testVariables() (variables []string) {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, setting := range info.Settings {
			if setting.Key == "-tags" || setting.Key == "-ldflags" {
				variables = append(variables, "RAFTFRAME_GO_"+strings.ToUpper(setting.Key[1:])+"="+setting.Value)
			}
		}
	}
	if own := shared.OwnArguments(startArguments); own != nil {
		text, _ := json.Marshal(own) // strings have no error
		variables = append(variables, argumentsVariable+"="+string(text))
	}
	return variables
}

// replayCommand returns the line for a shell that replays a scenario on the system of this test.
func replayCommand(file string) string {
	var line string
	for _, variable := range testVariables() {
		name, value, _ := strings.Cut(variable, "=")
		line += name + "='" + strings.ReplaceAll(value, "'", `'\''`) + "' "
	}
	return line + "raftframe replay " + file
}
