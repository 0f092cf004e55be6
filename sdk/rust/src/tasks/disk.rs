//! A disk whose writes can take time.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::sync::oneshot;
use tokio::task::coop::consume_budget;

/// All that a crash leaves. Its clones are the same disk.
///
/// Readers see a write at once, as with a cache. Writes become durable whole, and in their order.
pub struct Disk<T>(Arc<Mutex<Contents<T>>>);

struct Contents<T> {
    cached: Arc<T>,
    /// For each unfinished write, the contents before it and its writer.
    pending: VecDeque<(Arc<T>, oneshot::Sender<()>)>,
    is_slow: bool,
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
        consume_budget().await; // another task may come first
        let (writer, finished) = oneshot::channel();
        let result = {
            let contents = &mut *self.contents();
            contents.pending.extend(contents.is_slow.then(|| (contents.cached.clone(), writer)));
            change(Arc::make_mut(&mut contents.cached))
        };
        let _ = finished.await; // a fast disk has dropped `writer`
        result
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
        self.contents().pending.pop_front().map(|(_, writer)| writer.send(())).is_some()
    }

    pub(super) fn durable(&self) -> Arc<T> {
        let contents = self.contents();
        contents.pending.front().map_or(&contents.cached, |(before, _)| before).clone()
    }

    fn contents(&self) -> MutexGuard<'_, Contents<T>> {
        self.0
            .try_lock()
            .unwrap_or_else(|_| panic!("the closure of Disk::write uses the disk; use its argument instead"))
    }
}
