// Package fsmtest tests a raft.FSM against the contract of github.com/hashicorp/raft, without a cluster.
//
// [Check] draws logs, and replays each on one instance. Other instances get the same log in the other ways that the
// library allows, and must give the same responses and show the same state:
//
//  1. Apply is deterministic, whatever the clock shows. It leaves the entry as it is.
//  2. ApplyBatch does not depend on how the log is cut into batches.
//  3. Snapshot, Persist and Release leave the state machine as it is.
//  4. A snapshot has the whole state. Restore accepts short reads, and does not read after Close.
//  5. An Apply or Restore between Snapshot and Persist does not change the snapshot.
//  6. Restore discards the earlier state.
//  7. Persist returns the error of any Write that it does not retry, and of Close if it calls that. It may also panic.
//  8. If a Read fails, Restore returns an error and leaves the state as it was, or it stops the server.
//
// Snapshot may return an error for some states, as the library then keeps its log. Reads fail at every offset of ten
// snapshots, or at 4,096 offsets of a larger one, and at a few offsets of the others. Their errors include
// io.ErrUnexpectedEOF and those of a closed file or connection; only io.EOF is the end of a snapshot.
//
// A call that does not return for 30 to 60 seconds ends the process, with the stacks of all goroutines.
//
// Instances run in bubbles of testing/synctest, which have their own clocks. Go ends the process if two bubbles share a
// channel, as they do through a package-level compressor. So Check first runs its test in a child process, up to the end
// of that call, and uses the real clock where the child has crashed. The code before Check therefore runs more than once.
package fsmtest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"raftframe/internal/shared"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/hashicorp/raft"
)

// Machine describes a state machine.
type Machine[F raft.FSM] struct {
	// New returns an instance before its first entry. If that is an io.Closer, it is closed after use.
	New func() F
	// Command draws the data of an entry. Use few keys, so that commands affect each other.
	Command func(random *rand.Rand) []byte
	// State returns all that a client can see, without reading the clock. It may return the instance itself. Values are
	// compared deeply, with unexported fields. Locks, channels, functions and the caches of protobuf messages are left
	// out. So is what a decoder may change: nil equals empty, and errors are compared by their text. The type of a value
	// in an interface counts only if it is a named struct, or the interface has methods. Times are compared as instants.
	// A type with Equal or Cmp, such as net.IP, is compared by MarshalText, if UnmarshalText gives an equal value.
	State func(F) any
	// Response returns the part of a response to a command that must be equal on all servers. The default is all of it.
	// Responses are compared like states, but all dynamic types count, and nil differs from empty. Errors are compared by
	// type, text, exported fields other than stack traces, and the errors that they wrap.
	Response func(response any) any
	// RestoreExits says that Restore ends the process at an error, as log.Fatal does. No Read fails then.
	RestoreExits bool
	// Logs is the number of logs to draw. The default is 60.
	Logs int
}

const longestLog = 24

// The first thoroughLogs get I/O errors at up to manyFaults places, and the others at fewFaults.
const thoroughLogs, manyFaults, fewFaults = 10, 4096, 4

// attempts is how often a shorter log may pass before it is rejected. No seed controls the order of a map.
const attempts = 30

// Check fails the test at the first broken rule, with a shrunk log and the two values that differ. Go's test
// cache is off for a run that calls it.
func Check[F raft.FSM](t *testing.T, machine Machine[F]) {
	t.Helper()
	if err := shared.DisableTestCache(); err != nil {
		t.Fatalf("go test would cache this result, and might show it when it is stale; add -count=1: %v", err)
	}
	if report := withIsolation(t, func(level isolation) string { return firstFailure(t, machine, level) }); report != "" {
		t.Error(report)
	}
}

// trial is a log, and the places at which a rule takes a snapshot and restores it.
type trial struct {
	log    []raft.Log
	cut    int // the number of entries in the snapshot
	used   int // the number of entries that an instance has applied before Restore
	faults int // see faultPlaces
}

// failure is a broken rule. want and got are empty if there are no two values.
type failure struct {
	what, want, got string
	headline        string // if the failure has nothing to do with the rule that was being checked
	isRefusal       bool   // Snapshot has returned an error, which ends a trial and breaks no rule
}

func firstFailure[F raft.FSM](t *testing.T, machine Machine[F], level isolation) string {
	if machine.New == nil || machine.Command == nil || machine.State == nil || machine.Logs < 0 {
		return "fsmtest.Machine needs New, Command and State, and Logs must not be negative"
	}
	c := newChecker(t, func() raft.FSM { return machine.New() }, func(fsm raft.FSM) any { return machine.State(fsm.(F)) })
	c.responseOf, c.restoreExits, c.isolation = machine.Response, machine.RestoreExits, level
	defer close(c.waits)
	defer c.watchdog.start()()
	trials, found := c.draw(machine.Command, machine.Logs)
	if found != nil {
		return found.what
	}
	replays, hasChanged := make([]history, len(trials)), false
	for i, one := range trials {
		if replays[i], found = c.replay(one); found != nil {
			return c.report(rule{broken: "a replay of the log fails"}, one, found)
		}
		hasChanged = hasChanged || slices.ContainsFunc(replays[i].states, func(s string) bool { return s != replays[i].states[0] })
	}
	if !hasChanged {
		return "no command changes the state, so nothing was tested; check Command and State. The state is " + replays[0].states[0]
	}
	if level == noBubbles {
		time.Sleep(time.Second) // an Apply that reads the Unix time then differs from the replay
	}
	return c.checkRules(trials, replays)
}

// checkRules stops at the first broken rule, since a later one would also fail for its cause.
func (c *checker) checkRules(trials []trial, replays []history) string {
	refusal := ""
	for _, rule := range rules {
		refusals, hasPassed := 0, false
		for i, one := range trials {
			if found := catch(func() { rule.check(c, one, replays[i]) }); found == nil {
				hasPassed = hasPassed || replays[i].states[one.cut] != replays[i].states[0]
			} else if found.isRefusal {
				refusal, refusals = found.what, refusals+1
			} else {
				return c.report(rule, one, found)
			}
		}
		if refusals > 0 && !hasPassed {
			return "snapshots cannot be tested, and the log would grow forever: " + refusal
		}
	}
	if refusal != "" {
		c.t.Log("some snapshots were not tested: " + refusal)
	}
	return ""
}

// draw returns the same trials each time. Their indexes have gaps, like those of no-ops and barriers.
func (c *checker) draw(command func(*rand.Rand) []byte, count int) (trials []trial, found *failure) {
	if count == 0 {
		count = 60
	}
	random := rand.New(rand.NewPCG(1, 2))
	found = catch(func() {
		c.with(0, func(in *instance) {
			for number := range count {
				log, index, term := make([]raft.Log, 1+random.IntN(longestLog)), uint64(0), uint64(1)
				for i := range log {
					if index++; i > 0 && random.IntN(8) == 0 {
						index, term = index+1, term+1
					}
					log[i] = raft.Log{Index: index, Term: term, AppendedAt: time.Now().Round(0).Add(time.Duration(index) * time.Second)}
					if in.takesConfigurations() && (i == 0 || random.IntN(8) == 0) { // each real log begins with one
						log[i].Type, log[i].Data = raft.LogConfiguration, configuration(1+random.IntN(3))
					} else {
						log[i].Data = slices.Clone(command(random))
					}
				}
				one := trial{log, random.IntN(len(log) + 1), random.IntN(len(log) + 1), fewFaults}
				if number < thoroughLogs {
					one.faults = manyFaults
				}
				if in.takesConfigurations() {
					one.cut = max(one.cut, 1)
				}
				trials = append(trials, one)
			}
		})
	})
	return trials, found
}

func configuration(size int) []byte {
	var members raft.Configuration
	for i := range size {
		name := fmt.Sprint("s", i+1)
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(name), Address: raft.ServerAddress(name)})
	}
	return raft.EncodeConfiguration(members)
}

// shrink removes entries as long as the rule stays broken.
func (c *checker) shrink(rule rule, one trial, found *failure) (trial, *failure) {
	for length := -1; length != len(one.log); {
		length = len(one.log)
		for i := length - 1; i >= 0; i-- {
			if shorter := one.without(i); i > 0 || one.log[0].Type != raft.LogConfiguration {
				if again := c.failAgain(rule, shorter); again != nil {
					one, found = shorter, again
				}
			}
		}
	}
	return one, found
}

// failAgain returns a failure of the rule, or of the replay if the rule has no check.
func (c *checker) failAgain(rule rule, one trial) *failure {
	for range attempts {
		replay, found := c.replay(one)
		if rule.check != nil {
			if found != nil {
				continue
			}
			found = catch(func() { rule.check(c, one, replay) })
		}
		if found != nil && !found.isRefusal {
			return found
		} else if rule.injectsFaults || c.isolation != allInBubbles && rule.broken == readsClock { // each attempt is slow
			break
		}
	}
	return nil
}

func (one trial) without(place int) trial {
	shorter := trial{slices.Delete(slices.Clone(one.log), place, place+1), one.cut, one.used, one.faults}
	if place < one.cut {
		shorter.cut--
	}
	if place < one.used {
		shorter.used--
	}
	return shorter
}

func (c *checker) report(rule rule, one trial, found *failure) string {
	one, found = c.shrink(rule, one, found)
	if c.isolation != allInBubbles && rule.broken == notDeterministic { // no two replicas have had the same clock
		rule.broken += ". It may also read the clock"
	}
	lines := []string{cmp.Or(found.headline, rule.broken)}
	for i, entry := range one.log {
		data := string(entry.Data)
		if entry.Type == raft.LogConfiguration {
			data = "a configuration"
		} else if !utf8.ValidString(data) || strings.ContainsFunc(data, func(r rune) bool { return r < ' ' }) {
			data = fmt.Sprintf("%q", data)
		}
		lines = append(lines, fmt.Sprintf("  entry %d: %s", i+1, data))
	}
	if lines = append(lines, found.what); found.want != found.got {
		lines = append(lines, "  got:  "+found.got, "  want: "+found.want)
	}
	return strings.Join(lines, "\n")
}
