//! An appendable string for the key-value model.
//!
//! The linearizability search holds thousands of states whose strings differ only in the last appended pieces. Strings
//! therefore share their common prefix in memory. They are compared by hash, and a string's hash is computed from the
//! hashes of its pieces.

use crate::text::Text;
use std::borrow::Cow;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// Maximum number of characters that are shown when a string is displayed. A longer string is shortened to its last
/// characters, because they hold the most recent appends.
const DISPLAY_CHARS_MAX: usize = 60;

/// The string value of a key in the `KeyValue` model. It is immutable, and cheap to clone, to compare and to append to.
/// Appending creates a new string that shares its memory with the original.
#[derive(Clone, Debug, Default)]
pub struct AppendableString {
    last: Option<Arc<AppendedStringFragment>>,
    /// Length of the string in bytes.
    bytes: usize,
    fingerprint: RollingHash,
}

/// A node in the linked list that stores an `AppendableString`. Each node holds the text of one append, and
/// points to the node of the previous append.
#[derive(Debug)]
struct AppendedStringFragment {
    text: Text,
    before: Option<Arc<AppendedStringFragment>>,
}

impl AppendableString {
    /// Returns this string with `more` appended.
    #[must_use]
    pub fn followed_by(&self, more: &AppendableString) -> AppendableString {
        let append = |before: Option<Arc<AppendedStringFragment>>, text: &Text| {
            let text = text.clone();
            Some(Arc::new(AppendedStringFragment { text, before }))
        };
        let last = match &more.last {
            None => self.last.clone(),
            Some(piece) if piece.before.is_none() => append(self.last.clone(), &piece.text),
            Some(_) => {
                let pieces: Vec<&Text> = more.pieces().collect();
                let pieces = pieces.into_iter().rev();
                pieces.fold(self.last.clone(), append)
            }
        };
        AppendableString {
            last,
            bytes: self.bytes + more.bytes,
            fingerprint: self.fingerprint.followed_by(more.fingerprint),
        }
    }

    /// Returns whether this string is a prefix of `other`.
    pub fn begins(&self, other: &AppendableString) -> bool {
        let other = other.text();
        let Some(mut rest) = other.get(..self.bytes) else {
            return false;
        };
        self.pieces().all(|piece| {
            let before = rest.strip_suffix(piece.as_str());
            rest = before.unwrap_or(rest);
            before.is_some()
        })
    }

    pub(super) fn text(&self) -> Cow<'_, str> {
        match self.last.as_deref() {
            Some(piece) if piece.before.is_none() => piece.text.as_str().into(),
            _ => {
                let pieces = Vec::from_iter(self.pieces().map(Text::as_str));
                pieces.into_iter().rev().collect()
            }
        }
    }

    /// Iterates over the appended pieces of the string, from last to first.
    fn pieces(&self) -> impl Iterator<Item = &Text> {
        let pieces = std::iter::successors(self.last.as_deref(), |piece| piece.before.as_deref());
        pieces.map(|piece| &piece.text)
    }
}

impl Drop for AppendedStringFragment {
    /// Drops the linked list of pieces in a loop, because recursion over a long list would overflow the stack.
    fn drop(&mut self) {
        let mut next = self.before.take();
        while let Some(mut piece) = next.and_then(Arc::into_inner) {
            next = piece.before.take();
        }
    }
}

impl From<&str> for AppendableString {
    fn from(text: &str) -> AppendableString {
        if text.is_empty() {
            return AppendableString::default();
        }
        AppendableString {
            last: Some(Arc::new(AppendedStringFragment {
                text: Text::from(text),
                before: None,
            })),
            bytes: text.len(),
            fingerprint: RollingHash::of(text.as_bytes()),
        }
    }
}

impl PartialEq for AppendableString {
    fn eq(&self, other: &AppendableString) -> bool {
        self.fingerprint == other.fingerprint
    }
}

impl Eq for AppendableString {}

impl Hash for AppendableString {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.fingerprint.hash(state);
    }
}

impl fmt::Display for AppendableString {
    /// Formats the string in quotes. Only the end of a long string is shown.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut end = Vec::new();
        'pieces: for piece in self.pieces() {
            for ch in piece.chars().rev() {
                if end.len() > DISPLAY_CHARS_MAX {
                    break 'pieces;
                }
                end.push(ch);
            }
        }
        let dots = if end.len() > DISPLAY_CHARS_MAX {
            "…"
        } else {
            ""
        };
        let end: String = end.into_iter().take(DISPLAY_CHARS_MAX).collect();
        let end: String = end.chars().rev().collect();
        write!(f, "\"{dots}{}\"", end.escape_debug())
    }
}

/// Polynomial hash of a string, modulo a prime. The hash is computed twice, with two different bases. Two different
/// strings therefore collide with a probability of only about 1 in (2^61)^2.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct RollingHash {
    /// The two hash values of the string, one for each base of the polynomial hash.
    values: [u64; 2],
    /// Each of the hash's two bases, raised to the power of this string's length. When this string is appended to
    /// another one, the other string's hash values are multiplied by these factors.
    shift: [u64; 2],
}

/// The Mersenne prime 2^61 - 1.
const PRIME: u64 = (1 << 61) - 1;

const BASES: [u64; 2] = [0x0d6e_8feb_8665_9fd9, 0x1a2b_f58b_3c6e_f373];

impl Default for RollingHash {
    fn default() -> Self {
        RollingHash {
            values: [0; 2],
            shift: [1; 2],
        }
    }
}

impl RollingHash {
    fn of(bytes: &[u8]) -> RollingHash {
        let of_byte = |byte: &u8| RollingHash {
            values: [u64::from(*byte) + 1; 2],
            shift: BASES,
        };
        let all = bytes.iter().map(of_byte);
        all.fold(RollingHash::default(), RollingHash::followed_by)
    }

    fn followed_by(self, more: RollingHash) -> RollingHash {
        let rest = |lane: usize| {
            let moved = mul_mod(self.values[lane], more.shift[lane]) + more.values[lane];
            if moved >= PRIME { moved - PRIME } else { moved }
        };
        let shift = |lane: usize| mul_mod(self.shift[lane], more.shift[lane]);
        RollingHash {
            values: [rest(0), rest(1)],
            shift: [shift(0), shift(1)],
        }
    }
}

/// Multiplies two numbers below `PRIME`, modulo `PRIME`.
fn mul_mod(one: u64, other: u64) -> u64 {
    let product = u128::from(one) * u128::from(other);
    let low = u64::try_from(product & u128::from(PRIME)).expect("the value is masked to 61 bits");
    let high = u64::try_from(product >> 61)
        .expect("the product of two 61-bit numbers has at most 122 bits");
    let sum = low + high;
    if sum >= PRIME { sum - PRIME } else { sum }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_strings_built_from_different_pieces_compare_equal() {
        let concatenate = |pieces: &[&str]| {
            let pieces = pieces.iter().map(|piece| AppendableString::from(*piece));
            pieces.fold(AppendableString::default(), |all, piece| {
                all.followed_by(&piece)
            })
        };
        assert_eq!(concatenate(&["a", "bc", ""]), concatenate(&["ab", "c"]));
        assert_eq!(concatenate(&["a", "bc"]), AppendableString::from("abc"));
        for other in ["acb", "ab", "abcd", "", "\0abc", "abc\0"] {
            assert_ne!(AppendableString::from("abc"), AppendableString::from(other));
        }
        assert_eq!(concatenate(&["x 1", "\ny"]).to_string(), "\"x 1\\ny\"");
    }

    #[test]
    fn dropping_a_string_with_many_pieces_does_not_overflow_the_stack() {
        let more = AppendableString::from("a");
        let long =
            (0..1_000_000).fold(AppendableString::default(), |all, _| all.followed_by(&more));
        drop(long.clone());
        assert!(long.to_string().ends_with("aaa\""));
    }

    #[test]
    fn string_prefix_test_is_true_only_for_prefixes() {
        let begins = |pieces: [&str; 2], whole: &str| {
            let [one, two] = pieces.map(AppendableString::from);
            one.followed_by(&two).begins(&AppendableString::from(whole))
        };
        for right in [["a", "b"], ["", ""], ["ab", "é"], ["", "a"]] {
            assert!(begins(right, "abé"), "{right:?}");
        }
        for wrong in [["b", "a"], ["ab", "\u{c3}"], ["abé", "d"], ["a", "a"]] {
            assert!(!begins(wrong, "abé"), "{wrong:?}");
        }
        let whole = AppendableString::from("ab").followed_by(&AppendableString::from("cd"));
        assert!(AppendableString::from("abc").begins(&whole));
    }

    #[test]
    fn display_shows_only_the_end_of_a_long_string() {
        let long = AppendableString::from("a").followed_by(&AppendableString::from(
            "bc".repeat(DISPLAY_CHARS_MAX).as_str(),
        ));
        let shown = long.to_string();
        assert!(
            shown.starts_with("\"…bcb") && shown.ends_with("bc\""),
            "{shown}"
        );
        assert_eq!(shown.chars().count(), DISPLAY_CHARS_MAX + 3);
    }
}
