package adapter

import "raftframe/goroutines"

// AwaitApply blocks until the event "apply", in runs with the setting slow_apply. Call it in the goroutine that
// applies entries, before each entry or batch. See [Program.SlowApply].
func (n *Node) AwaitApply() {
	if n.program.SlowApply && n.settings.SlowApply {
		turn := make(chan struct{})
		n.applies = append(n.applies, turn)
		goroutines.Receive(n.Node, turn)
	}
}

// apply ends the oldest call of AwaitApply, and reports whether there is one.
func (n *Node) apply() bool {
	if len(n.applies) == 0 {
		return false
	}
	close(n.applies[0])
	n.applies = n.applies[1:]
	return true
}
