"""The tests of `make test-rafts`. They need Go, Rust, Java or a public Raft, and fail without them."""
