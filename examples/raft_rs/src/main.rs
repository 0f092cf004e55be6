//! Runs servers that use TiKV's `raft` crate, for the checker: events in, states and messages out.
//!
//! The crate cannot be put into a state. So each request has all events of a server since its start, and a new server
//! handles them again. Usage: `raft_rs SERVERS [prevote]`.

mod fields;
mod server;

use std::panic::catch_unwind;

use serde_json::{json, Value};

use server::Server;

fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    let servers: u64 = arguments[1].parse().expect("the number of servers");
    let pre_vote = arguments.iter().any(|argument| argument == "prevote");

    let nodes: Vec<String> = (1..=servers).map(fields::name).collect();
    let plain = ["timeout", "heartbeat", "expire", "restart", "compact"].map(|name| json!({"name": name}));
    let numbered =
        ["command", "read", "transfer", "add", "remove", "demote"].map(|name| json!({"name": name, "numbered": true}));
    let events = [&plain[..], &numbered[..]].concat();
    println!("{}", json!({"nodes": nodes, "replay": true, "events": events}));

    for line in std::io::stdin().lines() {
        let request: Value = serde_json::from_str(&line.expect("a line")).expect("a request");
        let answer = catch_unwind(|| answer(&request, servers, pre_vote)).unwrap_or_else(|panic| {
            let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
            json!({"error": text.unwrap_or("panic")})
        });
        println!("{}", answer.to_string());
    }
}

fn answer(request: &Value, servers: u64, pre_vote: bool) -> Value {
    let id = request["node"].as_str().unwrap()[1..].parse().unwrap();
    let mut server = Server::new(id, servers, pre_vote);
    let mut is_possible = true;
    for event in &request["events"].as_array().unwrap()[1..] {
        is_possible = server.handle(event);
    }
    if !is_possible {
        return json!({"impossible": true});
    }
    let sends: Vec<Value> = server.sent.iter().map(fields::send).collect();
    json!({"state": fields::state(&server), "sends": sends, "outputs": server.outputs})
}
