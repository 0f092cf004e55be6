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
    let mut frames: Vec<(&str, Option<&str>)> = Vec::new();
    for line in trace.lines().map(str::trim_start) {
        match (line.strip_prefix("at "), frames.last_mut()) {
            (Some(at), Some(frame)) => frame.1 = at.rsplit_once(':').map(|(line, _)| line),
            _ => frames.push((line.split_once(": ").map_or(line, |(_, function)| function), None)),
        }
    }
    let is_foreign = |(function, at): &(&str, Option<&str>)| {
        let path = function.trim_start_matches(['<', '&']);
        FOREIGN.iter().any(|name| path.starts_with(name)) || at.is_some_and(|at| at.starts_with("/rustc/"))
    };
    let own = (frames.into_iter())
        .skip_while(|(function, _)| !function.contains("__rust_end_short_backtrace"))
        .take_while(|(function, _)| {
            !["raftframe::panics::", "raftframe::serve::"].iter().any(|end| function.starts_with(end))
        })
        .take_while(|(function, _)| !function.contains("__rust_begin_short_backtrace"))
        .filter(|frame| !is_foreign(frame));
    let own: Vec<_> = own.collect();
    let absolute = |at: &str| std::path::absolute(at).map_or(at.into(), |path| path.display().to_string());
    let mut lines: Vec<_> =
        own.iter().filter_map(|(name, at)| Some(format!("{} in {name}", absolute((*at)?)))).collect();
    match own.first() {
        Some((_, Some(at))) if at.ends_with(&place) => {}
        Some((name, _)) if !lines.is_empty() => lines.insert(0, format!("{place} in {name}")),
        _ => lines = [place].into_iter().chain(own.iter().map(|(name, _)| name.to_string())).collect(),
    }
    lines.join("\n")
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
