//! The text format of a simple token: sixteen random letters, a dot, and the log index of the login. Only clients hold
//! the text. The log and the store hold a [`SimpleTokenId`], which contains a hash of the letters and is therefore not
//! secret.

use crate::platform::random_bytes;
use crate::state::SimpleTokenId;
use sha2::{Digest, Sha256};
use std::fmt;

/// Number of random letters in a simple token, which has the form `<letters>.<log index>`. etcd uses the same number.
/// Sixteen letters from an alphabet of 52 give 91 bits of entropy.
const PREFIX_LETTERS: usize = 16;

/// The 52 letters from which the random part of a simple token is generated.
const ALPHABET: &[u8; 52] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

/// Exclusive upper limit for the random bytes from which token letters are chosen. It is the largest multiple of 52,
/// the number of letters, that fits in a byte. Bytes that reach the limit are discarded, because they would make some
/// letters more likely than others.
const UNBIASED_LIMIT: u8 = 208;

/// The secret random part of a simple token. The `Debug` output is redacted.
#[derive(Clone)]
pub(crate) struct SimpleTokenSecret(String);

impl SimpleTokenSecret {
    /// Generates the random letters of a new simple token, using the operating system's random number generator.
    pub(crate) fn generate() -> SimpleTokenSecret {
        let mut letters = String::with_capacity(PREFIX_LETTERS);
        while letters.len() < PREFIX_LETTERS {
            for byte in random_bytes::<32>() {
                if byte < UNBIASED_LIMIT && letters.len() < PREFIX_LETTERS {
                    letters.push(char::from(ALPHABET[usize::from(byte) % ALPHABET.len()]));
                }
            }
        }
        SimpleTokenSecret(letters)
    }

    /// Returns the SHA-256 hash of the token prefix, which is the secret random part of a simple token. The raft log
    /// and the store contain only the hash, never the prefix itself.
    pub(crate) fn hash(&self) -> [u8; 32] {
        hash(&self.0)
    }

    /// Returns the simple token that the client receives: this prefix, a dot, and `index`. `index` is the raft log
    /// index at which the login was applied.
    pub(crate) fn token(&self, index: u64) -> String {
        format!("{}.{index}", self.0)
    }
}

impl fmt::Debug for SimpleTokenSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Prefix(redacted)")
    }
}

/// Parses the text of a simple token, and returns the key under which the server stores that token. The text must
/// contain exactly one dot, and the dot must be followed by a decimal log index. Otherwise, the function returns
/// `None`. The format is that of etcd's `server/auth/simple_token.go`.
pub(crate) fn parse(text: &str) -> Option<SimpleTokenId> {
    let (prefix, index) = text.split_once('.')?;
    // `str::parse` alone would accept a sign. This check also rejects a second dot.
    let decimal = index.bytes().all(|byte| byte.is_ascii_digit());
    let index = if decimal {
        index.parse().ok()?
    } else {
        return None;
    };
    Some(SimpleTokenId {
        index,
        prefix_hash: hash(prefix),
    })
}

fn hash(prefix: &str) -> [u8; 32] {
    Sha256::digest(prefix.as_bytes()).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parsing_a_simple_token_returns_its_hash_and_log_index() {
        let prefix = SimpleTokenSecret::generate();
        let text = prefix.token(7);
        assert_eq!(text.len(), PREFIX_LETTERS + 2);
        assert!(
            text[..PREFIX_LETTERS]
                .bytes()
                .all(|byte| byte.is_ascii_alphabetic())
        );
        assert_eq!(
            parse(&text),
            Some(SimpleTokenId {
                index: 7,
                prefix_hash: prefix.hash()
            })
        );
        assert_ne!(prefix.hash(), SimpleTokenSecret::generate().hash());
    }

    #[test]
    fn malformed_simple_token_is_rejected() {
        for text in [
            "",
            "abc",
            "abc.",
            "abc.x",
            "abc.+1",
            "abc.-1",
            "a.b.1",
            "abc.1.",
            "abc. 1",
            "abc.18446744073709551616",
        ] {
            assert_eq!(parse(text), None, "{text:?}");
        }
        for (text, index) in [
            ("abc.1", 1),
            (".0", 0),
            ("abc.007", 7),
            ("abc.18446744073709551615", u64::MAX),
        ] {
            assert_eq!(parse(text).map(|key| key.index), Some(index), "{text:?}");
        }
    }

    #[test]
    fn secret_part_of_token_is_redacted_in_debug_output() {
        assert_eq!(
            format!("{:?}", SimpleTokenSecret::generate()),
            "Prefix(redacted)"
        );
    }
}
