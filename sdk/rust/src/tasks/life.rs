//! The lives of a service, each from a start to a crash.
//!
//! A node that repeats its history gets no impossible events, and its steps are quiet. Neither may change a random
//! number. So a life is one `block_on`, since each would seed `select!` anew. And a quiet step reads the state too,
//! since each new `HashMap` changes the order of the next one.

use std::rc::Rc;
use std::sync::mpsc::{Receiver, Sender};
use std::sync::Arc;

use serde_json::Value;

use super::host::{Identity, Message};
use super::scheduler::{self, Scheduler};
use super::{system, Disk, Host, Service};
use crate::panics::{self, Failure};
use crate::serve::event_of;
use crate::{Event, Step};

/// What an event has done and the state after it, or `None` if it is impossible.
pub type Outcome = Result<Option<(Step, Value)>, Failure>;

/// Sends the outcome of the start, and then of each event, until the events end or the service fails.
pub fn run<S: Service>(identity: Arc<Identity>, events: Receiver<Value>, outcomes: Sender<Outcome>) {
    system::simulate(identity.seed);
    let mut stored = Arc::default();
    for number in 0.. {
        let (host, disk) = (Host::new(identity.clone(), number), Disk::new(stored));
        let scheduler = Scheduler::new(host.seed(), host.is_order_drawn());
        let mut life = Life::<S> { host, disk, service: None };
        let restarts = panics::catch(|| scheduler.block_on(life.live(number > 0, &events, &outcomes)));
        // The destructors reach only the host of this life, and its own copy of the disk.
        let durable = life.disk.durable();
        let _ = panics::catch(|| scheduler.drop_with(life));
        match restarts {
            Ok(true) => stored = durable,
            Ok(false) => return,
            Err(failure) => return drop(outcomes.send(Err(failure))),
        }
    }
}

struct Life<S: Service> {
    host: Host,
    disk: Disk<S::Stored>,
    service: Option<Rc<S>>,
}

impl<S: Service> Life<S> {
    /// Returns true at a restart, and false when the events end.
    async fn live(&mut self, is_restart: bool, events: &Receiver<Value>, outcomes: &Sender<Outcome>) -> bool {
        let service = Rc::new(scheduler::start(S::start(self.host.clone(), self.disk.clone())).await);
        self.service = Some(service.clone()); // it must outlive this future
        self.disk.set_slow(self.host.settings()["slow_disk"] == true);
        let (mut is_possible, mut disconnects) = (true, is_restart);
        loop {
            scheduler::rest().await;
            let outcome = is_possible.then(|| (Step { disconnects, ..self.host.take_step() }, self.state(&service)));
            let _ = outcomes.send(Ok(outcome));
            match events.recv() {
                Ok(fields) if fields["name"] != "restart" => {
                    scheduler::begin_step();
                    (is_possible, disconnects) = (self.handle(&service, &event_of(&fields)).await, false);
                }
                last => return last.is_ok(),
            }
        }
    }

    async fn handle(&self, service: &Rc<S>, event: &Event<'_>) -> bool {
        match event.name {
            "finish_write" => return self.disk.finish_write(),
            "fail_call" => return self.host.fail_call(),
            "disconnected" => {
                self.host.fail_calls_to(event.from);
                service.handle(event).await;
            }
            "message" => match self.host.receive(event.from, event.message) {
                Message::Plain => _ = service.handle(event).await,
                Message::Response => {}
                Message::Request(call) => {
                    let (service, host, request) = (service.clone(), self.host.clone(), event.message.clone());
                    let from = call.from.clone();
                    tokio::task::spawn_local(async move { host.respond(&from, request, service.serve(call).await) });
                }
            },
            _ => return service.handle(event).await,
        }
        true
    }

    fn state(&self, service: &S) -> Value {
        let mut state = service.state();
        assert!(state.is_object(), "the state of a service must be a JSON object, not {state}");
        state["open_calls"] = self.host.open_calls().into();
        state["pending_writes"] = self.disk.pending_writes().into();
        state
    }
}
