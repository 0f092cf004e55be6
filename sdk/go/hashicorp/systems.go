package hashicorp

import (
	"raftframe/raftframetest"
)

// ServiceSystem returns the system for go test that runs [Serve] under a workload.
func ServiceSystem(workload raftframetest.Workload, start Start) raftframetest.System {
	return raftframetest.System{Main: func() { Serve(start) }, Workload: &workload}
}

// ApplicationSystem returns the system for go test that runs [Main] as a Raft.
func ApplicationSystem(newApplication func() Application) raftframetest.System {
	serve := func(newApplication func() Application) func() {
		return func() { Main(newApplication) }
	}
	features := []string{"prevote", "check_quorum", "snapshots", "reads", "transfer", "membership", "learners"}
	// The library caps the back-off of heartbeats at half of its HeartbeatTimeout.
	deadlines := map[string]float64{"contact": 1}
	return raftframetest.System{
		Main:       serve(newApplication),
		Raft:       &raftframetest.Raft{Features: features, Habits: []string{"calls"}, Deadlines: deadlines},
		References: []func(){serve(func() Application { return &referenceMachine{} })},
	}
}
