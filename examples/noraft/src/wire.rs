//! Translates between the crate's types and JSON with the fields that `RaftAdapter` reads.

use std::collections::{BTreeMap, BTreeSet};

use noraft::*;
use serde_json::{Value, json};

/// The crate keeps no contents of commands. A position names one command for ever, so none is removed.
pub type Commands = BTreeMap<LogPosition, u64>;

pub fn name(id: NodeId) -> String {
    format!("s{}", id.get())
}

pub fn id(name: &Value) -> NodeId {
    NodeId::new(name.as_str().unwrap()[1..].parse().unwrap())
}

pub fn names(ids: &BTreeSet<NodeId>) -> Vec<String> {
    ids.iter().copied().map(name).collect()
}

pub fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or(0)
}

pub fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub fn write_config(config: &ClusterConfig) -> Value {
    json!({"old": names(&config.voters), "new": names(&config.new_voters)})
}

pub fn read_config(config: &Value) -> ClusterConfig {
    let [voters, new_voters] = ["old", "new"].map(|key| items(&config[key]).map(id).collect());
    ClusterConfig { voters, new_voters, ..Default::default() }
}

pub fn read_position(message: &Value) -> LogPosition {
    LogPosition { term: number(&message["log_term"]).into(), index: number(&message["index"]).into() }
}

/// Returns pairs of a term and a command: a number, a configuration, or null for the first entry of a term.
pub fn write_entries(entries: &LogEntries, commands: &Commands) -> Vec<Value> {
    let pair = |(position, entry): (LogPosition, LogEntry)| match entry {
        LogEntry::Term(term) => json!([term.get(), null]),
        LogEntry::Command => json!([position.term.get(), commands[&position]]),
        LogEntry::ClusterConfig(config) => json!([position.term.get(), write_config(&config)]),
    };
    entries.iter_with_positions().map(pair).collect()
}

fn read_entries(message: &Value, commands: &mut Commands) -> LogEntries {
    let mut entries = LogEntries::new(read_position(message));
    for pair in items(&message["entries"]) {
        match &pair[1] {
            Value::Null => entries.push(LogEntry::Term(number(&pair[0]).into())),
            Value::Number(_) => {
                entries.push(LogEntry::Command);
                commands.insert(entries.last_position(), number(&pair[1]));
            }
            config => entries.push(LogEntry::ClusterConfig(read_config(config))),
        }
    }
    entries
}

pub fn header(kind: &str, term: Term, position: LogPosition) -> Value {
    json!({"type": kind, "term": term.get(), "index": position.index.get(), "log_term": position.term.get()})
}

pub fn write_message(message: &Message, commands: &Commands) -> Value {
    match message {
        Message::RequestVoteCall { term, last_position, .. } => header("RequestVote", *term, *last_position),
        Message::RequestVoteReply { term, vote_granted, .. } => {
            json!({"type": "RequestVoteResponse", "term": term.get(), "grant": vote_granted})
        }
        Message::AppendEntriesCall { term, commit_index, entries, .. } => {
            let mut fields = header("AppendEntries", *term, entries.prev_position());
            fields["commit"] = json!(commit_index.get());
            fields["entries"] = json!(write_entries(entries, commands));
            fields
        }
        Message::AppendEntriesReply { term, last_position, .. } => {
            header("AppendEntriesResponse", *term, *last_position)
        }
    }
}

pub fn read_message(from: NodeId, message: &Value, commands: &mut Commands) -> Message {
    let (term, last_position) = (number(&message["term"]).into(), read_position(message));
    match message["type"].as_str().unwrap() {
        "RequestVote" => Message::RequestVoteCall { from, term, last_position },
        "RequestVoteResponse" => Message::RequestVoteReply { from, term, vote_granted: message["grant"] == true },
        "AppendEntries" => {
            let (commit_index, entries) = (number(&message["commit"]).into(), read_entries(message, commands));
            Message::AppendEntriesCall { from, term, commit_index, entries }
        }
        _ => Message::AppendEntriesReply { from, term, last_position },
    }
}
