module example.com/kv

go 1.16

require github.com/hashicorp/raft v1.3.11
