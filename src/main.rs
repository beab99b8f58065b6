//! The server binary. Exit codes: 0 after a requested shutdown, 1 on failure, 2 on a usage error.

#[cfg(any(not(simulated), test))]
#[cfg_attr(
    simulated,
    allow(
        dead_code,
        reason = "only the unit tests use the module in a simulation build"
    )
)]
mod args;

#[cfg(not(simulated))]
mod program;

/// The memory of a write is allocated on one thread and freed on another, which is slow with glibc's allocator.
#[cfg(not(simulated))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[cfg(not(simulated))]
fn main() -> std::process::ExitCode {
    #[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
    use_built_in_resolvers();
    program::run()
}

/// Makes glibc ignore `/etc/nsswitch.conf` for host names. The other modules that this file may name, such as `myhostname`,
/// are shared libraries, which crash a statically linked program.
#[cfg(all(not(simulated), target_env = "gnu", target_feature = "crt-static"))]
#[expect(unsafe_code, reason = "glibc has only a C function for this")]
fn use_built_in_resolvers() {
    use std::ffi::{c_char, c_int};
    unsafe extern "C" {
        fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
    }
    // SAFETY: both strings end with a null byte, and no other thread runs yet.
    unsafe { __nss_configure_lookup(c"hosts".as_ptr(), c"files dns".as_ptr()) };
}

/// Prints how to run the real server, then exits. A simulation build has no real clock, disk or network, so it cannot
/// serve.
#[cfg(simulated)]
fn main() -> std::process::ExitCode {
    eprintln!(
        "this is a simulation build and cannot serve; run the real server with `cargo serve -- --name NAME …`, or \
         install it with `cargo install --path .`"
    );
    std::process::ExitCode::from(2)
}
