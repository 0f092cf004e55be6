package hashicorp

import (
	"reflect"
	"runtime"
	"strings"
	"time"
	"unsafe"

	"github.com/hashicorp/raft"
)

// private has all that this package takes from the unexported fields of a raft.Raft. A service makes that itself, and
// no interface of the library shows its state machine or its calls of VerifyLeader.
type private struct {
	fsm *raft.FSM
	// now is called by the main goroutine before and after each thing that it does.
	now *func() time.Time
	// verifications is the map of the calls of VerifyLeader that wait for a majority.
	verifications  reflect.Value
	isTransferring *int32
}

// privateOf reports false if the library has other fields than its versions 1.7 and 1.8.
func privateOf(r *raft.Raft) (p private, ok bool) {
	p.fsm = pointerTo[raft.FSM](field(r, "fsm"))
	p.now = pointerTo[func() time.Time](field(r, "mainThreadSaturation", "nowFn"))
	p.verifications = field(r, "leaderState", "notify")
	p.isTransferring = pointerTo[int32](field(r, "leaderState", "leadershipTransferInProgress"))
	return p, p.fsm != nil && p.now != nil && p.verifications.Kind() == reflect.Map && p.isTransferring != nil
}

func field(r *raft.Raft, path ...string) reflect.Value {
	value := reflect.ValueOf(r)
	for _, name := range path {
		if value = reflect.Indirect(value); value.Kind() != reflect.Struct {
			return reflect.Value{}
		}
		value = value.FieldByName(name)
	}
	return value
}

func pointerTo[T any](value reflect.Value) *T {
	if !value.IsValid() || value.Type() != reflect.TypeFor[T]() {
		return nil
	}
	return (*T)(value.Addr().UnsafePointer())
}

// receiverOf returns the Raft whose method is the handler of heartbeats, or nil if the service has wrapped that.
// NewRaft sets the handler just before it starts its goroutines, one of which keeps a BatchingFSM in a local variable.
func receiverOf(handler func(raft.RPC)) *raft.Raft {
	function := runtime.FuncForPC(reflect.ValueOf(handler).Pointer())
	if function == nil || !strings.HasSuffix(function.Name(), "/raft.(*Raft).processHeartbeat-fm") {
		return nil
	}
	type methodValue struct {
		code     uintptr
		receiver *raft.Raft
	}
	return (*(**methodValue)(unsafe.Pointer(&handler))).receiver
}
