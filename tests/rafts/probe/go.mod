module probe

go 1.27

require (
	golang.org/x/sys v0.51.0
	raftframe v0.0.0
)

replace raftframe => ../../../sdk/go
