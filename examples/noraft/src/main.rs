//! Runs servers on the crate `noraft` for the checker.

mod server;
mod wire;

use raftframe::{EventKind, Program};

fn main() -> std::io::Result<()> {
    let plain = ["timeout", "heartbeat", "restart", "compact"].map(EventKind::new);
    let numbered = ["command", "read", "add", "remove"].map(EventKind::numbered);
    let (nodes, events) = (["s1", "s2", "s3"].map(String::from).into(), plain.into_iter().chain(numbered).collect());
    Program { nodes, events, ..Program::default() }.run(server::Server::new)
}
