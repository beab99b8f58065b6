//! Returns freed memory to the operating system.

/// Returns freed memory to the operating system. By default, glibc keeps all free memory below the highest live
/// allocation.
pub(crate) fn release_memory() {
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
