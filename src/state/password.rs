//! The password hash type. The state machine never sees plaintext passwords.

use bytes::Bytes;

/// A bcrypt hash in its string form. The `Debug` output is redacted.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct PasswordHash(pub Bytes);

impl PasswordHash {
    /// Maximum length of a new password in bytes, as in etcd. bcrypt ignores the rest of a longer one.
    pub const PASSWORD_BYTES_MAX: usize = 72;

    /// Stands in a log entry for a hash that was not valid base64. The state machine rejects it for a user with a
    /// password.
    pub(crate) const MALFORMED: PasswordHash =
        PasswordHash(Bytes::from_static(b"gatehouse: malformed hash"));

    /// Converts the decoded hash that a client has sent. Bytes that a log entry cannot hold are no bcrypt hash, so they
    /// become the empty hash, which no password matches either.
    pub(crate) fn from_client(decoded: Vec<u8>) -> PasswordHash {
        match String::from_utf8(decoded) {
            Ok(text) if text != PasswordHash::MALFORMED.0 => PasswordHash(text.into()),
            _ => PasswordHash::default(),
        }
    }
}

impl std::fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if self.0.is_empty() {
            "PasswordHash(none)"
        } else {
            "PasswordHash(redacted)"
        })
    }
}
