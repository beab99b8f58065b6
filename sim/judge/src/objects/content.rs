//! An appendable string for the key-value model.
//!
//! A search holds thousands of states that differ only in their last pieces. Strings therefore share their common
//! prefix, and are compared by fingerprints that are computed from those of their pieces.

use crate::text::Text;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// Number of trailing characters displayed of a long string. The end is shown because it holds the latest appends.
const SHOWN: usize = 60;

/// An immutable string with cheap appending and comparison. Clones share their memory.
#[derive(Clone, Debug, Default)]
pub struct Content {
    last: Option<Arc<Piece>>,
    /// Length of the string in bytes.
    bytes: usize,
    print: Fingerprint,
}

/// One appended piece of a string, linked to the pieces before it.
#[derive(Debug)]
struct Piece {
    text: Text,
    before: Option<Arc<Piece>>,
}

impl Content {
    /// Returns this string with `more` appended.
    #[must_use]
    pub fn followed_by(&self, more: &Content) -> Content {
        let behind = |before: Option<Arc<Piece>>, text: &Text| {
            let text = text.clone();
            Some(Arc::new(Piece { text, before }))
        };
        let last = match &more.last {
            None => self.last.clone(),
            Some(piece) if piece.before.is_none() => behind(self.last.clone(), &piece.text),
            Some(_) => {
                let pieces: Vec<&Text> = more.pieces().collect();
                let pieces = pieces.into_iter().rev();
                pieces.fold(self.last.clone(), behind)
            }
        };
        Content {
            last,
            bytes: self.bytes + more.bytes,
            print: self.print.followed_by(more.print),
        }
    }

    /// Returns whether this string is a prefix of `other`.
    pub fn begins(&self, other: &Content) -> bool {
        let pieces: Vec<&str> = other.pieces().map(Text::as_str).collect();
        let own;
        let other = match pieces.as_slice() {
            [one] => one,
            many => {
                own = many.iter().rev().copied().collect::<String>();
                own.as_str()
            }
        };
        let Some(mut rest) = other.get(..self.bytes) else {
            return false;
        };
        self.pieces().all(|piece| {
            let before = rest.strip_suffix(piece.as_str());
            rest = before.unwrap_or(rest);
            before.is_some()
        })
    }

    /// Iterates over the pieces from last to first.
    fn pieces(&self) -> impl Iterator<Item = &Text> {
        let pieces = std::iter::successors(self.last.as_deref(), |piece| piece.before.as_deref());
        pieces.map(|piece| &piece.text)
    }
}

impl Drop for Piece {
    /// Drops the chain iteratively, because recursion over a long chain would overflow the stack.
    fn drop(&mut self) {
        let mut next = self.before.take();
        while let Some(mut piece) = next.and_then(Arc::into_inner) {
            next = piece.before.take();
        }
    }
}

impl From<&str> for Content {
    fn from(text: &str) -> Content {
        if text.is_empty() {
            return Content::default();
        }
        Content {
            last: Some(Arc::new(Piece {
                text: Text::from(text),
                before: None,
            })),
            bytes: text.len(),
            print: Fingerprint::of(text.as_bytes()),
        }
    }
}

impl PartialEq for Content {
    fn eq(&self, other: &Content) -> bool {
        self.print == other.print
    }
}

impl Eq for Content {}

impl Hash for Content {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.print.hash(state);
    }
}

impl fmt::Display for Content {
    /// Formats the string in quotes. Only the end of a long string is shown.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut end = Vec::new();
        'pieces: for piece in self.pieces() {
            for letter in piece.chars().rev() {
                if end.len() > SHOWN {
                    break 'pieces;
                }
                end.push(letter);
            }
        }
        let dots = if end.len() > SHOWN { "…" } else { "" };
        let end: String = end.into_iter().take(SHOWN).collect();
        let end: String = end.chars().rev().collect();
        write!(f, "\"{dots}{}\"", end.escape_debug())
    }
}

/// Polynomial hash of a string in two bases, modulo a prime. Two different strings collide with a probability of about
/// 1 in (2^61)^2.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Fingerprint {
    /// Hash value for each base.
    rest: [u64; 2],
    /// Each base raised to the string's length. Concatenation multiplies the hash of a prefix by this factor.
    shift: [u64; 2],
}

/// The Mersenne prime 2^61 - 1.
const PRIME: u64 = (1 << 61) - 1;

const BASES: [u64; 2] = [0x0d6e_8feb_8665_9fd9, 0x1a2b_f58b_3c6e_f373];

impl Default for Fingerprint {
    fn default() -> Self {
        Fingerprint {
            rest: [0; 2],
            shift: [1; 2],
        }
    }
}

impl Fingerprint {
    fn of(bytes: &[u8]) -> Fingerprint {
        let of_byte = |byte: &u8| Fingerprint {
            rest: [u64::from(*byte) + 1; 2],
            shift: BASES,
        };
        let all = bytes.iter().map(of_byte);
        all.fold(Fingerprint::default(), Fingerprint::followed_by)
    }

    fn followed_by(self, more: Fingerprint) -> Fingerprint {
        let rest = |lane: usize| {
            let moved = times(self.rest[lane], more.shift[lane]) + more.rest[lane];
            if moved >= PRIME { moved - PRIME } else { moved }
        };
        let shift = |lane: usize| times(self.shift[lane], more.shift[lane]);
        Fingerprint {
            rest: [rest(0), rest(1)],
            shift: [shift(0), shift(1)],
        }
    }
}

/// Multiplies two numbers below `PRIME`, modulo `PRIME`.
fn times(one: u64, other: u64) -> u64 {
    let product = u128::from(one) * u128::from(other);
    let low = u64::try_from(product & u128::from(PRIME)).expect("61 bits");
    let high = u64::try_from(product >> 61).expect("61 bits, because both factors have no more");
    let sum = low + high;
    if sum >= PRIME { sum - PRIME } else { sum }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_the_same_however_it_was_put_together() {
        let put_together = |pieces: &[&str]| {
            let pieces = pieces.iter().map(|piece| Content::from(*piece));
            pieces.fold(Content::default(), |all, piece| all.followed_by(&piece))
        };
        assert_eq!(put_together(&["a", "bc", ""]), put_together(&["ab", "c"]));
        assert_eq!(put_together(&["a", "bc"]), Content::from("abc"));
        for other in ["acb", "ab", "abcd", "", "\0abc", "abc\0"] {
            assert_ne!(Content::from("abc"), Content::from(other));
        }
        assert_eq!(put_together(&["x 1", "\ny"]).to_string(), "\"x 1\\ny\"");
    }

    #[test]
    fn a_text_of_many_pieces_can_be_dropped() {
        let more = Content::from("a");
        let long = (0..1_000_000).fold(Content::default(), |all, _| all.followed_by(&more));
        drop(long.clone());
        assert!(long.to_string().ends_with("aaa\""));
    }

    #[test]
    fn a_text_begins_with_each_of_its_beginnings() {
        let begins = |pieces: [&str; 2], whole: &str| {
            let [one, two] = pieces.map(Content::from);
            one.followed_by(&two).begins(&Content::from(whole))
        };
        for right in [["a", "b"], ["", ""], ["ab", "é"], ["", "a"]] {
            assert!(begins(right, "abé"), "{right:?}");
        }
        for wrong in [["b", "a"], ["ab", "\u{c3}"], ["abé", "d"], ["a", "a"]] {
            assert!(!begins(wrong, "abé"), "{wrong:?}");
        }
        let whole = Content::from("ab").followed_by(&Content::from("cd"));
        assert!(Content::from("abc").begins(&whole));
    }

    #[test]
    fn of_a_long_text_the_end_is_shown() {
        let long = Content::from("a").followed_by(&Content::from("bc".repeat(SHOWN).as_str()));
        let shown = long.to_string();
        assert!(
            shown.starts_with("\"…bcb") && shown.ends_with("bc\""),
            "{shown}"
        );
        assert_eq!(shown.chars().count(), SHOWN + 3);
    }
}
