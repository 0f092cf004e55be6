//! Drives the crate as its documentation says. The application is a list of numbers.

use protobuf::Message as _;
use raft::prelude::*;
use raft::storage::MemStorage;
use raft::{GetEntriesContext, ReadState, SnapshotStatus, StateRole};
use raftframe::{Event, Node, Start, Step};
use serde_json::{json, Value};

use crate::fields;

/// What a restart leaves. `MemStorage` keeps no data of snapshots, so the last snapshot is beside it.
#[derive(Clone)]
pub struct Disk {
    pub log: MemStorage,
    pub snapshot: Snapshot,
    /// The snapshot to send if `snapshot` does not list a member. The crate would ignore it there, again and again.
    pub newer: Option<Snapshot>,
}

impl Storage for Disk {
    fn initial_state(&self) -> raft::Result<RaftState> {
        let hard_state = self.log.initial_state()?.hard_state;
        Ok(RaftState::new(hard_state, self.snapshot.get_metadata().get_conf_state().clone()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        self.log.entries(low, high, size, context)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        self.log.term(index)
    }

    fn first_index(&self) -> raft::Result<u64> {
        self.log.first_index()
    }

    fn last_index(&self) -> raft::Result<u64> {
        self.log.last_index()
    }

    fn snapshot(&self, _request_index: u64, _to: u64) -> raft::Result<Snapshot> {
        Ok(self.newer.as_ref().unwrap_or(&self.snapshot).clone())
    }
}

pub struct Server {
    pub config: Config,
    pub node: RawNode<Disk>,
    pub applied: u64,
    pub members: ConfState,
    pub values: Vec<u64>,
    /// The commands that clients have given to this server.
    pub waiting: Vec<u64>,
    pub reads: Vec<ReadState>,
    sent: Vec<Message>,
    outputs: Vec<Value>,
}

impl Node for Server {
    fn handle(&mut self, event: &Event, step: &mut Step) -> bool {
        let is_leader = self.node.raft.state == StateRole::Leader;
        let number = event.number;
        let text = number.to_string().into_bytes();
        match event.name {
            "start" => return true,
            "restart" => *self = Server::start(&self.config, self.node.store().clone()),
            // The crate's own timer asks `promotable` too; `campaign` does not.
            "timeout" if !is_leader && self.node.raft.promotable() => self.node.campaign().unwrap(),
            "heartbeat" if is_leader => drop(self.node.tick()),
            "command" if is_leader && self.node.propose(vec![], text.clone()).is_ok() => self.waiting.push(number),
            "read" => self.node.read_index(text),
            "compact" if self.applied > self.node.store().snapshot.get_metadata().index => self.compact(),
            "transfer" => self.node.transfer_leader(number + 1),
            "expire" if self.node.raft.lead_transferee.is_some() => self.node.raft.abort_leader_transfer(),
            "add" => self.change(ConfChangeType::AddNode, number + 1),
            "remove" if self.members.voters.len() > 1 => self.change(ConfChangeType::RemoveNode, number + 1),
            "demote" if self.members.voters.len() > 1 => self.change(ConfChangeType::AddLearnerNode, number + 1),
            "message" => {
                let bytes = fields::from_hex(event.message["data"].as_str().unwrap());
                let _ = self.node.step(Message::parse_from_bytes(&bytes).unwrap());
                // a stranger's answer is refused
            }
            _ => return false,
        }
        while self.node.has_ready() {
            self.work();
        }
        let raft = &mut self.node.raft;
        if raft.state == StateRole::Leader && !self.members.voters.contains(&raft.id) {
            raft.become_follower(raft.term, raft::INVALID_ID); // a removed leader would panic on its next commit
        }
        self.sent.sort_by_key(|message| message.to); // the crate's order is that of a hash map, which no state shows
        for message in self.sent.drain(..).filter(|_| !step.is_quiet()).collect::<Vec<_>>() {
            step.send(&fields::name(message.to), fields::message(&message));
        }
        self.outputs.drain(..).for_each(|output| step.output(output));
        true
    }

    fn state(&self) -> Value {
        fields::state(self)
    }

    fn details(&self) -> Value {
        fields::details(self)
    }
}

impl Server {
    /// Returns a server with an empty disk.
    pub fn new(start: &Start) -> Server {
        let limit = |name: &str| start.settings[name].as_u64().unwrap();
        let config = Config {
            id: start.node[1..].parse().unwrap(),
            pre_vote: start.settings["prevote"] == true,
            election_tick: 1 << 30, // only the event timeout starts an election
            heartbeat_tick: 1,
            max_size_per_msg: limit("max_size_per_msg"),
            max_inflight_msgs: limit("max_inflight_msgs") as usize,
            max_committed_size_per_ready: limit("max_committed_size_per_ready"),
            ..Default::default()
        };
        let mut snapshot = Snapshot::default();
        snapshot.mut_metadata().mut_conf_state().voters = (1..=start.nodes.len() as u64).collect();
        Server::start(&config, Disk { log: MemStorage::new(), snapshot, newer: None })
    }

    fn start(config: &Config, disk: Disk) -> Server {
        let snapshot = disk.snapshot.clone();
        let config = Config { applied: snapshot.get_metadata().index, ..config.clone() };
        let node = RawNode::new(&config, disk, &slog::Logger::root(slog::Discard, slog::o!())).unwrap();
        let (members, values, waiting, reads, sent, outputs) = Default::default();
        let mut server = Server { config, node, applied: 0, members, values, waiting, reads, sent, outputs };
        server.restore(&snapshot);
        server
    }

    fn change(&mut self, change_type: ConfChangeType, node_id: u64) {
        let _ = self.node.propose_conf_change(vec![], ConfChange { change_type, node_id, ..Default::default() });
    }

    /// Handles one batch: stores, sends, applies, and advances.
    fn work(&mut self) {
        let mut ready = self.node.ready();
        let already_sent = self.sent.len();
        self.sent.extend(ready.take_messages());
        if !ready.snapshot().is_empty() {
            self.node.store().log.wl().apply_snapshot(ready.snapshot().clone()).unwrap();
            self.node.mut_store().snapshot = ready.snapshot().clone();
            self.restore(ready.snapshot());
        }
        self.apply(ready.take_committed_entries());
        self.node.store().log.wl().append(ready.entries()).unwrap();
        if let Some(hard_state) = ready.hs() {
            self.node.store().log.wl().set_hardstate(hard_state.clone());
        }
        self.sent.extend(ready.take_persisted_messages());
        self.reads.extend(ready.take_read_states());

        let mut rest = self.node.advance(ready);
        if let Some(commit) = rest.commit_index() {
            self.node.store().log.wl().mut_hard_state().commit = commit;
        }
        self.sent.extend(rest.take_messages());
        self.apply(rest.take_committed_entries());
        self.node.advance_apply();
        self.answer_reads();
        for message in self.sent[already_sent..].iter().filter(|message| message.msg_type == MessageType::MsgSnapshot) {
            self.node.report_snapshot(message.to, SnapshotStatus::Finish);
        }
    }

    fn apply(&mut self, entries: Vec<Entry>) {
        for entry in entries {
            self.applied = entry.index;
            if entry.entry_type == EntryType::EntryConfChange {
                let change = ConfChange::parse_from_bytes(&entry.data).unwrap();
                self.members = self.node.apply_conf_change(&change).unwrap();
                self.members.voters.sort();
                self.members.learners.sort();
                let stored = self.node.store().snapshot.get_metadata().get_conf_state();
                let is_listed = |id| stored.voters.contains(id) || stored.learners.contains(id);
                let is_outdated = !self.members.voters.iter().chain(&self.members.learners).all(is_listed);
                self.node.mut_store().newer = is_outdated.then(|| self.snapshot());
            } else if let Ok(number) = String::from_utf8_lossy(&entry.data).parse() {
                self.values.push(number);
                if self.waiting.contains(&number) {
                    self.waiting.retain(|other| *other != number);
                    self.outputs.push(json!({"command": number}));
                }
            }
        }
    }

    fn answer_reads(&mut self) {
        for read in self.reads.iter().filter(|read| read.index <= self.applied) {
            let number: u64 = String::from_utf8_lossy(&read.request_ctx).parse().unwrap();
            self.outputs.push(json!({"read": number, "value": self.values.last()}));
        }
        self.reads.retain(|read| read.index > self.applied);
    }

    /// Returns a snapshot of the applied entries.
    fn snapshot(&self) -> Snapshot {
        let mut snapshot = Snapshot { data: serde_json::to_vec(&self.values).unwrap().into(), ..Default::default() };
        let metadata = snapshot.mut_metadata();
        (metadata.index, metadata.term) = (self.applied, self.node.raft.raft_log.term(self.applied).unwrap());
        metadata.set_conf_state(self.members.clone());
        snapshot
    }

    /// Replaces the applied entries by a snapshot.
    fn compact(&mut self) {
        let (old, snapshot) = (self.node.store().log.clone(), self.snapshot());

        // `MemStorage::compact` forgets the term of the last entry that it removes, so the log is made anew.
        let log = MemStorage::new();
        log.wl().apply_snapshot(snapshot.clone()).unwrap();
        log.wl().append(&entries_behind(&old, self.applied)).unwrap();
        log.wl().set_hardstate(old.initial_state().unwrap().hard_state);
        *self.node.mut_store() = Disk { log, snapshot, newer: None };
    }

    fn restore(&mut self, snapshot: &Snapshot) {
        self.node.mut_store().newer = None;
        self.applied = snapshot.get_metadata().index;
        self.members = snapshot.get_metadata().get_conf_state().clone();
        self.values = serde_json::from_slice(&snapshot.data).unwrap_or_default();
    }
}

/// Returns the entries of `log` that follow `index`.
pub fn entries_behind(log: &MemStorage, index: u64) -> Vec<Entry> {
    match log.last_index().unwrap() {
        last if last > index => log.entries(index + 1, last + 1, None, GetEntriesContext::empty(false)).unwrap(),
        _ => vec![],
    }
}
