//! The password ids that stand for an unusual password, or for an unusual way of sending one.
//!
//! They are ids and not fields of [`Op`](super::Op), because the fields of its variants are part of the stable API.

/// The meaning of a password id in a v3 call. An id that starts with none of the prefixes below is
/// [`Plain`](PasswordForm::Plain).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PasswordForm<'a> {
    /// An ordinary password that is derived from the id.
    Plain(&'a str),
    /// `@empty`: the empty string. It is a valid password of a new user. After a password change to it, the user cannot
    /// log in.
    Empty,
    /// `@longest:ID`: the password of `ID`, padded to [`PasswordForm::BYTES_MAX`] bytes.
    Longest(&'a str),
    /// `@too-long:ID`: the password of `@longest:ID`, followed by one more byte.
    TooLong(&'a str),
    /// `@no-password:ID`: UserAdd with the option `no_password`. The password of `ID` is sent too, and must be ignored.
    NoPassword(&'a str),
    /// `@hash:ID`: UserChangePassword with the bcrypt hash of the password of `ID` instead of a password.
    Hash(&'a str),
    /// `@malformed-hash`: UserChangePassword with a hash that is not valid base64.
    MalformedHash,
    /// `@binary-hash`: UserChangePassword with a hash whose decoded bytes are not UTF-8. No password matches it.
    BinaryHash,
}

impl PasswordForm<'_> {
    /// Maximum length of a password, in bytes.
    pub const BYTES_MAX: usize = 72;

    /// Returns the meaning of the password id `id`.
    pub fn of(id: &str) -> PasswordForm<'_> {
        match (id, id.split_once(':')) {
            ("@empty", _) => PasswordForm::Empty,
            ("@malformed-hash", _) => PasswordForm::MalformedHash,
            ("@binary-hash", _) => PasswordForm::BinaryHash,
            (_, Some(("@longest", id))) => PasswordForm::Longest(id),
            (_, Some(("@too-long", id))) => PasswordForm::TooLong(id),
            (_, Some(("@no-password", id))) => PasswordForm::NoPassword(id),
            (_, Some(("@hash", id))) => PasswordForm::Hash(id),
            _ => PasswordForm::Plain(id),
        }
    }

    /// Whether this form is a text that a login can present, as opposed to an option of UserAdd or UserChangePassword.
    pub fn is_text(self) -> bool {
        !matches!(
            self,
            PasswordForm::NoPassword(_)
                | PasswordForm::Hash(_)
                | PasswordForm::MalformedHash
                | PasswordForm::BinaryHash
        )
    }
}
