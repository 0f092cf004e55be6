package goroutines

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"raftframe"
	"raftframe/internal/shared"
	"slices"
)

// Each of the first writes and reads has an event of its own. One more event stands for all later writes.
const numberedWrites, numberedReads = 12, 4

// diskFaults has the faults that events have turned on or armed. It belongs to all lives of a node.
type diskFaults struct {
	tearsWrites, shortensWrites, shufflesListings bool

	inStart, inHandle armedFault
	untilFailedRead   int

	// A store cannot tell a half-written new file from a damaged one, and bbolt refuses both. So no write is torn or
	// shortened until a start has succeeded.
	hasStarted bool
}

// faultEvent is an event that no service sees. Its function reports whether it is possible.
type faultEvent struct {
	raftframe.EventKind
	happen func(*machine, *raftframe.Step) bool
}

type faultEvents []faultEvent

func (events *faultEvents) add(name, budget string, happen func(*machine, *raftframe.Step) bool) {
	*events = append(*events, faultEvent{raftframe.EventKind{Name: name, Budget: budget, Optional: true}, happen})
}

// faultEventsOf returns the events that damage the disk of a program.
func faultEventsOf(program raftframe.Program) (events faultEvents) {
	if hasFileFaults {
		events.addMode("shuffle listings", "listing_order", func(f *diskFaults) *bool { return &f.shufflesListings })
		for number := 1; number <= numberedReads; number++ {
			events.add(fmt.Sprint("fail file read ", number), "failed_reads", func(m *machine, _ *raftframe.Step) bool {
				return m.folder.tree != nil && setOnce(&m.faults.untilFailedRead, number)
			})
		}
	}
	if hasFileFaults && shared.HasDiskFaults {
		events.addMode("shorten failed writes", "partial_writes", func(f *diskFaults) *bool { return &f.shortensWrites })
	}
	if slices.ContainsFunc(program.Events, func(kind raftframe.EventKind) bool { return kind.Name == "restart" }) {
		events.addRestarts(!shared.HasOwnHandle && (program.Commands || len(program.Events) > 1))
	}
	events.add("flip byte", "flipped_bytes", (*machine).flipByte)
	events.add("repair disk", "repairs", (*machine).disarm)
	return events
}

// addRestarts adds the faults that only a program with restarts must survive.
func (events *faultEvents) addRestarts(callsHandle bool) {
	events.addMode("tear writes", "torn_writes", func(f *diskFaults) *bool { return &f.tearsWrites })
	events.add("wipe disk", "wiped_disks", (*machine).wipe)
	if interrupts.starts = shared.IsEnabled("faults_in_starts"); interrupts.starts {
		events.add("repeat first start", "faults_in_starts", (*machine).repeatFirstStart)
		events.addArming("start", "faults_in_starts", func(f *diskFaults, fault armedFault) bool { f.inStart = fault; return true })
	}
	if interrupts.handlers = callsHandle && shared.IsEnabled("late_writes"); interrupts.handlers {
		events.addArming("handler", "late_writes", func(f *diskFaults, fault armedFault) bool { return setOnce(&f.inHandle, fault) })
	}
}

// addMode adds an event that turns a fault on for the rest of the run.
func (events *faultEvents) addMode(name, fault string, mode func(*diskFaults) *bool) {
	if shared.IsEnabled(fault) {
		events.add(name, fault, func(m *machine, _ *raftframe.Step) bool { return setOnce(mode(&m.faults), true) })
	}
}

// addArming adds the events that arm a crash or a failure for each write of a place.
func (events *faultEvents) addArming(place, budget string, arm func(*diskFaults, armedFault) bool) {
	add := func(verb string, isCrash bool) {
		for number := 1; number <= numberedWrites; number++ {
			events.add(fmt.Sprintf("%s write %d of %s", verb, number, place), budget, func(m *machine, _ *raftframe.Step) bool {
				return arm(&m.faults, armedFault{isCrash: isCrash, writes: number})
			})
		}
		events.add(fmt.Sprintf("%s a late write of %s", verb, place), budget, func(m *machine, _ *raftframe.Step) bool {
			return arm(&m.faults, armedFault{isCrash: isCrash, writes: drawLateWrite(m.random())})
		})
	}
	if shared.IsEnabled("crash_points") {
		add("crash after", true)
	}
	if shared.HasDiskFaults {
		add("fail", false)
	}
}

// drawLateWrite returns a number above numberedWrites. Nobody knows yet how many writes will come, so any number is
// possible, and each doubling is half as likely.
func drawLateWrite(random *rand.Rand) int {
	passed := numberedWrites
	for passed < 1<<20 && random.IntN(2) == 0 {
		passed *= 2
	}
	return passed + 1 + random.IntN(passed)
}

// setOnce sets a variable that has its zero value, and reports whether it had.
func setOnce[T comparable](variable *T, value T) bool {
	var zero T
	if *variable != zero {
		return false
	}
	*variable = value
	return true
}

// random returns the draws of a fault event. Other steps do not shift them, so a run can shrink.
func (m *machine) random() *rand.Rand {
	return rand.New(rand.NewPCG(uint64(m.first.Seed), uint64(m.flips+1)<<32+uint64(m.current().life)))
}

func (m *machine) disarm(*raftframe.Step) bool {
	before := m.faults
	m.faults.inStart, m.faults.inHandle, m.faults.untilFailedRead = armedFault{}, armedFault{}, 0
	return m.faults != before
}

// discard ends all lives, and removes the disk.
func (m *machine) discard() {
	m.Close()
	m.lives, m.folder, m.faults.hasStarted = nil, &realFolder{}, false
}

func (m *machine) wipe(step *raftframe.Step) bool {
	life, now := m.current().life, m.current().now
	m.discard()
	node := m.newLife(life + 1)
	node.now, m.mayRepeatStart = now, false
	step.Disconnect()
	m.boot(node, "start", step)
	return true
}

// repeatFirstStart lets an armed fault reach the first start, which comes before any event can arm one.
func (m *machine) repeatFirstStart(step *raftframe.Step) bool {
	if !m.mayRepeatStart || !m.faults.inStart.isArmed() {
		return false
	}
	m.discard()
	m.boot(m.newLife(0), "start", step)
	m.mayRepeatStart = false
	return true
}

// storedFile is a real or simulated file with data. flip inverts the bits of a mask, in the cache and on the disk.
type storedFile struct {
	name  string
	bytes int64
	flip  func(offset int64, mask byte)
}

func (m *machine) flipByte(step *raftframe.Step) bool {
	var files []storedFile
	if m.folder.tree != nil {
		files = m.folder.tree.storedFiles()
	}
	for _, name := range slices.Sorted(maps.Keys(m.current().files)) {
		if f := m.current().files[name]; len(f.current()) > 0 {
			files = append(files, storedFile{name, int64(len(f.current())), f.flip})
		}
	}
	if len(files) == 0 {
		return false
	}
	random := m.random()
	chosen := files[random.IntN(len(files))]
	chosen.flip(random.Int64N(chosen.bytes), 1<<random.IntN(8))
	step.Mark(withoutNumbers("changes a byte of "+chosen.name, randomDigits))
	m.flips++
	return true
}

// flipped returns the content with some bits inverted, if it reaches the offset. Other versions may share its memory.
func flipped(content []byte, offset int64, mask byte) []byte {
	if offset < int64(len(content)) {
		content = slices.Clone(content)
		content[offset] ^= mask
	}
	return content
}
