// Package mutation switches between the mutants of one build. The variable MUTANT has the number of the active one.
//
// The library asks for a mutant only where that would change a value or drop a statement. If the variable REACHED names
// a file, the numbers that it has asked for are appended to it. A run that never asks for a mutant cannot kill it.
package mutation

import (
	"fmt"
	"os"
	"strconv"
	"sync"
)

var (
	active, _ = strconv.Atoi(os.Getenv("MUTANT")) // 0 is none
	record, _ = os.OpenFile(os.Getenv("REACHED"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	reached   sync.Map
	// IsMended turns the mend of the library's own stale read on.
	IsMended = os.Getenv("MENDED") != ""
)

// On reports whether the mutant is active.
func On(mutant int) bool {
	if record != nil {
		if _, isKnown := reached.LoadOrStore(mutant, true); !isKnown {
			fmt.Fprintln(record, mutant)
		}
	}
	return mutant == active
}

// Add returns value + amount if the mutant is active, and else value.
func Add[T ~int | ~uint64](mutant, amount int, value T) T {
	if On(mutant) {
		return value + T(amount)
	}
	return value
}
