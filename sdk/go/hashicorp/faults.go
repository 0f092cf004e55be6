package hashicorp

import (
	"raftframe"
	"raftframe/goroutines/adapter"
)

// Option changes the program. The first three turn on what the checker tries anyway, unless the test leaves it out.
type Option func(*adapter.Program)

// AnyRole lets commands, reads and transfers reach servers that do not lead.
func AnyRole(program *adapter.Program) { program.AnyRole = true }

// SlowApply lets the state machine lag behind the commit index. With a slow disk, Persist also lags behind Snapshot.
func SlowApply(program *adapter.Program) { program.SlowApply = true }

// DiskFaults lets the writes of all three stores fail.
func DiskFaults(*adapter.Program) { raftframe.EnableDiskFaults() }

// MonotonicLogs makes the log store a raft.MonotonicLogStore, which rejects a gap as raft-wal does.
func MonotonicLogs(program *adapter.Program) { program.Settings["monotonic_logs"] = []any{true} }
