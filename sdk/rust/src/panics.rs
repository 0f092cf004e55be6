//! Turns the panic of a node into an answer with its stack.

use std::backtrace::Backtrace;
use std::cell::{Cell, RefCell};
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

use serde_json::{json, Value};

thread_local! {
    static IS_IN_STEP: Cell<bool> = const { Cell::new(false) };
    /// Only the hook of a panic sees its stack.
    static STACK: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Returns what `answer` returns, or an answer that reports its panic.
pub fn as_errors(answer: impl FnOnce() -> Value) -> Value {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let usual = panic::take_hook();
        panic::set_hook(Box::new(move |panic| match panic.location() {
            Some(place) if IS_IN_STEP.get() => STACK.set(format!("{place}\n{}", calls())),
            _ => usual(panic),
        }));
    });
    IS_IN_STEP.set(true);
    let result = panic::catch_unwind(AssertUnwindSafe(answer));
    IS_IN_STEP.set(false);
    result.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
        json!({"error": format!("panic: {}", text.unwrap_or("no text")), "stack": STACK.take()})
    })
}

/// Returns the calls from the panic up to this crate, with their places if the build has them.
fn calls() -> String {
    let trace = Backtrace::force_capture().to_string();
    let lines = trace.lines().map(|line| line.trim_start().trim_start_matches(|letter: char| letter.is_ascii_digit()));
    let own = lines
        .map(|line| line.trim_start_matches(": "))
        .skip_while(|line| !line.contains("__rust_end_short_backtrace"))
        .take_while(|line| !line.starts_with("raftframe::serve::answer") && !line.contains("catch_unwind"));
    let is_of_rust =
        |line: &str| ["std::", "core::", "__rustc::", "at /rustc/"].iter().any(|own| line.starts_with(own));
    own.filter(|line| !is_of_rust(line)).collect::<Vec<_>>().join("\n")
}
