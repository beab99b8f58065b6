//! Suggests the closest known name for a mistyped scenario or planted bug.

use std::cmp::Reverse;

/// Returns the name that is most similar to `typed`: one with at most two typing errors, or else one that contains most
/// of its words. Returns `None` only if `names` is empty.
pub(crate) fn nearest<'n>(
    typed: &str,
    names: impl IntoIterator<Item = &'n str>,
) -> Option<&'n str> {
    // Names are short, so the beginning of a long input is enough.
    let typed = String::from_iter(typed.chars().take(64)).to_lowercase();
    let words = Vec::from_iter(typed.split(|c: char| !c.is_alphanumeric()));
    names.into_iter().min_by_key(|name| {
        let errors = strsim::osa_distance(&typed, name);
        let has = |word: &&&str| {
            name.split(['-', '/', '_'])
                .any(|part| is_same_word(word, part))
        };
        (
            errors.min(3),
            Reverse(words.iter().filter(has).count()),
            errors,
        )
    })
}

/// Whether `typed` is the beginning of `word`, or a longer word with one typing error.
fn is_same_word(typed: &str, word: &str) -> bool {
    word.starts_with(typed) || typed.len() > 4 && strsim::osa_distance(typed, word) == 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggested_name_has_the_smallest_edit_distance() {
        let names = ["token-lag", "token-limits", "new-enemy"];
        assert_eq!(nearest("token-limit", names), Some("token-limits"));
        assert_eq!(nearest("", names), Some("token-lag"));
        assert_eq!(nearest("x", []), None);
    }
}
