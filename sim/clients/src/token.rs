//! An auth token held by a client.

use crate::plan::TokenForgery;
use tonic::metadata::AsciiMetadataValue;

pub use crate::deprecated::token::*;

/// An auth token. Histories identify a token by the number of the call that produced it.
#[derive(Clone)]
pub struct ClientToken {
    /// Number that identifies, in the history, the login call that produced the token.
    pub login: u64,
    /// The token's text, which is sent with each call.
    pub text: AsciiMetadataValue,
}

impl ClientToken {
    /// Returns a forgery of this simple token, attributed to the rejected login with the call number `login`. Returns
    /// `None` if this is not a simple token.
    pub(crate) fn forge(&self, forgery: TokenForgery, login: u64) -> Option<ClientToken> {
        let (letters, index) = self.text.to_str().ok()?.split_once('.')?;
        let index: u64 = index.parse().ok()?;
        let text = match forgery {
            TokenForgery::OtherLetters => format!("{}.{index}", "A".repeat(letters.len())),
            TokenForgery::PreviousIndex => format!("{letters}.{}", index.checked_sub(1)?),
            TokenForgery::NextIndex => format!("{letters}.{}", index.checked_add(1)?),
            TokenForgery::FutureIndex => format!("{letters}.{}", u64::MAX),
            // A parser that wraps around would read the original index.
            TokenForgery::OverflowingIndex => {
                format!("{letters}.{}", (1_u128 << 64) + u128::from(index))
            }
            TokenForgery::SignedIndex => format!("{letters}.+{index}"),
            TokenForgery::NoIndex => letters.to_owned(),
        };
        let text = text.parse().ok()?;
        Some(ClientToken { login, text })
    }
}

impl std::fmt::Debug for ClientToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Token(of call {})", self.login)
    }
}
