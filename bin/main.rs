//! The server binary. Exit codes: 0 after a requested shutdown, 1 on failure, 2 on a usage error.

#[cfg(not(simulated))]
mod program;

/// The memory of a write is allocated on one thread and freed on another, which is slow with glibc's allocator.
/// mimalloc saves a few percent of CPU time, but needs more memory.
#[cfg(not(simulated))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[cfg(not(simulated))]
fn main() -> std::process::ExitCode {
    gatehouse::internal::platform::use_built_in_resolvers();
    gatehouse::internal::platform::set_allocator_release(|| mimalloc::collect(true));
    program::run()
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
