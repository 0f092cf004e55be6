//! Runs servers on the crate `noraft` for the checker. Usage: `noraft_server s1 s2 ...`.
//!
//! A `Node` cannot be put into a state. So each request has all events of a server, and a new one handles them again.

mod server;
mod wire;

use serde_json::{Value, json};

fn main() {
    let names: Vec<String> = std::env::args().skip(1).collect();
    let plain = ["timeout", "heartbeat", "restart", "compact"].map(|name| json!({"name": name}));
    let numbered = ["command", "read", "add", "remove"].map(|name| json!({"name": name, "numbered": true}));
    println!("{}", json!({"nodes": names, "replay": true, "events": ([plain, numbered].concat())}));

    for line in std::io::stdin().lines() {
        let request: Value = serde_json::from_str(&line.unwrap()).unwrap();
        let mut server = server::Server::new(wire::id(&request["node"]), &json!(names));
        let events = &request["events"].as_array().unwrap()[1..];
        let answer = match events.iter().map(|event| server.handle(event)).last().unwrap_or(Ok(true)) {
            Ok(true) => json!({"state": server.state(), "sends": server.sends, "outputs": server.outputs}),
            Ok(false) => json!({"impossible": true}),
            Err(error) => json!({"error": error.to_string()}),
        };
        println!("{}", answer.to_string());
    }
}
