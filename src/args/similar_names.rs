//! Finds the setting that a misspelt key or variable was meant to name.

/// Maximum number of typos (edit distance) with which a name still matches.
const ERRORS_MAX: usize = 2;

/// Returns the name in `known` that has the smallest edit distance to `key`, or `None` if no name is close enough. A name
/// tolerates one typo for every `characters_per_error` of its characters. Separators are ignored, so that `certfile` and
/// `cert_file` match `cert-file`.
pub fn closest(
    key: &str,
    known: impl Iterator<Item = &'static str>,
    characters_per_error: usize,
) -> Option<&'static str> {
    let letters = |key: &str| key.replace(['-', '_', ' ', '.'], "");
    let key = letters(key);
    let similar = known.filter_map(|name| {
        let other = letters(name);
        let errors_max = ERRORS_MAX.min(other.len() / characters_per_error);
        if key.len().abs_diff(other.len()) > errors_max {
            return None;
        }
        let errors = strsim::osa_distance(&key, &other);
        (errors <= errors_max).then_some((errors, name))
    });
    similar.min().map(|(_, name)| name)
}
