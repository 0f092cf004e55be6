package goroutines

import (
	"raftframe"
	"runtime"
	"time"
)

// interrupts says where events can arm a fault.
var interrupts struct{ starts, handlers bool }

// armedFault waits for a write of a start or of Handle. No event can come between those writes, because the node has
// no state to show until they are over.
type armedFault struct {
	isCrash bool
	writes  int    // until it fires; a failure counts only those that can fail
	after   string // the write after which a crash is due
}

func (f armedFault) isArmed() bool { return f != armedFault{} }

// faultPoint counts a write that is about to happen, and returns its error. After a crash it does not return.
func (n *Node) faultPoint(canFail bool, operation string) error {
	var fault *armedFault
	switch {
	case n.folder.isOver || n.faultBans > 0:
		return nil
	case n.service == nil:
		fault, n.hasWrittenInStart = &n.faults.inStart, true
	case n.isHandling && scheduler.IsMain():
		fault = &n.faults.inHandle
	default:
		return nil
	}
	if n.crashIfDue(fault); n.hasStopped {
		n.freeze()
	}
	if !fault.isArmed() || !fault.isCrash && !canFail {
		return nil
	} else if fault.writes--; fault.writes > 0 {
		return nil
	} else if fault.isCrash {
		fault.after = operation
		return nil
	}
	n.noteFailedWrite(operation)
	n.Mark("write_failed")
	return ErrWriteFailed
}

// readFails counts a read that is about to happen, and reports whether it must fail.
func (n *Node) readFails() bool {
	if n.faults.untilFailedRead == 0 || n.folder.isOver || n.faultBans > 0 {
		return false
	}
	n.faults.untilFailedRead--
	return n.faults.untilFailedRead == 0
}

// withoutFaults calls f, whose reads and writes no armed fault counts.
func (n *Node) withoutFaults(f func()) {
	n.faultBans++
	defer func() { n.faultBans-- }()
	f()
}

func (n *Node) crashIfDue(fault *armedFault) {
	if fault.after != "" {
		n.markFiles(fault.after)
		*fault, n.hasStopped = armedFault{}, true
		n.endStart()
	}
}

// freeze holds a goroutine of a crashed life, and ends it with the run. A panic would run deferred calls at once, and
// they may write.
func (n *Node) freeze() {
	if scheduler.IsMain() { // it must still end this step, and later the other goroutines
		n.now = time.Now()
		n.finishWork()
		n.serveWork()
	} else {
		<-n.over
	}
	runtime.Goexit()
}

// startService calls start. With an armed fault, that gets a goroutine of its own: it may wait for another goroutine,
// which the fault then stops.
func (n *Node) startService(start func(*Node) Service) {
	if !n.faults.inStart.isArmed() && n.faults.untilFailedRead == 0 {
		n.service = start(n)
		return
	}
	n.startEnded = make(chan struct{}, 1)
	go scheduler.WithoutSwitches(func() { n.service = start(n); n.endStart() })
	if <-n.startEnded; n.service == nil {
		time.Sleep(time.Nanosecond) // the start may be in Pass, and only one goroutine at a time can wait for the others
	}
	n.crashIfDue(&n.faults.inStart)
	n.faults.inStart = armedFault{}
}

// endStart wakes startService, if that waits.
func (n *Node) endStart() {
	select {
	case n.startEnded <- struct{}{}:
	default:
	}
}

// callHandle gives an event to the service. An impossible one must not bring an armed fault nearer.
func (n *Node) callHandle(event raftframe.Event) bool {
	faults, errors := *n.faults, n.diskErrors
	n.isHandling = true
	possible := n.service.Handle(event) || n.diskErrors > errors
	if n.isHandling = false; !possible {
		*n.faults = faults
	}
	n.crashIfDue(&n.faults.inHandle)
	return possible
}
