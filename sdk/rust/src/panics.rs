//! Turns the panic of a node into a failure with its stack.

use std::backtrace::Backtrace;
use std::cell::{Cell, RefCell};
use std::panic::{self, AssertUnwindSafe, PanicHookInfo};
use std::sync::Once;

/// The frames that no user has written. A trait of these crates may still have the user's implementation.
const FOREIGN: [&str; 6] = ["std::", "core::", "alloc::", "__rustc::", "tokio::", "raftframe::"];

/// The text and the stack of a panic.
pub struct Failure {
    pub error: String,
    pub stack: String,
}

/// The beginning of an error that the checker reports as a usage error.
pub const REFUSAL: &str = "raftframe cannot model ";

impl Failure {
    pub fn is_refusal(&self) -> bool {
        self.error.starts_with(REFUSAL)
    }
}

thread_local! {
    static IS_IN_STEP: Cell<bool> = const { Cell::new(false) };
    /// The panics of this step. Only the hook of a panic sees its stack.
    static PANICS: RefCell<Vec<Failure>> = const { RefCell::new(Vec::new()) };
}

/// Returns what `step` returns, or the panic that has ended it. `resume_unwind` passes on a `Failure` of another thread.
pub fn catch<T>(step: impl FnOnce() -> T) -> Result<T, Failure> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let usual = panic::take_hook();
        panic::set_hook(Box::new(move |panic| if IS_IN_STEP.get() { record(panic) } else { usual(panic) }));
    });
    IS_IN_STEP.set(true);
    let result = panic::catch_unwind(AssertUnwindSafe(step));
    IS_IN_STEP.set(false);
    let mut panics = PANICS.take();
    result.map_err(|payload| match payload.downcast() {
        Ok(failure) => *failure,
        Err(_) if panics.first().is_some_and(Failure::is_refusal) => panics.remove(0),
        Err(_) => panics.pop().unwrap_or(Failure { error: "panic: no text".into(), stack: String::new() }),
    })
}

/// Ends the step with its first panic, if something has caught one.
#[cfg(feature = "tokio")]
pub fn resume_caught() {
    if let Some(failure) = PANICS.take().into_iter().next() {
        panic::resume_unwind(Box::new(failure));
    }
}

/// Lets the step fail, without unwinding.
#[cfg(feature = "tokio")]
pub fn fail_later(failure: Failure) {
    PANICS.with_borrow_mut(|all| all.push(failure));
}

/// Returns the user's calls of the function `entrance`. Without debug information, they have only names.
#[cfg(feature = "tokio")]
pub fn current_stack(entrance: &str) -> String {
    callers(&Backtrace::force_capture().to_string(), entrance)
}

/// Is [`current_stack`] for the text of a backtrace.
#[cfg(feature = "tokio")]
pub fn callers(trace: &str, entrance: &str) -> String {
    let own = own_frames(frames(trace).into_iter().skip_while(|(name, _)| !name.contains(entrance)).skip(1));
    let lines = lines_of(&own);
    if lines.is_empty() {
        return own.iter().map(|(name, _)| *name).collect::<Vec<_>>().join("\n");
    }
    lines.join("\n")
}

fn record(panic: &PanicHookInfo) {
    let payload = panic.payload();
    let text = payload.downcast_ref::<String>().map(String::as_str).or(payload.downcast_ref::<&str>().copied());
    let place = panic.location().map(|place| format!("{}:{}", place.file(), place.line()));
    let stack = stack(place.unwrap_or_default(), &Backtrace::force_capture().to_string());
    PANICS.with_borrow_mut(|all| all.push(Failure { error: format!("panic: {}", text.unwrap_or("no text")), stack }));
}

/// Returns a line `FILE:LINE in FUNCTION` for the `place` of a panic, and for each call that has debug information.
/// If none has, it returns the place and the names of all functions.
fn stack(place: String, trace: &str) -> String {
    let own =
        own_frames(frames(trace).into_iter().skip_while(|(name, _)| !name.contains("__rust_end_short_backtrace")));
    let mut lines = lines_of(&own);
    match own.first() {
        Some((_, Some(at))) if at.ends_with(&place) => {}
        Some((name, _)) if !lines.is_empty() => lines.insert(0, format!("{place} in {name}")),
        _ => lines = [place].into_iter().chain(own.iter().map(|(name, _)| name.to_string())).collect(),
    }
    lines.join("\n")
}

/// A function, and its `FILE:LINE`.
type Frame<'a> = (&'a str, Option<&'a str>);

fn frames(trace: &str) -> Vec<Frame<'_>> {
    let mut frames: Vec<Frame> = Vec::new();
    for line in trace.lines().map(str::trim_start) {
        match (line.strip_prefix("at "), frames.last_mut()) {
            (Some(at), Some(frame)) => frame.1 = at.rsplit_once(':').map(|(line, _)| line),
            _ => frames.push((line.split_once(": ").map_or(line, |(_, function)| function), None)),
        }
    }
    frames
}

fn own_frames<'a>(frames: impl Iterator<Item = Frame<'a>>) -> Vec<Frame<'a>> {
    let is_foreign = |(function, at): &Frame| {
        let path = function.trim_start_matches(['<', '&']);
        FOREIGN.iter().any(|name| path.starts_with(name)) || at.is_some_and(|at| at.starts_with("/rustc/"))
    };
    frames
        .take_while(|(function, _)| {
            !["raftframe::panics::", "raftframe::serve::"].iter().any(|end| function.starts_with(end))
        })
        .take_while(|(function, _)| !function.contains("__rust_begin_short_backtrace"))
        .filter(|frame| !is_foreign(frame))
        .collect()
}

fn lines_of(frames: &[Frame]) -> Vec<String> {
    let absolute = |at: &str| std::path::absolute(at).map_or(at.into(), |path| path.display().to_string());
    frames.iter().filter_map(|(name, at)| Some(format!("{} in {name}", absolute((*at)?)))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRACE: &str = "   0: raftframe::panics::record
   1: std::sys::backtrace::__rust_end_short_backtrace
             at /rustc/1/library/std/src/sys/backtrace.rs:182:18
   2: bank::withdraw
             at /bank/src/bank.rs:7:5
   3: <core::pin::Pin<P> as core::future::future::Future>::poll
   4: <bank::Bank as raftframe::Node>::handle
             at /bank/src/main.rs:20:9
   5: raftframe::serve::answer
   6: bank::main";
    const HANDLE: &str = "/bank/src/main.rs:20 in <bank::Bank as raftframe::Node>::handle";

    #[test]
    fn a_stack_has_a_line_for_each_frame_of_the_user() {
        assert_eq!(stack("src/bank.rs:7".into(), TRACE), format!("/bank/src/bank.rs:7 in bank::withdraw\n{HANDLE}"));
    }

    #[test]
    fn a_panic_in_a_crate_without_debug_information_has_its_place() {
        let trace = TRACE.replace("             at /bank/src/bank.rs:7:5\n", "");

        assert_eq!(stack("/crate/lib.rs:3".into(), &trace), format!("/crate/lib.rs:3 in bank::withdraw\n{HANDLE}"));
    }
}
