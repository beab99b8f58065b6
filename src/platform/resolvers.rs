//! Keeps host name lookups safe in a statically linked program.

/// Makes a statically linked glibc ignore `/etc/nsswitch.conf` for host names. The other modules that this file may name,
/// such as `myhostname`, are shared libraries, which crash such a program. Call this before the first lookup.
pub fn use_built_in_resolvers() {
    #[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
    #[expect(unsafe_code, reason = "glibc has only a C function for this")]
    {
        use std::ffi::{c_char, c_int};
        unsafe extern "C" {
            fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
        }
        // SAFETY: both strings end with a null byte.
        unsafe { __nss_configure_lookup(c"hosts".as_ptr(), c"files dns".as_ptr()) };
    }
}
