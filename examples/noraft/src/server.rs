//! Drives the crate as its documentation says. The application is a list of numbers.

use std::collections::{BTreeMap, BTreeSet};

use noraft::*;
use raftframe::{Event, Start, Step};
use serde_json::{Value, json};

use crate::wire::*;

/// What a restart leaves. Term, vote and entries change only when the crate asks for it.
#[derive(Clone, Debug)]
struct Disk {
    term: Term,
    vote: Option<NodeId>,
    log: Log,
    commands: Commands,
    snapshot: Vec<u64>,
}

pub struct Server {
    node: Node,
    disk: Disk,
    applied: u64,
    values: Vec<u64>,
    /// The commands that clients have given to this server.
    waiting: BTreeSet<u64>,
    /// The open reads of a leader, and who has answered the heartbeat of each.
    reads: BTreeMap<u64, BTreeSet<NodeId>>,
    sends: Vec<(NodeId, Value)>,
    outputs: Vec<Value>,
}

impl raftframe::Node for Server {
    fn handle(&mut self, event: &Event, step: &mut Step) -> bool {
        let (n, message) = (event.number, event.message);
        let (leads, config, other) = (self.node.role().is_leader(), self.node.config(), [NodeId::new(n + 1)]);
        match event.name {
            "start" => return true,
            "restart" => *self = Server::start(self.node.id(), self.disk.clone()),
            "timeout" | "heartbeat" => self.node.handle_election_timeout(),
            "command" if leads => {
                self.disk.commands.insert(self.node.propose_command(), n);
                self.waiting.insert(n);
            }
            "read" if leads => {
                self.reads.insert(n, [self.node.id()].into());
                self.node.heartbeat();
            }
            "add" => drop(self.node.propose_config(config.to_joint_consensus(&other, &[]))),
            "remove" => drop(self.node.propose_config(config.to_joint_consensus(&[], &other))),
            "compact" if self.applied > self.node.log().snapshot_position().index.get() => {
                let (position, config) = self.node.log().get_position_and_config(self.applied.into()).unwrap();
                self.install(position, config.clone(), self.values.clone());
            }
            "message" => self.receive(id(&json!(event.from)), message).unwrap(),
            _ => return false,
        }
        self.act(message);
        self.apply();
        self.answer_reads();
        self.sends.drain(..).for_each(|(to, message)| step.send(&name(to), message));
        self.outputs.drain(..).for_each(|output| step.output(output));
        true
    }

    /// Returns the adapter's fields.
    fn state(&self) -> Value {
        let (node, base) = (&self.node, self.node.log().snapshot_position());
        json!({
            "role": format!("{:?}", node.role()),
            "term": node.current_term().get(),
            "vote": node.voted_for().map(name),
            "commit": node.commit_index().get(),
            "log": write_entries(node.log().entries(), &self.disk.commands),
            "snapshot": [base.index.get(), base.term.get()],
            "members": names(&node.config().voters),
            "applied": self.applied,
            "data": self.values,
        })
    }

    /// Returns all else that the next step can depend on, without the counters.
    fn details(&self) -> Value {
        let text = format!("{:?}", self.node);
        let role = &text[text.find("role: ").unwrap()..text.find("metrics: ").unwrap()];
        json!(format!("{:?}", (role, &self.disk, &self.waiting, &self.reads)))
    }
}

impl Server {
    pub fn new(start: &Start) -> Server {
        let (id, voters) = (id(&json!(start.node)), &start.nodes);
        let log = Log::new(read_config(&json!({"old": voters})), LogEntries::new(LogPosition::ZERO));
        Server::start(id, Disk { term: Term::ZERO, vote: None, log, commands: Commands::new(), snapshot: vec![] })
    }

    fn start(id: NodeId, disk: Disk) -> Server {
        let mut node = Node::restart(id, disk.term, disk.vote, disk.log.clone());
        node.actions_mut().set_election_timeout = false; // the checker has the timers
        let (applied, values) = (node.commit_index().get(), disk.snapshot.clone());
        let (waiting, reads, sends, outputs) = Default::default();
        Server { node, disk, applied, values, waiting, reads, sends, outputs }
    }

    fn receive(&mut self, from: NodeId, message: &Value) -> Result<(), Error> {
        let is_current = message["term"] == self.node.current_term().get();
        if message["type"] == "InstallSnapshot" {
            // The leader sends a snapshot only after a reply in its term, so this server knows the term.
            if is_current && number(&message["index"]) > self.applied {
                let values = items(&message["values"]).map(number).collect();
                self.install(read_position(message), read_config(&message["config"]), values);
            }
            return Ok(());
        }
        for read in items(&message["reads"]).filter(|_| is_current) {
            self.reads.entry(number(read)).and_modify(|servers| _ = servers.insert(from));
        }
        self.node.handle_message(&read_message(from, message, &mut self.disk.commands))
    }

    fn install(&mut self, position: LogPosition, config: ClusterConfig, values: Vec<u64>) {
        if self.node.handle_snapshot_installed(position, config) {
            (self.disk.log, self.disk.snapshot) = (self.node.log().clone(), values.clone());
            (self.applied, self.values) = (position.index.get(), values);
        }
    }

    /// Stores and sends what the crate asks for, after the message `cause` or another event.
    fn act(&mut self, cause: &Value) {
        while let Some(action) = self.node.actions_mut().next() {
            match action {
                Action::SetElectionTimeout => {}
                Action::SaveCurrentTerm => self.disk.term = self.node.current_term(),
                Action::SaveVotedFor => self.disk.vote = self.node.voted_for(),
                Action::AppendLogEntries(entries) => assert!(self.disk.log.append_suffix(&entries)),
                Action::SendMessage(to, message) => self.send(to, &message, cause),
                Action::BroadcastMessage(message) => {
                    self.node.peers().collect::<Vec<_>>().into_iter().for_each(|to| self.send(to, &message, cause))
                }
                Action::InstallSnapshot(to) => {
                    let mut fields = header("InstallSnapshot", self.disk.term, self.disk.log.snapshot_position());
                    fields["config"] = write_config(self.disk.log.snapshot_config());
                    fields["values"] = json!(self.disk.snapshot);
                    self.sends.push((to, fields));
                }
            }
        }
    }

    /// A call of the leader names its open reads, and a reply in the same term repeats them.
    fn send(&mut self, to: NodeId, message: &Message, cause: &Value) {
        let mut fields = write_message(message, &self.disk.commands);
        match message {
            Message::AppendEntriesCall { .. } => fields["reads"] = self.reads.keys().copied().collect(),
            Message::AppendEntriesReply { term, last_position, .. } if cause["term"] == term.get() => {
                fields["reads"] = cause["reads"].clone();
                // A reply has no flag for success. The leader counts any last entry that it has written itself.
                let has_previous = self.node.log().entries().contains(read_position(cause));
                fields["grant"] = json!(has_previous || last_position.term == *term);
            }
            Message::AppendEntriesReply { term, last_position, .. } => {
                fields["grant"] = json!(last_position.term == *term);
            }
            _ => {}
        }
        self.sends.push((to, fields));
    }

    fn apply(&mut self) {
        while self.applied < self.node.commit_index().get() {
            self.applied += 1;
            let (position, _) = self.node.log().get_position_and_config(self.applied.into()).unwrap();
            if let Some(&command) = self.disk.commands.get(&position) {
                self.values.push(command);
                self.outputs.extend(self.waiting.take(&command).map(|_| json!({"command": command})));
            }
        }
    }

    /// A read needs a committed entry of the leader's term, and answers from a majority of each set of voters.
    fn answer_reads(&mut self) {
        let (node, config) = (&self.node, self.node.config());
        let is_ready = node.log().entries().get_term(node.commit_index()) == Some(node.current_term());
        self.reads.retain(|read, servers| {
            let agree = |all: &BTreeSet<NodeId>| all.is_empty() || 2 * all.intersection(servers).count() > all.len();
            let is_done = node.role().is_leader() && is_ready && agree(&config.voters) && agree(&config.new_voters);
            self.outputs.extend(is_done.then(|| json!({"read": read, "value": self.values.last()})));
            node.role().is_leader() && !is_done
        });
    }
}
