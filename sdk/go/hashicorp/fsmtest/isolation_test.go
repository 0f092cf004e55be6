package fsmtest

import (
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// helpers make functions that stand for the package-level helpers of libraries.
var helpers = map[string]struct {
	make      func() func()
	isolation isolation
}{
	"none": {func() func() { return func() {} }, allInBubbles},
	"lazy channel": {func() func() {
		tokens := sync.OnceValue(func() chan bool { return make(chan bool, 4) })
		return func() { tokens() <- true; <-tokens() }
	}, laterClockInBubbles},
	"pool of timers": {func() func() {
		pool := &sync.Pool{New: func() any { return time.NewTimer(time.Hour) }}
		return func() { timer := pool.Get().(*time.Timer); timer.Reset(0); <-timer.C; pool.Put(timer) }
	}, laterClockInBubbles},
	"worker": {func() func() {
		jobs := make(chan chan bool)
		go func() {
			for reply := range jobs {
				close(reply)
			}
		}()
		return func() { reply := make(chan bool); jobs <- reply; <-reply }
	}, noBubbles},
}

// helpedTable calls a helper for each entry.
type helpedTable struct {
	*table
	helper func()
}

func (m helpedTable) Apply(entry *raft.Log) any {
	if m.helper(); m.trait == "seconds" {
		m.Items["time"] = time.Now().Format(time.TimeOnly)
	}
	return m.table.Apply(entry)
}

func TestASharedHelperChangesNoVerdict(t *testing.T) {
	for name, helper := range helpers {
		clockBug := "clock"
		if helper.isolation == noBubbles {
			clockBug = "seconds"
		}
		bugs := map[string]string{"": "", "merges": "does not discard", clockBug: "read the clock"}
		for trait, text := range bugs {
			t.Run(name+", "+trait, func(t *testing.T) {
				call := helper.make()
				machine := Machine[helpedTable]{
					New:     func() helpedTable { return helpedTable{&table{trait: trait, Items: map[string]string{}}, call} },
					Command: func(random *rand.Rand) []byte { return []byte([]string{"set a", "set b", "delete a"}[random.IntN(3)]) },
					State:   helpedTable.items,
					Logs:    8,
				}

				var used isolation
				report := withIsolation(t, func(level isolation) string { used = level; return firstFailure(t, machine, level) })
				call() // a later test may use the helper too

				if used != helper.isolation || (report == "") != (text == "") || !strings.Contains(report, text) {
					t.Errorf("isolation %d: %s", used, report)
				}
			})
		}
	}
}

func TestEachCallOfCheckHasItsOwnProbe(t *testing.T) {
	for _, name := range []string{"none", "lazy channel"} {
		call := helpers[name].make()
		Check(t, Machine[helpedTable]{
			New:     func() helpedTable { return helpedTable{&table{Items: map[string]string{}}, call} },
			Command: func(*rand.Rand) []byte { return []byte("set a") },
			State:   helpedTable.items,
			Logs:    3,
		})
	}
}
