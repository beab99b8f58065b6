//! Suggests the closest known name for a mistyped scenario or planted bug.

use gatehouse::planted::Bug;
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

/// Returns every name that [`Bug::named`] accepts. Each planted bug is listed by its name. If the bug has variants,
/// their names follow, such as `authn-changepw-toctou/c`.
pub fn bug_names() -> Vec<&'static str> {
    let mut names = Vec::new();
    for slug in Bug::ALL.map(Bug::slug) {
        let bug = slug.split('/').next().unwrap_or(slug);
        if !names.contains(&bug) {
            names.push(bug);
        }
        if bug != slug {
            names.push(slug);
        }
    }
    names
}

/// Returns the error message for `typed`, a name that matches no planted bug. The message suggests the most similar
/// valid name.
pub fn no_such_bug(typed: &str) -> String {
    let near = nearest(typed, bug_names()).unwrap_or_default();
    format!(
        "there is no planted bug \"{}\"; did you mean \"{near}\"? `gatehouse-sim bugs --list` lists them",
        typed.escape_debug()
    )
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

    #[test]
    fn part_of_a_name_suggests_that_name() {
        for (typed, expected) in [
            ("toctou", "authn-changepw-toctou"),
            ("lag", "token-activation-lag"),
            ("API_layer", "check-at-api-layer"),
            ("lag-tokn-activaton", "token-activation-lag"),
        ] {
            assert_eq!(nearest(typed, bug_names()), Some(expected));
        }
    }

    #[test]
    fn misspelt_planted_bug_name_gets_a_suggestion() {
        let names = bug_names();
        assert!(names.iter().all(|name| !Bug::named(name).is_empty()));
        assert!(names.contains(&"authn-changepw-toctou"));
        assert!(names.contains(&"authn-changepw-toctou/c"));
        assert_eq!(
            no_such_bug("authn-changepw-toctuo"),
            "there is no planted bug \"authn-changepw-toctuo\"; did you mean \"authn-changepw-toctou\"? \
             `gatehouse-sim bugs --list` lists them"
        );
    }
}
