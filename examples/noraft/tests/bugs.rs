//! These tests use only the crate. Each passes while the crate has the behaviour that it names.

use noraft::*;

/// Carries out one action. Returns false if no node has any.
fn step(nodes: &mut [Node]) -> bool {
    let Some(i) = nodes.iter().position(|node| !node.actions().is_empty()) else { return false };
    let (targets, message) = match nodes[i].actions_mut().next().unwrap() {
        Action::BroadcastMessage(message) => (nodes[i].peers().collect(), message),
        Action::SendMessage(to, message) => (vec![to], message),
        _ => return true,
    };
    targets.iter().for_each(|to| nodes[to.get() as usize].handle_message(&message).unwrap());
    true
}

fn settle(nodes: &mut [Node]) {
    while step(nodes) {}
}

#[test]
fn a_leader_that_removes_itself_forgets_its_vote() {
    let ids = [0, 1, 2].map(NodeId::new);
    let mut nodes = ids.map(Node::start);
    nodes[0].create_cluster(&ids);
    settle(&mut nodes);
    let term = nodes[0].current_term();
    assert_eq!(nodes[0].voted_for(), Some(ids[0]));

    let config = nodes[0].config().to_joint_consensus(&[], &ids[..1]);
    nodes[0].propose_config(config);
    settle(&mut nodes);
    assert_eq!((nodes[0].current_term(), nodes[0].voted_for()), (term, None));
}

#[test]
fn a_server_with_its_own_removal_uncommitted_blocks_all_elections() {
    for is_lost in [false, true] {
        let ids = [0, 1].map(NodeId::new);
        let mut nodes = ids.map(Node::start);
        nodes[0].create_cluster(&ids);
        settle(&mut nodes);
        let config = nodes[0].config().to_joint_consensus(&[], &ids[..1]);
        nodes[0].propose_config(config);
        while nodes[0].config().is_joint_consensus() {
            assert!(step(&mut nodes));
        }

        if is_lost {
            nodes[0].actions_mut().for_each(drop); // with the entry that ends the joint configuration
        }
        settle(&mut nodes);
        for i in [1, 0].repeat(20) {
            nodes[i].handle_election_timeout();
            settle(&mut nodes);
        }

        assert_eq!(nodes.iter().any(|node| node.role().is_leader()), !is_lost);
    }
}
