//! Copies of old messages confirm a new read. This test uses only the crate, and passes while they do.

use raft::prelude::*;
use raft::storage::MemStorage;

/// Gives `messages` of server 2 to the node, and returns the reads that it confirms.
fn receive(node: &mut RawNode<MemStorage>, messages: &[&Message]) -> Vec<Vec<u8>> {
    let mut confirmed = Vec::new();
    for &message in messages {
        node.step(Message { from: 2, to: 1, ..message.clone() }).unwrap();
        while node.has_ready() {
            let mut ready = node.ready();
            node.store().wl().append(ready.entries()).unwrap();
            confirmed.extend(ready.take_read_states().into_iter().map(|read| read.request_ctx));
            node.advance(ready);
        }
    }
    confirmed
}

/// After the first read, servers 2 and 3 may have elected another leader, which commits.
#[test]
fn copies_of_old_messages_confirm_a_new_read() {
    let store = MemStorage::new_with_conf_state((vec![1, 2, 3], vec![]));
    let mut node = RawNode::new(&Config::new(1), store, &slog::Logger::root(slog::Discard, slog::o!())).unwrap();
    let of = |msg_type, term| Message { msg_type, term, ..Default::default() };
    let entries = vec![Entry { data: b"old".to_vec().into(), ..Default::default() }].into();
    let request = Message { entries, ..of(MessageType::MsgReadIndex, 0) };
    let answer = Message { context: b"old".to_vec().into(), ..of(MessageType::MsgHeartbeatResponse, 1) };
    let acknowledgement = Message { index: 1, ..of(MessageType::MsgAppendResponse, 1) };
    node.campaign().unwrap();
    receive(&mut node, &[&of(MessageType::MsgRequestVoteResponse, 1), &acknowledgement, &request, &answer]);
    node.read_index(b"new".to_vec());

    assert!(receive(&mut node, &[&answer]).is_empty());
    assert_eq!(receive(&mut node, &[&request, &answer]), [b"new"]);
}
