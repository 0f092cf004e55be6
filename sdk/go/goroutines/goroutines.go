// Package goroutines runs a service with goroutines, channels, timers, mutexes and blocking calls as a node.
//
// Each life of a node is a bubble as in testing/synctest, with a clock and random numbers of its own. A step ends when
// all its goroutines are blocked. The caller's contract:
//
//  1. Build with the overlay of raftframe/goroutines/overlay, and call [Main].
//  2. The service talks to others only through [Node.Call], and keeps what survives a crash in [Node.Disk].
//  3. Time passes only in [Node.Pass]. Call it in the events that stand for timers.
//  4. The service uses no real file or socket, no crypto/rand, and changes no global variable.
package goroutines

import (
	"encoding/json"
	"fmt"
	"os"
	"raftframe"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// Service is one life of a node.
type Service interface {
	// Handle reacts to an event of the program other than "restart". It may start goroutines, and blocks only in
	// Node.Pass. If the event is impossible, it does nothing and returns false.
	Handle(event raftframe.Event) bool
	// Serve answers a call. It has a goroutine of its own, and may block.
	Serve(from, method string, args json.RawMessage) (reply any, err error)
	// Show is called while all goroutines are blocked, so it needs no lock.
	Show(state *raftframe.State)
	// Stop ends the goroutines when the run is over. Go cannot free those that stay blocked. A crash does not call it.
	Stop()
}

// bubbles has what the overlay adds to the runtime.
type bubbles interface {
	RunBubble(f func())
	SeedBubble(seed uint64)
	BeginStep()
	WaitUntilBlocked()
}

var scheduler, hasOverlay = any(new(runtime.Frames)).(bubbles)

// Main is [raftframe.Program.Main] for services. It calls start at first and after each crash, which is the event
// "restart". The program's seeds select the results of math/rand, and the order of select, timers and maps.
func Main(program raftframe.Program, start func(*Node) Service) {
	if !hasOverlay {
		fmt.Fprintln(os.Stderr, `build this program with: go build -overlay "$(go run raftframe/goroutines/overlay FOLDER)"`)
		os.Exit(2)
	}
	// A second thread, or a collection inside a step, would change the order of goroutines.
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(-1)
	program.Partial = true // no state shows where the goroutines wait
	program.New = func(first raftframe.Start) raftframe.Node { return &machine{first: first, start: start} }
	program.Main()
}

// machine has all lives of a node. A crash freezes a life: its clock stands still, and it gets no more events.
type machine struct {
	first raftframe.Start
	start func(*Node) Service
	lives []*Node
}

func (m *machine) Handle(event raftframe.Event, step *raftframe.Step) bool {
	collectGarbage()
	possible := true
	if event.Name == "start" || event.Name == "restart" {
		node := &Node{Start: m.first, life: len(m.lives)}
		if event.Name == "restart" {
			node.Disk = m.lives[node.life-1].Disk
			step.Disconnect()
		}
		m.lives = append(m.lives, node)
		node.begin()
		node.run(func() { node.service = m.start(node) })
	} else {
		node := m.lives[len(m.lives)-1]
		node.run(func() { possible = node.handle(event) })
	}
	m.lives[len(m.lives)-1].flush(step)
	return possible
}

func (m *machine) Show(state *raftframe.State) {
	node := m.lives[len(m.lives)-1]
	node.run(func() { node.service.Show(state) })
}

// Close ends all lives. Only now may an earlier one run again, since it could write to the disk.
func (m *machine) Close() {
	for _, node := range m.lives {
		node.end()
	}
}

var garbage = struct {
	steps, limit uint64
	heap         []metrics.Sample
}{heap: []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}}

// collectGarbage collects between two steps if the heap has doubled.
func collectGarbage() {
	if garbage.steps++; garbage.steps%64 != 0 {
		return
	}
	if metrics.Read(garbage.heap); garbage.heap[0].Value.Uint64() > garbage.limit {
		runtime.GC()
		metrics.Read(garbage.heap)
		garbage.limit = 2*garbage.heap[0].Value.Uint64() + 32<<20
	}
}
