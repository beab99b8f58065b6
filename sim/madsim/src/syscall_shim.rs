//! Intercepts the one source of operating system randomness that madsim misses. Some crates make the `getrandom` system
//! call directly through libc's `syscall`. One is getrandom 0.2, which raft uses for its election timeouts. This module
//! overrides `syscall` and forwards that call to the `getrandom` function, which madsim does replace. All other calls
//! go to libc.
//!
//! The override relies on the calling conventions of Linux on x86-64 and arm64, under which a variadic function receives
//! integer arguments in the same places as a function with fixed parameters.

#![expect(
    unsafe_code,
    reason = "overriding a libc symbol is not possible in safe Rust"
)]

use std::ffi::{c_int, c_long, c_void};
use std::sync::atomic::{AtomicPtr, Ordering};

unsafe extern "C" {
    fn getrandom(buffer: *mut c_void, length: usize, flags: u32) -> isize;
}

type Syscall =
    unsafe extern "C" fn(c_long, c_long, c_long, c_long, c_long, c_long, c_long) -> c_long;

/// Cached address of libc's own `syscall`. Null until first use.
static LIBC_SYSCALL: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());

/// Replaces libc's `syscall` function. It redirects the `getrandom` system call to madsim's deterministic generator,
/// and passes all other system calls on to libc.
///
/// # Safety
/// As with libc's function, the arguments must be valid for the system call `number`.
#[unsafe(no_mangle)]
#[inline(never)]
unsafe extern "C" fn syscall(
    number: c_long,
    a: c_long,
    b: c_long,
    c: c_long,
    d: c_long,
    e: c_long,
    f: c_long,
) -> c_long {
    if number == libc::SYS_getrandom {
        let (Ok(length), Ok(flags)) = (usize::try_from(b), u32::try_from(c)) else {
            return fail(libc::EINVAL);
        };
        // SAFETY: the caller provides a buffer of `length` bytes, as the system call requires.
        return unsafe { getrandom(a as *mut c_void, length, flags) } as c_long;
    }
    let mut real = LIBC_SYSCALL.load(Ordering::Relaxed);
    if real.is_null() {
        // SAFETY: the name is a NUL-terminated string, and the next definition after this one is libc's.
        real = unsafe { libc::dlsym(libc::RTLD_NEXT, c"syscall".as_ptr()) };
        if real.is_null() {
            return fail(libc::ENOSYS);
        }
        LIBC_SYSCALL.store(real, Ordering::Relaxed);
    }
    // SAFETY: `real` is libc's `syscall`, which takes its arguments in the same places (see the module's header).
    unsafe { std::mem::transmute::<*mut c_void, Syscall>(real)(number, a, b, c, d, e, f) }
}

fn fail(error: c_int) -> c_long {
    // SAFETY: the `errno` location is valid for the calling thread.
    unsafe { *libc::__errno_location() = error };
    -1
}

/// Makes sure that the linker keeps this module's replacement for libc's `syscall` function. Call this before the first
/// simulation.
pub fn install() {
    std::hint::black_box(syscall as *const ());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn raw_getrandom_syscall_returns_bytes_determined_by_the_seed() {
        let draw = |seed| {
            let run = move || {
                let runtime =
                    madsim::runtime::Runtime::with_seed_and_config(seed, madsim::Config::default());
                runtime.block_on(async {
                    let mut bytes = [0_u8; 8];
                    // SAFETY: the length passed is the buffer's length.
                    let got = unsafe {
                        libc::syscall(
                            libc::SYS_getrandom,
                            bytes.as_mut_ptr(),
                            bytes.len() as c_long,
                            0 as c_long,
                        )
                    };
                    (got, bytes)
                })
            };
            std::thread::spawn(run).join().unwrap()
        };
        install();
        assert_eq!(draw(1), draw(1));
        assert_ne!(draw(1), draw(2));
        assert_eq!(draw(1).0, 8);
    }
}
