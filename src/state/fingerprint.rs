//! An incremental hasher. Every value is length-prefixed or of fixed size, so two different sequences of values never
//! have the same encoding.

use xxhash_rust::xxh3::Xxh3;

/// Incremental XXH3 hasher for the replicated state. It encodes its inputs unambiguously, so that two different
/// sequences of values never feed it the same bytes.
#[derive(Default)]
pub(super) struct StateHasher(Xxh3);

impl StateHasher {
    /// Returns the hash of all values written so far.
    pub(super) fn finish(&self) -> u64 {
        self.0.digest()
    }

    pub(super) fn tag(&mut self, tag: u8) {
        self.0.update(&[tag]);
    }

    pub(super) fn flag(&mut self, flag: bool) {
        self.tag(u8::from(flag));
    }

    pub(super) fn number(&mut self, number: u64) {
        self.0.update(&number.to_le_bytes());
    }

    pub(super) fn signed(&mut self, number: i64) {
        self.0.update(&number.to_le_bytes());
    }

    /// Has the same effect as [`StateHasher::signed`] for each of `numbers`, but is faster.
    pub(super) fn signed_array<const N: usize>(&mut self, numbers: [i64; N]) {
        self.0.update(numbers.map(i64::to_le_bytes).as_flattened());
    }

    pub(super) fn length(&mut self, length: usize) {
        self.number(u64::try_from(length).expect("lengths fit in 64 bits"));
    }

    /// Hashes `bytes` without a length prefix. Use it only for values of fixed size.
    pub(super) fn raw(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    pub(super) fn bytes(&mut self, bytes: &[u8]) {
        self.length(bytes.len());
        self.0.update(bytes);
    }

    pub(super) fn text(&mut self, text: &str) {
        self.bytes(text.as_bytes());
    }

    pub(super) fn texts(&mut self, texts: &[String]) {
        self.length(texts.len());
        texts.iter().for_each(|text| self.text(text));
    }

    pub(super) fn optional<T>(&mut self, value: Option<&T>, write: impl FnOnce(&mut Self, &T)) {
        self.flag(value.is_some());
        if let Some(value) = value {
            write(self, value);
        }
    }
}
