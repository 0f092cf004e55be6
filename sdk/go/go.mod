module raftframe

go 1.23
