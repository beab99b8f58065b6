//! Frees large amounts of memory.

use std::sync::OnceLock;

static ALLOCATOR_RELEASE: OnceLock<fn()> = OnceLock::new();

/// Sets the function that makes the program's own allocator give its free memory back. Only the first call has an effect.
pub fn set_allocator_release(release: fn()) {
    ALLOCATOR_RELEASE.get_or_init(|| release);
}

/// Gives freed heap memory back to the operating system. The server's binary has an allocator of its own, and a program that
/// embeds the server usually allocates with glibc. Without this call, glibc keeps all free heap memory at addresses below the
/// highest allocation that is still in use.
pub(crate) fn release_memory() {
    if let Some(release) = ALLOCATOR_RELEASE.get() {
        release();
    }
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
