//! Suggests the closest known name for a mistyped scenario or planted bug.

use gatehouse::planted::Bug;

/// Returns the name with the smallest edit distance from `typed`, or the first of several such names. Returns `None`
/// only if `names` is empty.
pub(crate) fn nearest<'n>(
    typed: &str,
    names: impl IntoIterator<Item = &'n str>,
) -> Option<&'n str> {
    // Names are short, so the beginning of a long input is enough.
    let typed: Vec<char> = typed.chars().take(64).collect();
    names
        .into_iter()
        .min_by_key(|name| edit_distance(&typed, name))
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
        "there is no planted bug \"{}\"; did you mean \"{near}\"? `gatehouse-sim bugs --help` lists them",
        typed.escape_debug()
    )
}

/// Returns the Levenshtein distance: the number of characters to insert, remove or replace.
fn edit_distance(one: &[char], other: &str) -> usize {
    let mut row: Vec<usize> = (0..=one.len()).collect();
    for (number, theirs) in other.chars().enumerate() {
        let mut corner = std::mem::replace(&mut row[0], number + 1);
        for (at, ours) in one.iter().enumerate() {
            let replaced = corner + usize::from(*ours != theirs);
            corner = row[at + 1];
            row[at + 1] = replaced.min(corner + 1).min(row[at] + 1);
        }
    }
    row[one.len()]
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
    fn misspelt_planted_bug_name_gets_a_suggestion() {
        let names = bug_names();
        assert!(names.iter().all(|name| !Bug::named(name).is_empty()));
        assert!(names.contains(&"authn-changepw-toctou"));
        assert!(names.contains(&"authn-changepw-toctou/c"));
        assert_eq!(
            no_such_bug("authn-changepw-toctuo"),
            "there is no planted bug \"authn-changepw-toctuo\"; did you mean \"authn-changepw-toctou\"? \
             `gatehouse-sim bugs --help` lists them"
        );
    }
}
