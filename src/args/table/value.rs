//! Types of flag values, and their normalisation.

use crate::args::duration::duration;

/// Type of value that a flag accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FlagType {
    /// A boolean. The flag without a value means true.
    Bool,
    /// An integer.
    Count,
    /// A duration, such as `1h30m`.
    Duration,
    /// A comma-separated list of URLs, which must not contain credentials.
    Urls,
    /// A comma-separated list of strings.
    List,
    /// Any string.
    Text,
    /// Any string, or no value at all. The value is never used.
    Any,
}

impl FlagType {
    /// Whether a flag of this type may be given without a value. If such a flag does have a value, it must be written
    /// as `--flag=value`.
    pub(crate) fn is_optional(self) -> bool {
        matches!(self, FlagType::Bool | FlagType::Any)
    }

    /// Returns the canonical spelling of a value, so that equal values compare equal.
    ///
    /// # Errors
    /// Returns a description of the expected format if the value is invalid.
    pub(crate) fn normalise(self, text: &str) -> Result<String, String> {
        match self {
            FlagType::Bool => match text {
                "1" | "t" | "T" | "true" | "TRUE" | "True" => Ok("true".to_owned()),
                "0" | "f" | "F" | "false" | "FALSE" | "False" => Ok("false".to_owned()),
                _ => Err("must be true or false".to_owned()),
            },
            // etcd also accepts digit separators, as in `2_000`.
            FlagType::Count => match text.replace('_', "").parse::<i128>() {
                Ok(number) => Ok(number.to_string()),
                Err(_) => Err("must be a whole number".to_owned()),
            },
            FlagType::Duration => Ok(format!("{}ns", duration(text)?.as_nanos())),
            FlagType::Urls => normalise_urls(text),
            FlagType::List | FlagType::Text | FlagType::Any => Ok(text.to_owned()),
        }
    }

    /// Whether the normalised value `text` equals one of `others` after normalisation.
    pub(crate) fn is_one_of(self, text: &str, others: &[&str]) -> bool {
        others
            .iter()
            .any(|other| *other == text || self.normalise(other).is_ok_and(|other| other == text))
    }
}

/// Normalises a comma-separated URL list, which may end in a comma. URLs with a user name or password are rejected
/// here, because later error messages would print them.
fn normalise_urls(text: &str) -> Result<String, String> {
    let urls = text.split(',').map(str::trim);
    let urls: Vec<&str> = urls.filter(|url| !url.is_empty()).collect();
    let urls = urls.join(",");
    if urls.contains('@') {
        return Err("must not contain a user name or password".to_owned());
    }
    if urls.contains(char::is_control) {
        return Err("must not contain control characters".to_owned());
    }
    Ok(urls)
}
