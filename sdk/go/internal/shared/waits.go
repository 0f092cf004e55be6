package shared

import (
	"runtime"
	"strconv"
	"strings"
)

// BubbleStacks returns the stacks of the other goroutines in the caller's bubble, except those that sleep.
func BubbleStacks() (stacks []string) {
	var dump []byte
	for size := 1 << 16; len(dump) == cap(dump); size *= 4 {
		dump = make([]byte, size)
		dump = dump[:runtime.Stack(dump, true)]
	}
	goroutines := strings.Split(string(dump), "\n\n") // the caller comes first
	for _, goroutine := range goroutines[1:] {
		lines := strings.Split(goroutine, "\n")
		if bubbleOf(goroutine) == bubbleOf(goroutines[0]) && !strings.Contains(lines[0], "[sleep") {
			stacks = append(stacks, parseCalls(lines[1:]))
		}
	}
	return stacks
}

// bubbleOf returns "3" for a dump that starts with "goroutine 7 [select, synctest bubble 3]:".
func bubbleOf(goroutine string) string {
	_, rest, _ := strings.Cut(goroutine, "synctest bubble ")
	return rest[:len(rest)-len(strings.TrimLeft(rest, "0123456789"))]
}

// parseCalls converts pairs of lines such as "main.f(0x1)" and "\t/src/main.go:7 +0x1d" to a stack.
func parseCalls(lines []string) string {
	var calls []string
	for ; len(lines) > 1 && strings.HasSuffix(lines[0], ")"); lines = lines[2:] {
		place, _, _ := strings.Cut(strings.TrimSpace(lines[1]), " +0x")
		colon := strings.LastIndex(place, ":")
		frame := runtime.Frame{File: place[:colon], Function: lines[0][:strings.LastIndex(lines[0], "(")]}
		if frame.Line, _ = strconv.Atoi(place[colon+1:]); !isOurs(frame) {
			calls = append(calls, lineOf(frame))
		}
	}
	return strings.Join(calls, "\n")
}
