//! Interned, reference-counted strings.
//!
//! The same names and keys, and words such as event kinds, recur in almost every event of a history. Equal short
//! strings therefore share one allocation, and a clone only increments a reference count.

use arcstr::ArcStr;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::borrow::Borrow;
use std::cell::RefCell;
use std::fmt;
use std::ops::Deref;
use xxhash_rust::xxh3::xxh3_64;

/// Maximum length of a string that is interned, in bytes. Names and keys are short enough to be interned, but large
/// values are not.
const INTERNED_BYTES_MAX: usize = 64;

/// Number of slots in each thread's hash table of interned strings. A new string evicts the string that hashes to the
/// same slot, so memory use is bounded for any input.
const INTERN_SLOTS: usize = 4096;

thread_local! {
    static SHARED: RefCell<Vec<Text>> = const { RefCell::new(Vec::new()) };
}

/// An immutable string that is cheap to clone and is only one pointer wide. Dereferences to `str`.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Text(ArcStr);

impl Text {
    /// Returns the text as a string slice.
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }

    /// Returns whether the text is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Creates a `Text`, reusing an equal string from this thread's intern table if there is one.
    fn intern(text: &str) -> Text {
        if text.is_empty() {
            return Text::default();
        }
        if text.len() > INTERNED_BYTES_MAX {
            return Text(ArcStr::from(text));
        }
        let slots = u64::try_from(INTERN_SLOTS).expect("the slot count fits in u64");
        let slot =
            usize::try_from(xxh3_64(text.as_bytes()) % slots).expect("a slot index fits in usize");
        SHARED.with_borrow_mut(|shared| {
            if shared.is_empty() {
                shared.resize(INTERN_SLOTS, Text::default());
            }
            let cached = &mut shared[slot];
            if cached.as_str() != text {
                *cached = Text(ArcStr::from(text));
            }
            cached.clone()
        })
    }
}

impl Deref for Text {
    type Target = str;

    fn deref(&self) -> &str {
        self.as_str()
    }
}

impl AsRef<str> for Text {
    fn as_ref(&self) -> &str {
        self.as_str()
    }
}

// `Borrow` requires that `Text` compares, orders and hashes like its `str`, which it does.
impl Borrow<str> for Text {
    fn borrow(&self) -> &str {
        self.as_str()
    }
}

impl From<&str> for Text {
    fn from(text: &str) -> Text {
        Text::intern(text)
    }
}

impl From<String> for Text {
    fn from(text: String) -> Text {
        Text::intern(&text)
    }
}

impl From<&String> for Text {
    fn from(text: &String) -> Text {
        Text::intern(text)
    }
}

impl From<&Text> for Text {
    fn from(text: &Text) -> Text {
        text.clone()
    }
}

impl From<Text> for String {
    fn from(text: Text) -> String {
        text.as_str().to_owned()
    }
}

impl From<&Text> for String {
    fn from(text: &Text) -> String {
        text.as_str().to_owned()
    }
}

impl PartialEq<str> for Text {
    fn eq(&self, other: &str) -> bool {
        self.as_str() == other
    }
}

impl PartialEq<&str> for Text {
    fn eq(&self, other: &&str) -> bool {
        self.as_str() == *other
    }
}

impl PartialEq<String> for Text {
    fn eq(&self, other: &String) -> bool {
        self.as_str() == other
    }
}

impl PartialEq<Text> for str {
    fn eq(&self, other: &Text) -> bool {
        self == other.as_str()
    }
}

impl PartialEq<Text> for &str {
    fn eq(&self, other: &Text) -> bool {
        *self == other.as_str()
    }
}

impl PartialEq<Text> for String {
    fn eq(&self, other: &Text) -> bool {
        self == other.as_str()
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self.as_str(), f)
    }
}

impl fmt::Debug for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

impl Serialize for Text {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self)
    }
}

impl<'de> Deserialize<'de> for Text {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Text, D::Error> {
        deserializer.deserialize_str(TextVisitor)
    }
}

struct TextVisitor;

impl de::Visitor<'_> for TextVisitor {
    type Value = Text;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Text, E> {
        Ok(Text::from(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_short_texts_share_one_allocation() {
        let (one, other) = (Text::from("/app/x"), Text::from("/app/x".to_owned()));
        assert_eq!(one.as_ptr(), other.as_ptr());
        assert_eq!(std::mem::size_of::<Option<Text>>(), 8);
    }

    #[test]
    fn text_is_unchanged_by_interning_and_by_a_json_round_trip() {
        let long = "x".repeat(INTERNED_BYTES_MAX + 1);
        let many: Vec<String> = (0..3 * INTERN_SLOTS)
            .map(|number| number.to_string())
            .collect();
        let texts: Vec<Text> = many.iter().map(Text::from).collect();
        assert_eq!(texts, many);
        for text in ["", "a\n\"\0é", &long] {
            let json = serde_json::to_string(&Text::from(text)).unwrap();
            assert_eq!(json, serde_json::to_string(text).unwrap());
            assert_eq!(serde_json::from_str::<Text>(&json).unwrap(), text);
        }
    }
}
