module probe

go 1.25

require raftframe v0.0.0

replace raftframe => ../../../sdk/go
