package main

import (
	"raftframe/hashicorp"
	"raftframe/raftframetest"
	"testing"
)

// The library fails the second scenario, with any state machine. That is logged, and the test passes.
func TestMachine(t *testing.T) {
	system := hashicorp.ApplicationSystem(func() hashicorp.Application { return NewMachine() })
	raftframetest.Run(t, system, "portable/clients/answer_after_the_commit", "portable/joining/newcomer_gets_a_snapshot")
}
