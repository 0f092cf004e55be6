//! A leader that removes itself forgets its vote within the term. This test uses only the crate, and passes while it does.

use noraft::*;

fn settle(nodes: &mut [Node]) {
    while let Some(i) = nodes.iter().position(|node| !node.actions().is_empty()) {
        let (targets, message) = match nodes[i].actions_mut().next().unwrap() {
            Action::BroadcastMessage(message) => (nodes[i].peers().collect(), message),
            Action::SendMessage(to, message) => (vec![to], message),
            _ => continue,
        };
        targets.iter().for_each(|to| nodes[to.get() as usize].handle_message(&message).unwrap());
    }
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
