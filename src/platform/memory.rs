//! Returns freed memory to the operating system.

/// Returns freed memory to the operating system. Without this call, glibc keeps all free heap memory that lies below
/// the highest allocation still in use.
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
