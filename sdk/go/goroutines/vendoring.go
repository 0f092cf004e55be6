//go:build raftframe_vendoring

package goroutines

// No build has this file. Its import makes go mod vendor copy the command that writes the overlay.
import _ "raftframe/goroutines/overlay"
