//! Runs servers that use TiKV's `raft` crate, for the checker. Usage: `raft_rs [prevote]`.

mod disk;
mod fields;
mod server;

use raftframe::{EventKind, Program};
use serde_json::json;

fn main() -> std::io::Result<()> {
    let mut events = Vec::from(["timeout", "heartbeat", "expire_transfer", "restart", "compact"].map(EventKind::new));
    events.extend(["command", "read", "transfer", "unreachable", "snapshot_failed"].map(EventKind::numbered));
    events.extend(["add", "remove", "demote", "change_voters"].map(EventKind::numbered));
    events.push(EventKind { budget: Some("clock_ticks"), is_expected: false, ..EventKind::new("elapse") });
    let finish_write = EventKind { budget: None, is_expected: false, ..EventKind::new("finish_write") };
    events.push(EventKind { condition: Some("pending_writes"), ..finish_write });
    let pre_votes = std::env::args().any(|argument| argument == "prevote");
    // A command has a byte or two, so only tiny limits take effect. A size of 1 allows one entry at a time.
    let settings = json!({
        "prevote": if pre_votes { vec![true, false] } else { vec![false] },
        "max_size_per_msg": [4096, 1],
        "max_uncommitted_size": [4096, 16, 1],
        "max_inflight_msgs": [256, 2, 1],
        "max_committed_size_per_ready": [4096, 1],
        "slow_disk": [false, true],
        "outsiders": [0, 1, 2],
    });
    let nodes = (1..=3).map(fields::name).collect();
    Program { nodes, events, settings, ..Program::default() }.run(server::Server::new)
}
