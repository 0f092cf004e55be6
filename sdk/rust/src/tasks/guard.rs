//! Notices a service that leaves the simulation. Sockets, processes and changes of files are refused. Threads and
//! blocking sleeps are warnings.
//!
//! On Linux with glibc, this module takes the place of the functions of the C library that `std` calls for these.

use std::cell::RefCell;

use serde_json::Value;

use crate::panics::{self, Failure, REFUSAL};

thread_local! {
    static WARNINGS: RefCell<Vec<Value>> = const { RefCell::new(Vec::new()) };
}

pub fn take_warnings() -> Vec<Value> {
    WARNINGS.take()
}

/// Ends the step with a usage error, at the line that has led to the function `entrance`.
pub fn refuse(entrance: &str, reason: &str) {
    panics::fail_later(Failure { error: format!("{REFUSAL}{reason}"), stack: panics::current_stack(entrance) });
}

#[cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64"))]
mod glibc {
    use std::ffi::CStr;
    use std::ptr::null_mut;
    use std::sync::atomic::{AtomicPtr, AtomicU32, Ordering::Relaxed};

    use libc::{c_char, c_int, c_void, mode_t, timespec};
    use serde_json::json;

    use super::{panics, refuse, WARNINGS};
    use crate::tasks::system::glibc::{hidden, is_simulated};

    const FILE: &str = "a change of a real file; use the Disk";
    const PROCESS: &str = "a real process; replace it in the test";
    const SLEEP: &str = "a node sleeps in real time, while its clock is frozen; use tokio::time::sleep";
    const THREAD: &str = "a node starts a real thread, whose order no run controls; use a task";
    /// A stack takes milliseconds, so only the first calls in a process are reported.
    const MOST_WARNINGS: u32 = 16;

    /// Defines a function that runs `$check` in the thread of a node, and then calls the one of the C library.
    macro_rules! intercept {
        ($name:ident($($argument:ident: $type:ty),*) $check:block) => {
            #[no_mangle]
            unsafe extern "C" fn $name($($argument: $type),*) -> c_int {
                static REAL: AtomicPtr<c_void> = AtomicPtr::new(null_mut());
                if is_simulated() $check
                let name = CStr::from_bytes_with_nul_unchecked(concat!(stringify!($name), "\0").as_bytes());
                let real: unsafe extern "C" fn($($type),*) -> c_int = std::mem::transmute(hidden(name, &REAL));
                real($($argument),*)
            }
        };
    }

    macro_rules! warn_of {
        ($name:ident $arguments:tt => $text:expr) => {
            intercept!($name $arguments {
                static CALLS: AtomicU32 = AtomicU32::new(0);
                if CALLS.fetch_add(1, Relaxed) < MOST_WARNINGS {
                    let warning = json!({"error": $text, "stack": panics::current_stack(stringify!($name))});
                    let _ = WARNINGS.try_with(|all| all.borrow_mut().push(warning)); // the thread may be ending
                }
            });
        };
    }

    /// Defines a function that fails with `$failure` and ends the step, if the thread of a node calls it.
    macro_rules! forbid {
        ($name:ident $arguments:tt $(if $condition:expr)? => $reason:expr, $failure:expr) => {
            intercept!($name $arguments {
                if true $(&& $condition)? {
                    refuse(stringify!($name), $reason);
                    *libc::__errno_location() = libc::EACCES;
                    return $failure;
                }
            });
        };
    }

    warn_of!(nanosleep(time: *const timespec, left: *mut timespec) => SLEEP);
    warn_of!(clock_nanosleep(clock: c_int, flags: c_int, time: *const timespec, left: *mut timespec) => SLEEP);
    warn_of!(pthread_create(thread: *mut c_void, options: *mut c_void, start: *mut c_void, data: *mut c_void) => THREAD);

    type Address = *mut c_void;

    forbid!(socket(domain: c_int, kind: c_int, protocol: c_int) => "a real socket; use Host::call or Host::send", -1);
    forbid!(open64(path: *const c_char, flags: c_int, mode: mode_t)
        if flags & libc::O_ACCMODE != libc::O_RDONLY && CStr::from_ptr(path).to_bytes() != b"/dev/null" => FILE, -1);
    forbid!(rename(old: *const c_char, new: *const c_char) => FILE, -1);
    forbid!(unlink(path: *const c_char) => FILE, -1);
    forbid!(unlinkat(folder: c_int, path: *const c_char, flags: c_int) => FILE, -1);
    forbid!(mkdir(path: *const c_char, mode: mode_t) => FILE, -1);
    forbid!(rmdir(path: *const c_char) => FILE, -1);
    forbid!(fsync(file: c_int) => FILE, -1);
    forbid!(fdatasync(file: c_int) => FILE, -1);
    forbid!(fork() => PROCESS, -1);
    forbid!(posix_spawnp(id: Address, file: Address, actions: Address, options: Address, words: Address, variables: Address)
        => PROCESS, libc::EACCES);
}
