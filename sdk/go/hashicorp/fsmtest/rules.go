package fsmtest

import (
	"bytes"
	"fmt"
	"io"
	"testing/iotest"
	"time"

	"github.com/hashicorp/raft"
)

// rule is a part of the contract. Its check calls fail if an instance differs from the replay.
type rule struct {
	broken        string
	check         func(c *checker, one trial, replay history)
	injectsFaults bool
}

const (
	notDeterministic = "Apply is not deterministic; look for map iteration order, a random number or a global variable"
	readsClock       = "Apply is not deterministic; it may read the clock. Put the time into the command, or use Log.AppendedAt"
)

var rules = []rule{
	{notDeterministic, sameClock, false},
	{readsClock, laterClock, false},
	{"ApplyBatch depends on where a batch ends", batches, false},
	{"taking a snapshot changes the state machine", snapshotIsPassive, false},
	{"a snapshot does not restore the whole state", snapshotIsWhole, false},
	{"Restore fails on short reads; use io.ReadFull or io.ReadAll", shortReads, false},
	{"a later Apply changes a snapshot; copy the state in Snapshot, not in Persist", applyBeforePersist, false},
	{"Restore does not discard the earlier state", restoreIntoUsed, false},
	{"a later Restore changes a snapshot; copy the state in Snapshot, not in Persist", restoreBeforePersist, false},
	{"the snapshot of a restored state machine does not have the whole state", secondSnapshot, false},
	{"Persist hides an error of its sink", failingSink, true},
	{"Restore hides an error of its reader", failingReader, true},
	{"a failed Restore changes the state; decode into a new value first, or panic", failedRestore, true},
}

// skew changes each unit of the clock, from the year to the nanosecond.
const skew = 400*24*time.Hour + time.Hour + time.Minute + time.Second + time.Millisecond + time.Microsecond + 1

func sameClock(c *checker, one trial, replay history) {
	c.with(0, func(in *instance) { in.follow("a second replica", one, replay, 0) })
}

func laterClock(c *checker, one trial, replay history) {
	if c.isolation == noBubbles {
		return
	}
	c.with(skew, func(in *instance) {
		in.delay = time.Second + time.Millisecond
		in.follow("a replica with a later clock", one, replay, 0)
	})
}

func batches(c *checker, one trial, replay history) {
	c.with(0, func(in *instance) {
		responses := append(in.apply(one.log[:one.cut]), in.apply(one.log[one.cut:])...)
		who := fmt.Sprintf("a replica with batches of %d and %d entries", one.cut, len(one.log)-one.cut)
		for i, response := range responses {
			expect(response, replay.responses[i], otherResponse, who, i+1)
		}
		expect(in.state(), replay.states[len(one.log)], "%s has a different state", who)
	})
}

func snapshotIsPassive(c *checker, one trial, replay history) {
	c.with(0, func(in *instance) {
		in.apply(one.log[:one.cut])
		if found := catch(func() {
			in.snapshot().Release() // the library may drop a snapshot
			persist(in.snapshot())
		}); found != nil && !found.isRefusal {
			panic(found)
		}
		in.follow("a replica that took snapshots "+after(one.cut), one, replay, one.cut)
	})
}

func snapshotIsWhole(c *checker, one trial, replay history) {
	c.restored(bytes.NewReader(c.snapshotOf(one)), one, replay)
}

func shortReads(c *checker, one trial, replay history) {
	c.restored(iotest.OneByteReader(bytes.NewReader(c.snapshotOf(one))), one, replay)
}

func applyBeforePersist(c *checker, one trial, replay history) {
	c.restored(c.lateSnapshotOf(one, func(in *instance) { in.apply(one.log[one.cut:]) }), one, replay)
}

func restoreIntoUsed(c *checker, one trial, replay history) {
	data := c.snapshotOf(one)
	c.with(0, func(in *instance) {
		in.apply(one.log[:one.used])
		in.restore(bytes.NewReader(data))
		who := fmt.Sprintf("a replica that, %s, restored a snapshot taken %s", after(one.used), after(one.cut))
		in.follow(who, one, replay, one.cut)
	})
}

func restoreBeforePersist(c *checker, one trial, replay history) {
	newer := c.snapshotOf(trial{log: one.log, cut: len(one.log)})
	c.restored(c.lateSnapshotOf(one, func(in *instance) { in.restore(bytes.NewReader(newer)) }), one, replay)
}

func secondSnapshot(c *checker, one trial, replay history) {
	first := min(one.used, one.cut)
	if len(one.log) > 0 && one.log[0].Type == raft.LogConfiguration {
		first = max(first, 1)
	}
	data := c.snapshotOf(trial{log: one.log, cut: first})
	c.with(0, func(in *instance) {
		in.restore(bytes.NewReader(data))
		in.apply(one.log[first:one.cut])
		data = persist(in.snapshot())
	})
	c.restored(bytes.NewReader(data), one, replay)
}

// snapshotOf returns a snapshot at the cut that is persisted at once.
func (c *checker) snapshotOf(one trial) (data []byte) {
	c.with(0, func(in *instance) {
		in.apply(one.log[:one.cut])
		data = persist(in.snapshot())
	})
	return data
}

// lateSnapshotOf returns a snapshot at the cut that is persisted after the work.
func (c *checker) lateSnapshotOf(one trial, work func(*instance)) io.Reader {
	var data []byte
	c.with(0, func(in *instance) {
		in.apply(one.log[:one.cut])
		snapshot := in.snapshot()
		c.inOrder(func() { work(in) }, func() { data = persist(snapshot) })
	})
	return bytes.NewReader(data)
}

// restored compares a new instance that restores a snapshot at the cut with the replay.
func (c *checker) restored(snapshot io.Reader, one trial, replay history) {
	c.with(0, func(in *instance) {
		in.restore(snapshot)
		in.follow("a new replica that restored a snapshot taken "+after(one.cut), one, replay, one.cut)
	})
}

func after(entries int) string {
	if entries == 0 {
		return "before the first entry"
	}
	return fmt.Sprint("after entry ", entries)
}
