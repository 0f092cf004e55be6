//! A disk whose writes can take time.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::sync::oneshot;
use tokio::task::coop::consume_budget;

use super::system;

pub const WRITE_FAILED: &str = "simulated disk: input/output error";

/// All that a crash leaves. Its clones are the same disk.
///
/// Readers see a write at once, as with a cache. Writes become durable whole, and in their order.
pub struct Disk<T>(Arc<Mutex<Contents<T>>>);

struct Contents<T> {
    cached: Arc<T>,
    pending: VecDeque<PendingWrite<T>>,
    is_slow: bool,
}

struct PendingWrite<T> {
    before: Arc<T>,
    can_fail: bool,
    writer: oneshot::Sender<io::Result<()>>,
}

impl<T> Clone for Disk<T> {
    fn clone(&self) -> Self {
        Disk(self.0.clone())
    }
}

impl<T: Clone> Disk<T> {
    /// Returns the contents as they are now, with the unfinished writes.
    pub fn read(&self) -> Arc<T> {
        self.contents().cached.clone()
    }

    /// Changes the contents, and waits until that is durable. A write that has begun goes on without its future.
    pub async fn write<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        self.submit(change, false).await.expect("only try_write can fail")
    }

    /// Is a [`Disk::write`] that the event `fail write` can undo while it waits, together with all later writes. That
    /// fault is called `disk_faults`.
    pub async fn try_write<R>(&self, change: impl FnOnce(&mut T) -> R) -> io::Result<R> {
        self.submit(change, true).await
    }

    async fn submit<R>(&self, change: impl FnOnce(&mut T) -> R, can_fail: bool) -> io::Result<R> {
        consume_budget().await; // another task may come first
        let (writer, finished) = oneshot::channel();
        let result = {
            let contents = &mut *self.contents();
            contents.pending.extend(contents.is_slow.then(|| PendingWrite {
                before: contents.cached.clone(),
                can_fail,
                writer,
            }));
            change(Arc::make_mut(&mut contents.cached))
        };
        finished.await.unwrap_or(Ok(())).map(|()| result) // a fast disk has dropped `writer`
    }

    /// Returns the number of writes that have begun and are not durable yet.
    pub fn pending_writes(&self) -> usize {
        self.contents().pending.len()
    }

    pub(super) fn new(stored: Arc<T>) -> Self {
        Disk(Arc::new(Mutex::new(Contents { cached: stored, pending: VecDeque::new(), is_slow: false })))
    }

    pub(super) fn set_slow(&self, is_slow: bool) {
        self.contents().is_slow = is_slow;
    }

    /// Makes the oldest write durable. Returns false if there is none.
    pub(super) fn finish_write(&self) -> bool {
        self.contents().pending.pop_front().map(|write| write.writer.send(Ok(()))).is_some()
    }

    /// Fails the last writes, as far as they can fail: each builds on those before it. Returns false if none can.
    pub(super) fn fail_writes(&self) -> bool {
        let contents = &mut *self.contents();
        let first = contents.pending.iter().rposition(|write| !write.can_fail).map_or(0, |place| place + 1);
        let Some(oldest) = contents.pending.get(first) else { return false };
        contents.cached = oldest.before.clone();
        for write in contents.pending.drain(first..) {
            let _ = write.writer.send(Err(io::Error::other(WRITE_FAILED)));
        }
        true
    }

    /// Returns what a crash leaves with this value of the setting `unsynced_writes`.
    pub(super) fn after_crash(&self, unsynced_writes: Option<&str>) -> Arc<T> {
        let contents = self.contents();
        let kept = match unsynced_writes {
            Some("kept") => contents.pending.len(),
            Some("drawn") => system::draw() as usize % (contents.pending.len() + 1),
            _ => 0,
        };
        contents.pending.get(kept).map_or(&contents.cached, |write| &write.before).clone()
    }

    fn contents(&self) -> MutexGuard<'_, Contents<T>> {
        self.0
            .try_lock()
            .unwrap_or_else(|_| panic!("the closure of Disk::write uses the disk; use its argument instead"))
    }
}
