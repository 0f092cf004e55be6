//! The ticket office of test_world.py. The setting `row` selects a bug, and `fixed` its fix.

use std::cell::{Cell, RefCell};
use std::collections::HashSet;
use std::rc::Rc;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::{Duration, Instant, UNIX_EPOCH};
use std::{env, io};

use raftframe::tasks::{Call, Disk, Host, Service};
use raftframe::{Event, EventKind, Program};
use serde_json::{Value, json};
use tokio::sync::{Mutex, broadcast};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

// A real crash would erase these.
static WINNER: AtomicU64 = AtomicU64::new(0);
static COUNTER: AtomicU64 = AtomicU64::new(0);

// These are harmless: a metric and a lazily built constant.
static CLAIMS: AtomicU64 = AtomicU64::new(0);
static SOLD_OUT: LazyLock<String> = LazyLock::new(|| "sold out".into());

#[derive(Clone)]
struct Shop {
    host: Host,
    disk: Disk<u64>,
    started: Instant,
    sold: Rc<Mutex<u64>>,
    counter: Rc<std::sync::Mutex<u64>>,
    tickets: Rc<RefCell<Vec<u64>>>,
    is_buying: Rc<Cell<bool>>,
    replies: broadcast::Sender<u64>,
}

impl Service for Shop {
    type Stored = u64;

    async fn start(host: Host, disk: Disk<u64>) -> Shop {
        let (sold, replies) = (Rc::new(Mutex::new(*disk.read())), broadcast::Sender::new(99));
        let (counter, tickets, is_buying) = Default::default();
        Shop { host, disk, started: Instant::now(), sold, counter, tickets, is_buying, replies }
    }

    async fn handle(&self, event: &Event<'_>) -> bool {
        match event.name {
            "tick" => self.host.pass(SECOND).await,
            name if name != "buy" || self.host.node() != "ann" || self.is_buying.get() => return false,
            _ if self.row() == "late_response" => {
                self.is_buying.set(true);
                spawn_local(self.clone().buy_with_timeout(event.number));
            }
            _ if self.row().starts_with("global") => {
                let (shop, buyer) = (self.clone(), event.number + 1);
                spawn_local(async move {
                    let ticket = shop.host.call::<u64>("office", "claim", buyer).await;
                    shop.tickets.borrow_mut().extend(ticket);
                });
            }
            _ => drop(spawn_local(self.clone().buy())),
        }
        true
    }

    async fn serve(&self, call: Call) -> Result<Value, String> {
        if call.method == "confirm" {
            return Ok(call.args);
        }
        if self.has_bug("blocking_lock") {
            let ticket = *self.counter.lock().unwrap() + 1;
            *self.counter.lock().unwrap() = ticket;
            return Ok(ticket.into());
        }
        if call.method == "claim" {
            return self.claim(call.args.as_u64().unwrap()).await.map(Value::from).ok_or_else(|| SOLD_OUT.clone());
        }
        let mut sold = self.sold.lock().await;
        let ticket = *sold + 1;
        if self.has_bug("check_then_act") {
            drop(sold);
            sold = self.sold.lock().await;
        }
        *sold = ticket;
        self.issue(ticket).await.map(Value::from).map_err(|error| error.to_string())
    }

    fn state(&self) -> Value {
        json!({"tickets": *self.tickets.borrow(), "stored": *self.disk.read()})
    }
}

impl Shop {
    fn row(&self) -> &str {
        self.host.settings()["row"].as_str().unwrap()
    }

    fn has_bug(&self, row: &str) -> bool {
        self.row() == row && self.host.settings()["fixed"] == false
    }

    async fn buy(self) {
        let ticket = self.host.call("office", "sell", 0).await;
        if ticket.is_ok() || self.has_bug("refused_connection") {
            self.tickets.borrow_mut().push(ticket.unwrap_or_default());
        }
    }

    /// Lets the office confirm a ticket, and keeps it unconfirmed after a second.
    async fn buy_with_timeout(self, ticket: u64) {
        let replies = if self.has_bug("late_response") { self.replies.clone() } else { broadcast::Sender::new(1) };
        let (host, mut receiver) = (self.host.clone(), replies.subscribe());
        spawn_local(async move { host.call("office", "confirm", ticket).await.map(|reply| replies.send(reply)) });
        let confirmed = timeout(SECOND, receiver.recv()).await.ok().and_then(Result::ok);
        self.tickets.borrow_mut().push(confirmed.unwrap_or(ticket));
        self.is_buying.set(false);
    }

    /// Gives the only ticket to the first buyer.
    async fn claim(&self, buyer: u64) -> Option<u64> {
        eprintln!("claim {}", CLAIMS.fetch_add(1, SeqCst));
        if self.has_bug("global_counter") {
            return Some(COUNTER.fetch_add(1, SeqCst) + 1);
        } else if self.has_bug("global_vote") {
            let winner = WINNER.compare_exchange(0, buyer, SeqCst, SeqCst).err().unwrap_or(buyer);
            return (winner == buyer).then_some(1);
        }
        let is_first = std::mem::replace(&mut *self.sold.lock().await, 1) == 0;
        (is_first && self.save(1).await.is_ok()).then_some(1)
    }

    async fn issue(&self, ticket: u64) -> io::Result<u64> {
        match self.row() {
            "check_then_act" | "refused_connection" => {}
            "clock_over_sleep" | "clock_over_restart" => return Ok(self.timestamp().await),
            "iteration_order" => {
                let mut seats = Vec::from_iter(HashSet::from([0, 1, 2, 3]));
                if !self.has_bug("iteration_order") {
                    seats.sort();
                }
                return self.save(ticket).await.map(|()| ticket / 4 * 4 + seats[ticket as usize % 4]);
            }
            "real_file" => std::fs::write(env::var("WORLD_FILE").unwrap(), "")?,
            "real_socket" => drop(std::net::TcpListener::bind("127.0.0.1:0")),
            "real_process" => drop(std::process::Command::new("true").status()),
            "real_sleep" => std::thread::sleep(Duration::from_nanos(1)),
            "real_thread" => std::thread::spawn(|| ()).join().unwrap(),
            "blocking_task" => drop(tokio::task::spawn_blocking(|| ())),
            "deadlock" => drop(self.sold.lock().await),
            "fail_stop" => self.save(ticket).await.unwrap(),
            _ => self.save(ticket).await?,
        }
        Ok(ticket)
    }

    async fn save(&self, ticket: u64) -> io::Result<()> {
        let disk = self.disk.clone();
        let write = async move { disk.try_write(|sold| *sold = ticket).await };
        if self.has_bug("surviving_write") {
            return tokio::join!(biased; self.disk.write(|sold| *sold = 0), write).1;
        } else if self.has_bug("lost_write") {
            spawn_local(write);
            return Ok(());
        }
        write.await.or_else(|error| if self.has_bug("failing_write") { Ok(()) } else { Err(error) })
    }

    async fn timestamp(&self) -> u64 {
        sleep(if self.has_bug("clock_over_sleep") { SECOND * 2 / 5 } else { SECOND }).await;
        let time =
            if self.has_bug("clock_over_restart") { self.started.elapsed() } else { UNIX_EPOCH.elapsed().unwrap() };
        time.as_secs()
    }
}

fn main() -> io::Result<()> {
    let arguments = Vec::from_iter(env::args());
    let program = Program {
        nodes: vec!["office".into(), "ann".into()],
        events: vec![EventKind::numbered("buy"), EventKind::new("tick")],
        settings: json!({"fixed": [false, true], "row": arguments[2..]}),
        ..Program::default()
    };
    if arguments[1] == "faults" { program.with_disk_faults() } else { program }.run_tasks::<Shop>()
}
