// Package switches reaches into the overlay of package goroutines, which every program of the lab is built with.
package switches

import "runtime"

// Without calls f. No other goroutine comes first, and the caller is not paused, unless f blocks.
func Without(f func()) {
	any(new(runtime.Frames)).(interface{ WithoutSwitches(func()) }).WithoutSwitches(f)
}
