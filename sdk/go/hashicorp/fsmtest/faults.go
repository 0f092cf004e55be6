package fsmtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"raftframe/hashicorp/internal/stream"
	"syscall"
	"testing/iotest"
)

var errWrite = errors.New("simulated I/O error")

// errRead has the way out, since it is all that a user sees if Restore calls log.Fatal.
var errRead = errors.New("simulated I/O error (if Restore ends the process here, set RestoreExits in fsmtest.Machine)")

// closedErrors are those of a source that has gone away. None is a timeout, after which a Restore may try for ever.
var closedErrors = []error{
	io.ErrClosedPipe,
	context.Canceled,
	&os.PathError{Op: "read", Path: "snapshot", Err: os.ErrClosed},
	&net.OpError{Op: "read", Net: "tcp", Err: net.ErrClosed},
	&net.OpError{Op: "read", Net: "tcp", Err: os.NewSyscallError("read", syscall.ECONNRESET)},
}

// readFault is a reader's error after a part of a snapshot.
type readFault struct {
	offset, size int
	err          error
}

func (f readFault) String() string {
	text := fmt.Sprintf("Read failed after %d of %d bytes", f.offset, f.size)
	if f.err != errRead {
		text += fmt.Sprintf(" with %q", f.err)
	}
	return text
}

// readFaults has errRead and io.ErrUnexpectedEOF at each place. The closedErrors take turns, which saves time.
func (one trial) readFaults(size int) (faults []readFault) {
	for i, offset := range one.faultPlaces(size) {
		for _, err := range []error{errRead, io.ErrUnexpectedEOF, closedErrors[i%len(closedErrors)]} {
			faults = append(faults, readFault{offset, size, err})
		}
	}
	return faults
}

// sink behaves like that of FileSnapshotStore: only the first call of Close or Cancel has an effect.
type sink struct {
	data                  []byte
	room                  int  // the number of writes that succeed, or -1 for all
	failsOnce             bool // the writes after the failed one succeed
	failsClose            bool
	isClosed, isCancelled bool
	writes                int
	failedCall            string
	lost                  []byte // the data of the write that has failed once, until the next write
}

func (s *sink) Write(data []byte) (int, error) {
	if len(data) == 0 {
		return 0, nil
	} else if s.isClosed || s.writes == s.room {
		s.failedCall = fmt.Sprintf("Write failed after %d bytes", len(s.data))
		if s.failsOnce && !s.isClosed {
			s.room, s.lost = -1, bytes.Clone(data)
		}
		return 0, errWrite
	}
	if bytes.Equal(data, s.lost) { // a retry has written it
		s.failedCall = ""
	}
	s.lost = nil
	s.data, s.writes = append(s.data, data...), s.writes+1
	return len(data), nil
}

func (s *sink) Close() error {
	wasOpen := !s.isClosed
	if s.isClosed = true; wasOpen && s.failsClose {
		s.failedCall = "Close failed"
		return errWrite
	}
	return nil
}

func (s *sink) Cancel() error {
	s.isCancelled, s.isClosed = s.isCancelled || !s.isClosed, true
	return nil
}

func (s *sink) ID() string { return "snapshot" }

// failingSink fails Close, and each Write in turn: with all later ones, and alone.
func failingSink(c *checker, one trial, _ history) {
	complete := &sink{room: -1, failsClose: true}
	c.persistTo(complete, one)
	for _, room := range one.faultPlaces(complete.writes - 1) {
		c.persistTo(&sink{room: room}, one)
		c.persistTo(&sink{room: room, failsOnce: true}, one)
	}
}

func (c *checker) persistTo(target *sink, one trial) {
	c.with(0, func(in *instance) {
		in.apply(one.log[:one.cut])
		snapshot := in.snapshot()
		var err error
		if in.stops(func() { err = snapshot.Persist(target) }) {
			return
		}
		if snapshot.Release(); err == nil && target.failedCall != "" {
			fail("%s, but Persist returned nil. The library may then compact its log without a snapshot", target.failedCall)
		}
	})
}

func failingReader(c *checker, one trial, replay history) {
	c.restoreWithFaults(one, func(in *instance, fault readFault, err error) {
		if err == nil {
			in.follow(fault.String()+", but Restore returned nil, and the replica", one, replay, one.cut)
		}
	})
}

// failedRestore demands the old state: the library only logs the error, and goes on with the entries of the old log.
func failedRestore(c *checker, one trial, replay history) {
	c.restoreWithFaults(one, func(in *instance, fault readFault, err error) {
		if err == nil {
			return
		}
		who := fault.String() + ", Restore returned an error, and the replica"
		expect(in.state(), replay.states[one.used], "%s has lost its state %s", who, after(one.used))
		if !one.reusesInstances() { // only later responses show the fields that State leaves out
			in.follow(who, one, replay, one.used)
		}
	})
}

// restoreWithFaults fails the reader of Restore at each offset, and calls judge unless Restore panics.
func (c *checker) restoreWithFaults(one trial, judge func(in *instance, fault readFault, err error)) {
	if c.restoreExits {
		return
	}
	data := c.snapshotOf(one)
	for faults := one.readFaults(len(data)); len(faults) > 0; {
		c.with(0, func(in *instance) {
			in.apply(one.log[:one.used])
			for isUsable := true; isUsable && len(faults) > 0; {
				var err error
				fault := faults[0]
				faults = faults[1:]
				source := io.MultiReader(bytes.NewReader(data[:fault.offset]), iotest.ErrReader(fault.err))
				if in.stops(func() { err = in.fsm.Restore(stream.Open(source)) }) {
					return
				}
				judge(in, fault, err)
				isUsable = err != nil && one.reusesInstances()
			}
		})
	}
}

// reusesInstances reports whether an instance whose Restore has failed serves for the next fault too, which saves time.
func (one trial) reusesInstances() bool { return one.faults == manyFaults }

// faultPlaces returns the numbers from 0 to last, or an evenly spaced selection if they are too many.
func (one trial) faultPlaces(last int) (places []int) {
	count := min(last, one.faults)
	for i := range count + 1 {
		places = append(places, i*last/max(count, 1))
	}
	return places
}
