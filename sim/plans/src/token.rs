//! An auth token held by a client.

use tonic::metadata::AsciiMetadataValue;

/// An auth token. Histories identify a token by the number of the call that produced it.
#[derive(Clone)]
pub struct ClientToken {
    /// Number that identifies, in the history, the login call that produced the token.
    pub login: u64,
    /// The token's text, which is sent with each call.
    pub text: AsciiMetadataValue,
}

impl std::fmt::Debug for ClientToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Token(of call {})", self.login)
    }
}
