package adapter

import (
	"raftframe/goroutines"
	"raftframe/internal/shared"
	"time"
)

// SetTimeouts replaces those of the [Program] for this life of the server, if only its start reveals them.
func (n *Node) SetTimeouts(election, heartbeat, lease time.Duration) {
	program := *n.program
	program.Election, program.Heartbeat, program.Lease = election, heartbeat, lease
	n.program = &program
}

// Operate passes the request of a workload's client on to a server that is a [goroutines.Operator].
func (s service) Operate(operation goroutines.Operation) (any, error) {
	operator, ok := s.server.(goroutines.Operator)
	if !ok {
		panic(shared.Unmodelled("the clients of a workload at this server; implement goroutines.Operator"))
	}
	return operator.Operate(operation)
}
