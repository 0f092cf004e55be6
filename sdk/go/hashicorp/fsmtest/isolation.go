package fsmtest

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"raftframe/internal/shared"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// isolation says which instances run in a bubble of testing/synctest, and so have a fake clock.
//
// A channel, a timer or a WaitGroup belongs to the bubble that has made it. Its use from outside is a fatal error, which
// no test can recover from. So a child process finds the first isolation that the state machine survives.
type isolation int

const (
	// allInBubbles suits a state machine whose instances share no such object.
	allInBubbles isolation = iota
	// laterClockInBubbles suits one that makes a global channel at its first use, or keeps channels in a sync.Pool. The
	// replay comes first and has no bubble, so any bubble may use the globals that it makes.
	laterClockInBubbles
	// noBubbles suits one that hands its own channels to a global goroutine.
	noBubbles
)

const realClockWarning = "the state machine shares channels or timers with code outside of it, so fsmtest cannot fake the clock. " +
	"An Apply that reads only the minute, the hour or the date may pass"

// probeVariable tells a child process which call of Check to run, and with which isolation.
const probeVariable = "RAFTFRAME_FSMTEST_PROBE"

// A child process prints these lines before and after its check.
const probeBegins, probeEnds = "fsmtest: the probe begins\n", "fsmtest: the probe ends\n"

// A test may change its arguments and its working directory before it calls Check.
var (
	startArguments = slices.Clone(os.Args[1:])
	startFolder, _ = os.Getwd()
)

// checkCalls counts the calls of Check in each test.
var checkCalls = struct {
	sync.Mutex
	of map[*testing.T]int
}{of: map[*testing.T]int{}}

// withIsolation returns the report of check under the first isolation that does not end the process.
func withIsolation(t *testing.T, check func(isolation) string) string {
	checkCalls.Lock()
	checkCalls.of[t]++
	call := fmt.Sprintf("%q %d", t.Name(), checkCalls.of[t])
	checkCalls.Unlock()

	wanted, isChild := os.LookupEnv(probeVariable)
	for _, level := range []isolation{allInBubbles, laterClockInBubbles} {
		probe := fmt.Sprint(call, " ", level)
		if probe == wanted {
			runProbe(func() { check(level) })
		} else if !isChild && survives(t, probe) {
			return check(level)
		}
	}
	if isChild {
		return ""
	}
	fmt.Printf("%s: %s\n", t.Name(), realClockWarning) // go test hides the log of a test that passes
	return check(noBubbles)
}

// runProbe runs the check of a child process and exits, so that the test cleans up nothing that the parent still needs.
func runProbe(check func()) {
	end := func(string) {
		os.Stdout.WriteString(probeEnds)
		os.Exit(0)
	}
	onStall = end // the parent will stall too, and report it
	os.Stdout.WriteString(probeBegins)
	check()
	end("")
}

// survives runs the test in a child process, and reports false if that ends in the middle of the probe.
//
// A child may not get as far as the probe, for example if the test first locks a file that the parent holds. That is no
// reason for a weaker isolation.
func survives(t *testing.T, probe string) bool {
	program, err := os.Executable()
	if err != nil {
		return true
	}
	levels := strings.Split(t.Name(), "/")
	for i, level := range levels {
		levels[i] = "^" + regexp.QuoteMeta(level) + "$"
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	arguments := append([]string{"-test.run=" + strings.Join(levels, "/")}, shared.OwnArguments(startArguments)...)
	child, printed := exec.CommandContext(ctx, program, arguments...), &probeOutput{setUp: time.AfterFunc(stallLimit, cancel)}
	child.Dir, child.Stdout, child.WaitDelay = startFolder, printed, time.Second
	child.Env = append(os.Environ(), probeVariable+"="+probe, "TMPDIR="+t.TempDir())
	_ = child.Run() // the output says how far it has come
	return !printed.hasBegun || bytes.Contains(printed.text, []byte(probeEnds))
}

// probeOutput collects what a child process prints.
type probeOutput struct {
	text     []byte
	hasBegun bool
	setUp    *time.Timer // ends a child that does not reach its probe
}

func (p *probeOutput) Write(data []byte) (int, error) {
	if p.text = append(p.text, data...); !p.hasBegun && bytes.Contains(p.text, []byte(probeBegins)) {
		p.hasBegun = true
		p.setUp.Stop()
	}
	return len(data), nil
}
