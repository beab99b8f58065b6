//! Formats a number together with a noun.

/// Returns `count` and `noun`, which gets an `s` unless `count` is 1.
pub fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
