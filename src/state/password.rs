//! The password hash type. The state machine never sees plaintext passwords.

use bytes::Bytes;

/// A bcrypt hash in its string form. The `Debug` output is redacted.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct PasswordHash(pub Bytes);

impl std::fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if self.0.is_empty() {
            "PasswordHash(none)"
        } else {
            "PasswordHash(redacted)"
        })
    }
}
