//! Memory that the process has freed.

/// Hands freed memory back to the operating system. By itself, glibc keeps all that lies below an allocation still in use.
pub(crate) fn release_memory() {
    #[cfg(all(not(simulated), target_os = "linux", target_env = "gnu"))]
    #[expect(unsafe_code, reason = "the standard library has no such call")]
    // SAFETY: the function has no preconditions, and takes the allocator's locks itself.
    unsafe {
        libc::malloc_trim(0);
    }
}
