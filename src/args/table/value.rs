//! Types of flag values, and their normalisation.

use crate::duration::duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlagValueType {
    /// The flag takes a boolean. Giving the flag without a value means true.
    Bool,
    /// The flag takes an integer.
    Count,
    /// The flag takes a duration, such as `1h30m`.
    Duration,
    /// The flag takes a comma-separated list of URLs. The URLs must not contain a user name or a password.
    Urls,
    /// A comma-separated list of strings.
    List,
    /// The flag takes any string.
    Text,
    /// The flag takes any string, and it may also be given without a value. The server never uses the value.
    Any,
}

impl FlagValueType {
    /// Whether a flag of this type may be given without a value. If the user does give such a flag a value, the form
    /// must be `--flag=value` and not `--flag value`.
    pub fn value_is_optional(self) -> bool {
        matches!(self, FlagValueType::Bool | FlagValueType::Any)
    }

    /// Converts the flag value `text` to a canonical spelling, so that different spellings of one value compare equal.
    /// For example, `1` and `TRUE` both become `true` for a boolean flag.
    ///
    /// # Errors
    /// Returns a description of the expected format if the value is invalid.
    pub fn normalise(self, text: &str) -> Result<String, String> {
        match self {
            FlagValueType::Bool => match text {
                "1" | "t" | "T" | "true" | "TRUE" | "True" => Ok("true".to_owned()),
                "0" | "f" | "F" | "false" | "FALSE" | "False" => Ok("false".to_owned()),
                _ => Err("must be true or false".to_owned()),
            },
            // etcd also accepts digit separators, as in `2_000`.
            FlagValueType::Count => match text.replace('_', "").parse::<i128>() {
                Ok(number) => Ok(number.to_string()),
                Err(_) => Err("must be a whole number".to_owned()),
            },
            FlagValueType::Duration => Ok(format!("{}ns", duration(text)?.as_nanos())),
            FlagValueType::Urls => normalise_urls(text),
            FlagValueType::List | FlagValueType::Text | FlagValueType::Any => Ok(text.to_owned()),
        }
    }

    /// Whether `text` equals one of the values in `others`. `text` must already be in normalised form. The values in
    /// `others` are normalised before they are compared.
    pub fn is_one_of(self, text: &str, others: &[&str]) -> bool {
        others
            .iter()
            .any(|other| *other == text || self.normalise(other).is_ok_and(|other| other == text))
    }
}

/// Normalises a comma-separated list of URLs. A trailing comma is allowed. A URL that contains a user name or a
/// password is rejected at this early stage, because later error messages would print the URL.
fn normalise_urls(text: &str) -> Result<String, String> {
    let urls = text.split(',').map(str::trim);
    let urls: Vec<&str> = urls.filter(|url| !url.is_empty()).collect();
    // In the absolute path of a Unix socket, `@` is an ordinary character.
    let has_user = |url: &&str| match url.split_once(":///") {
        Some(("unix" | "unixs", _)) => false,
        Some((start, _)) if start.ends_with("=unix") || start.ends_with("=unixs") => false,
        _ => url.contains('@'),
    };
    if urls.iter().any(has_user) {
        return Err("must not contain a user name or password".to_owned());
    }
    let urls = urls.join(",");
    if urls.contains(char::is_control) {
        return Err("must not contain control characters".to_owned());
    }
    Ok(urls)
}
