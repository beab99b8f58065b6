//! Forges simple tokens, for steps that set `forge_token`.

use crate::plan::TokenForgery;
use crate::token::ClientToken;

impl ClientToken {
    /// Returns a forgery of this simple token, attributed to the rejected login with the call number `login`. Returns
    /// `None` if this is not a simple token.
    pub(super) fn forge(&self, forgery: TokenForgery, login: u64) -> Option<ClientToken> {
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
