//! Passwords: plans and histories know ids, members get bytes.

use xxhash_rust::xxh3::xxh3_64;

/// How every password of a simulation begins, so that a search can prove that none is in a log, history or report.
pub const PASSWORD_MARKER: &str = "pw-7f3c-";

/// The password that `id` stands for. It is the same in every run, so that runs share their bcrypt hashes.
pub(crate) fn password(id: &str) -> String {
    format!("{PASSWORD_MARKER}{:016x}", xxh3_64(id.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_depends_on_its_id_alone() {
        assert_eq!(password("old"), password("old"));
        assert_ne!(password("old"), password("new"));
        assert!(password("old").starts_with(PASSWORD_MARKER));
    }
}
