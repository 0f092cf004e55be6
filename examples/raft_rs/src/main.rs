//! Runs servers that use TiKV's `raft` crate, for the checker. Usage: `raft_rs [prevote]`.

mod fields;
mod server;

use raftframe::{EventKind, Program};
use serde_json::json;

fn main() -> std::io::Result<()> {
    let plain = ["timeout", "heartbeat", "expire", "restart", "compact"].map(EventKind::new);
    let numbered = ["command", "read", "transfer", "add", "remove", "demote"].map(EventKind::numbered);
    let pre_votes = std::env::args().any(|argument| argument == "prevote");
    // A command has a byte or two, so only tiny limits take effect. A size of 1 allows one entry at a time.
    let settings = json!({
        "prevote": if pre_votes { vec![true, false] } else { vec![false] },
        "max_size_per_msg": [4096, 1],
        "max_inflight_msgs": [256, 2, 1],
        "max_committed_size_per_ready": [4096, 1],
    });
    let (nodes, events) = ((1..=3).map(fields::name).collect(), plain.into_iter().chain(numbered).collect());
    Program { nodes, events, settings, ..Program::default() }.run(server::Server::new)
}
