//! Frees large amounts of memory.

/// Gives freed heap memory back to the operating system. The server's binary allocates with mimalloc, and a program that
/// embeds the server usually with glibc. Without this call, glibc keeps all free heap memory at addresses below the
/// highest allocation that is still in use.
pub(crate) fn release_memory() {
    #[cfg(not(simulated))]
    mimalloc::collect(true);
    #[cfg(all(not(simulated), target_os = "linux", target_env = "gnu"))]
    #[expect(
        unsafe_code,
        reason = "the standard library has no wrapper for malloc_trim"
    )]
    // SAFETY: the function has no preconditions, and takes the allocator's locks itself.
    unsafe {
        libc::malloc_trim(0);
    }
}

/// Frees `value` on another thread, because that takes too long for the caller. Needs a tokio runtime.
pub(crate) fn drop_in_background(value: impl Send + 'static) {
    #[cfg(not(simulated))]
    drop(tokio::task::spawn_blocking(move || drop(value)));
    #[cfg(simulated)]
    drop(value);
}
