//! Bugs of the crate, without raftframe. Each test passes while its bug is there.

use protobuf::Message as _;
use raft::prelude::*;
use raft::storage::MemStorage;

/// A server that writes in the background, as the crate's documentation says.
struct Server {
    node: RawNode<MemStorage>,
    /// With false, its writes begin and never finish.
    finishes_writes: bool,
    applied: Vec<(u64, String)>,
    reads: Vec<Vec<u8>>,
}

impl Server {
    fn new(id: u64, voters: &[u64], learners: &[u64]) -> Server {
        let store = MemStorage::new_with_conf_state((voters.to_vec(), learners.to_vec()));
        let node = RawNode::new(&Config::new(id), store, &slog::Logger::root(slog::Discard, slog::o!())).unwrap();
        Server { node, finishes_writes: true, applied: vec![], reads: vec![] }
    }

    fn propose(&mut self, command: &str) {
        self.node.propose(vec![], command.into()).unwrap();
    }

    /// Handles `messages`, and returns those that the server may send then.
    fn receive(&mut self, messages: impl IntoIterator<Item = Message>) -> Vec<Message> {
        let mut sent = self.work();
        for message in messages {
            self.node.step(message).unwrap();
            sent.extend(self.work());
        }
        sent
    }

    fn work(&mut self) -> Vec<Message> {
        let mut sent = Vec::new();
        while self.node.has_ready() {
            let (mut ready, store) = (self.node.ready(), self.node.store().clone());
            if !ready.snapshot().is_empty() {
                store.wl().apply_snapshot(ready.snapshot().clone()).unwrap();
            }
            store.wl().append(ready.entries()).unwrap();
            ready.hs().into_iter().for_each(|state| store.wl().set_hardstate(state.clone()));
            sent.extend(ready.take_messages());
            self.reads.extend(ready.take_read_states().into_iter().map(|read| read.request_ctx));
            let (number, held, committed) =
                (ready.number(), ready.take_persisted_messages(), ready.take_committed_entries());
            self.node.advance_append_async(ready);
            if self.finishes_writes {
                self.node.on_persist_ready(number);
                sent.extend(held);
                committed.iter().for_each(|entry| self.apply(entry));
                self.node.advance_apply();
            }
        }
        sent
    }

    fn apply(&mut self, entry: &Entry) {
        if entry.entry_type == EntryType::EntryConfChange {
            self.node.apply_conf_change(&ConfChange::parse_from_bytes(&entry.data).unwrap()).unwrap();
        } else if !entry.data.is_empty() {
            self.applied.push((entry.index, String::from_utf8_lossy(&entry.data).into()));
        }
    }

    /// Lets a heartbeat interval pass, and delivers all messages between the two servers.
    fn exchange(&mut self, other: &mut Server) {
        (0..self.node.raft.heartbeat_timeout()).for_each(|_| _ = self.node.tick());
        let mut sent = self.work();
        while !sent.is_empty() {
            sent = self.receive(other.receive(sent));
        }
    }
}

fn from_2(msg_type: MessageType, term: u64) -> Message {
    Message { msg_type, term, from: 2, to: 1, ..Default::default() }
}

/// After the first read, servers 2 and 3 may have elected another leader, which commits.
#[test]
fn copies_of_old_messages_confirm_a_new_read() {
    let mut leader = Server::new(1, &[1, 2, 3], &[]);
    let entries = vec![Entry { data: b"old".to_vec().into(), ..Default::default() }].into();
    let request = Message { entries, ..from_2(MessageType::MsgReadIndex, 0) };
    let answer = Message { context: b"old".to_vec().into(), ..from_2(MessageType::MsgHeartbeatResponse, 1) };
    let acknowledgement = Message { index: 1, ..from_2(MessageType::MsgAppendResponse, 1) };
    leader.node.campaign().unwrap();
    leader.receive([from_2(MessageType::MsgRequestVoteResponse, 1), acknowledgement, request.clone(), answer.clone()]);
    leader.node.read_index(b"new".to_vec());

    leader.receive([answer.clone()]);
    assert!(leader.reads.is_empty());
    leader.receive([request, answer]);
    assert_eq!(leader.reads, [b"new"]);
}

/// A lone voter leads, and sends entries, before its term is stored. After a crash, it leads the same term again.
#[test]
fn a_lone_voter_and_its_learner_apply_different_commands_at_one_index() {
    let (mut voter, mut learner) = (Server::new(1, &[1], &[2]), Server::new(2, &[1], &[2]));
    voter.finishes_writes = false;
    voter.node.campaign().unwrap();
    voter.propose("lost");
    voter.exchange(&mut learner);

    let mut voter = Server::new(1, &[1], &[2]);
    voter.node.campaign().unwrap();
    voter.propose("kept");
    voter.exchange(&mut learner);
    voter.exchange(&mut learner);

    assert_eq!((voter.applied, learner.applied), (vec![(2, "kept".into())], vec![(2, "lost".into())]));
}

#[test]
#[should_panic(expected = "called `Option::unwrap()` on a `None` value")]
fn a_leader_that_has_removed_itself_panics_when_it_commits() {
    let (mut leader, mut follower) = (Server::new(1, &[1, 2], &[]), Server::new(2, &[1, 2], &[]));
    leader.node.campaign().unwrap();
    leader.exchange(&mut follower);
    let removal = ConfChange { change_type: ConfChangeType::RemoveNode, node_id: 1, ..Default::default() };
    leader.node.propose_conf_change(vec![], removal).unwrap();
    leader.propose("behind the removal");

    leader.exchange(&mut follower);
}

#[test]
#[should_panic(expected = "unexpected error getting unapplied entries")]
fn a_follower_panics_if_it_times_out_while_its_snapshot_is_being_stored() {
    let (mut follower, mut message) = (Server::new(1, &[1, 2], &[]), from_2(MessageType::MsgSnapshot, 1));
    let metadata = message.mut_snapshot().mut_metadata();
    (metadata.index, metadata.term, metadata.mut_conf_state().voters) = (5, 1, vec![1, 2]);
    follower.finishes_writes = false;
    follower.receive([message]);

    (0..2 * follower.node.raft.election_timeout()).for_each(|_| _ = follower.node.tick());
}

/// Only its own election would tell the leader its term, and a learner never stands.
#[test]
fn a_learner_with_a_later_term_ignores_its_leader_for_ever() {
    let (mut leader, mut learner) = (Server::new(2, &[2], &[1]), Server::new(1, &[2], &[1]));
    learner.receive([Message { from: 3, ..from_2(MessageType::MsgRequestVote, 5) }]); // of a removed server
    leader.node.campaign().unwrap();
    leader.propose("x");

    for _ in 0..100 {
        learner.node.tick();
        leader.exchange(&mut learner);
    }

    assert_eq!((leader.applied.len(), learner.applied.len()), (1, 0));
}

/// A leader sends its last snapshot to a new member, although that is older than the member.
#[test]
fn a_snapshot_that_does_not_list_its_receiver_is_ignored() {
    let (mut newcomer, mut message) = (Server::new(1, &[2], &[]), from_2(MessageType::MsgSnapshot, 1));
    let metadata = message.mut_snapshot().mut_metadata();
    (metadata.index, metadata.term, metadata.mut_conf_state().voters) = (5, 1, vec![2]);

    newcomer.receive([message]);

    assert_eq!(newcomer.node.raft.raft_log.last_index(), 0);
}
