//! Derives passwords from password ids such as `alice-1`. Plans and histories contain only the ids. Clients send the
//! derived passwords to the members.

use xxhash_rust::xxh3::xxh3_64;

/// Prefix of every simulated password. Tests search for it to verify that no password leaks into a log, history or
/// report.
pub const PASSWORD_MARKER: &str = "pw-7f3c-";

/// Returns the actual password for a password id in a plan, such as `alice-1`. An id gives the same password in every
/// run, so that runs can share cached bcrypt hashes.
pub(crate) fn password(id: &str) -> String {
    format!("{PASSWORD_MARKER}{:016x}", xxh3_64(id.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn simulated_password_depends_only_on_its_id() {
        assert_eq!(password("old"), password("old"));
        assert_ne!(password("old"), password("new"));
        assert!(password("old").starts_with(PASSWORD_MARKER));
    }
}
