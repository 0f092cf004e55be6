//! The storage of a server. A clone of the crate's `MemStorage` is no copy, and it keeps no data of snapshots.

use raft::prelude::*;
use raft::{Error, GetEntriesContext, Result, StorageError};

#[derive(Clone, Debug, Default)]
pub struct Disk {
    pub hard_state: HardState,
    pub snapshot: Snapshot,
    /// The entries behind the snapshot.
    pub log: Vec<Entry>,
    /// The snapshot to send if `snapshot` does not list a member. The crate would ignore it there, again and again.
    pub newer: Option<Snapshot>,
}

impl Disk {
    pub fn base(&self) -> &SnapshotMetadata {
        self.snapshot.get_metadata()
    }

    pub fn store(&mut self, ready: &Ready) {
        if !ready.snapshot().is_empty() {
            (self.snapshot, self.log, self.newer) = (ready.snapshot().clone(), vec![], None);
        }
        if let Some(first) = ready.entries().first() {
            self.log.retain(|entry| entry.index < first.index);
            self.log.extend_from_slice(ready.entries());
        }
        self.hard_state = ready.hs().unwrap_or(&self.hard_state).clone();
    }

    fn place(&self, index: u64) -> Result<usize> {
        Ok(index.checked_sub(self.base().index + 1).ok_or(Error::Store(StorageError::Compacted))? as usize)
    }
}

impl Storage for Disk {
    fn initial_state(&self) -> Result<RaftState> {
        Ok(RaftState::new(self.hard_state.clone(), self.base().get_conf_state().clone()))
    }

    fn entries(&self, low: u64, high: u64, size: impl Into<Option<u64>>, _: GetEntriesContext) -> Result<Vec<Entry>> {
        let mut entries = self.log[self.place(low)?..self.place(high)?].to_vec();
        raft::util::limit_size(&mut entries, size.into());
        Ok(entries)
    }

    fn term(&self, index: u64) -> Result<u64> {
        if index == self.base().index {
            return Ok(self.base().term);
        }
        Ok(self.log.get(self.place(index)?).ok_or(Error::Store(StorageError::Unavailable))?.term)
    }

    fn first_index(&self) -> Result<u64> {
        Ok(self.base().index + 1)
    }

    fn last_index(&self) -> Result<u64> {
        Ok(self.base().index + self.log.len() as u64)
    }

    fn snapshot(&self, _request_index: u64, _to: u64) -> Result<Snapshot> {
        Ok(self.newer.as_ref().unwrap_or(&self.snapshot).clone())
    }
}
