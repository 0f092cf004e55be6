//! This test does not use raftframe, and passes while the bug is there. The crate runs server 1, and the test plays 2.

#[path = "../src/store.rs"]
mod store;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use openraft::{error::*, network::RPCOption, raft::*, ChangeMembers::*, *};
use store::{Store, Types};

/// A disk on which each write ends at once.
#[derive(Clone, Default)]
pub struct Disk<T>(Arc<Mutex<T>>);

impl<T: Clone> Disk<T> {
    fn read(&self) -> T {
        self.0.lock().unwrap().clone()
    }
    async fn try_write<R>(&self, change: impl FnOnce(&mut T) -> R) -> std::io::Result<R> {
        Ok(change(&mut self.0.lock().unwrap()))
    }
}

/// A peer that grants each vote, and takes each entry.
struct Peer;
type Called<T> = Result<T, RPCError<u64, EmptyNode, RaftError<u64>>>;
type Streamed = Result<SnapshotResponse<u64>, StreamingError<Types, Fatal<u64>>>;

impl RaftNetworkFactory<Types> for Peer {
    type Network = Peer;
    async fn new_client(&mut self, _: u64, _: &EmptyNode) -> Peer {
        Peer
    }
}

impl RaftNetwork<Types> for Peer {
    async fn append_entries(
        &mut self,
        _: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Called<AppendEntriesResponse<u64>> {
        Ok(AppendEntriesResponse::Success)
    }
    async fn vote(&mut self, args: VoteRequest<u64>, _: RPCOption) -> Called<VoteResponse<u64>> {
        Ok(VoteResponse::new(args.vote, None, true))
    }
    async fn full_snapshot(&mut self, vote: Vote<u64>, _: Snapshot<Types>, _: impl Send, _: RPCOption) -> Streamed {
        Ok(SnapshotResponse::new(vote))
    }
}

/// Such a leader steps down only at its next tick. The assertion is one of debug builds.
#[tokio::test(start_paused = true)]
async fn a_leader_that_has_removed_itself_panics_at_the_next_change() {
    let (config, store) = (Config { enable_tick: false, ..Config::default() }, Store(Disk::default(), Arc::default()));
    let raft = Raft::new(1, config.into(), Peer, store.clone(), store).await.unwrap();
    raft.initialize(BTreeSet::from([1, 2])).await.unwrap();
    raft.wait(None).applied_index(Some(1), "it leads").await.unwrap();
    raft.change_membership(RemoveVoters([1].into()), false).await.unwrap();

    let result = raft.add_learner(3, EmptyNode {}, false).await;

    assert!(matches!(result, Err(RaftError::Fatal(Fatal::Panicked))), "{result:?}");
}
