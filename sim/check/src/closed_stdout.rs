//! Detects whether the program was started with stdout closed (`>&-`). Rust's runtime reopens a closed standard stream
//! as `/dev/null` before `main`, after which every write appears to succeed. The check therefore runs even earlier,
//! from the loader's list of initialisers.

#![expect(
    unsafe_code,
    reason = "an initialiser and `fcntl` are not available in safe Rust"
)]

use std::sync::atomic::{AtomicBool, Ordering};

static WAS_CLOSED: AtomicBool = AtomicBool::new(false);

// SAFETY: the loader calls each entry of this section as a function of this type. The arguments that it passes are
// ignored.
#[used]
#[cfg_attr(
    target_vendor = "apple",
    unsafe(link_section = "__DATA,__mod_init_func")
)]
#[cfg_attr(not(target_vendor = "apple"), unsafe(link_section = ".init_array"))]
static CHECK_AT_STARTUP: extern "C" fn() = check_stdout;

extern "C" fn check_stdout() {
    // SAFETY: `F_GETFD` takes no pointer and has no side effects.
    let flags = unsafe { libc::fcntl(libc::STDOUT_FILENO, libc::F_GETFD) };
    WAS_CLOSED.store(flags == -1, Ordering::Relaxed);
}

/// Whether stdout was closed when the program started.
pub fn was_closed() -> bool {
    WAS_CLOSED.load(Ordering::Relaxed)
}
