//! Reads `--config-file`, etcd's YAML configuration. Its keys are flag names, and TLS settings are in nested blocks.

mod blocks;
#[cfg(test)]
mod tests;
mod text;
mod yaml;

use crate::args::given::{Given, Source};
use crate::args::table::{self, Flag, Value};
use std::path::Path;
use yaml::{Content, Entry, Place};

/// Reads the flag values from the configuration file at `path`.
///
/// # Errors
/// Returns a message that describes the problem, with line and column if they are known.
pub(crate) fn read(path: &Path) -> Result<Vec<Given>, String> {
    let text = text::read(path)?;
    let file = File(path.display().to_string().escape_debug().to_string());
    let entries = yaml::entries(&text).map_err(|(place, reason)| file.error(place, &reason))?;
    let mut given = Vec::new();
    for entry in &entries {
        match (&entry.content, blocks::find(&entry.key)) {
            (Content::Nothing, Some(_)) => {}
            (Content::Entries(inner), Some(block)) => {
                for entry in inner {
                    given.extend(file.given(entry, block.flag(&entry.key))?);
                }
            }
            (_, Some(_)) => {
                let reason = format!("keys must stand below '{}'", entry.key);
                return Err(file.error(entry.place, &reason));
            }
            (_, None) => given.extend(file.given(entry, file.flag(entry)?)?),
        }
    }
    given.extend(advertised(&given));
    Ok(given)
}

/// Returns the default for `advertise-client-urls` if the file sets only `listen-client-urls`. etcd requires both flags
/// together only on the command line.
fn advertised(given: &[Given]) -> Option<Given> {
    let find = |name: &str| given.iter().find(|given| given.flag.name == name);
    let (listened, name) = (find("listen-client-urls")?, "advertise-client-urls");
    if find(name).is_some() {
        return None;
    }
    Some(Given {
        flag: table::find(name)?,
        name: name.to_owned(),
        value: "http://localhost:2379".into(),
        source: listened.source.clone(),
    })
}

/// Path of the configuration file, escaped for use in error messages.
struct File(String);

impl File {
    fn error(&self, place: Place, reason: &str) -> String {
        format!("{reason} ({})", self.source(place))
    }

    fn source(&self, Place { line, column }: Place) -> Source {
        let path = self.0.clone();
        Source::File { path, line, column }
    }

    /// Returns the flag name for a top-level key, or `None` if that flag is not allowed in a file. Fails for a key that
    /// belongs in a block.
    fn flag<'e>(&self, entry: &'e Entry) -> Result<Option<&'e str>, String> {
        if let Some(block) = blocks::home(&entry.key) {
            let reason = format!("'{}' belongs below '{block}'", entry.key);
            return Err(self.error(entry.place, &reason));
        }
        Ok(match entry.key.as_str() {
            "config-file" | "version" => None,
            // etcd spells this key differently from its flag.
            "experimental-snapshot-catch-up-entries" => {
                Some("experimental-snapshot-catchup-entries")
            }
            key => Some(key),
        })
    }

    /// Converts `entry` to a value for the flag `name`. Returns `None` if the entry has no value.
    fn given(&self, entry: &Entry, name: Option<&str>) -> Result<Option<Given>, String> {
        let key = entry.key.escape_debug();
        let Some((name, flag)) = name.and_then(|name| Some((name, table::find(name)?))) else {
            return Err(self.error(entry.place, &format!("unknown key '{key}'")));
        };
        let value = match &entry.content {
            Content::Nothing => return Ok(None),
            Content::Text(text) => spelled(flag, text),
            Content::Texts(texts) if matches!(flag.value, Value::List | Value::Urls) => {
                texts.join(",")
            }
            Content::Texts(_) | Content::Entries(_) => {
                return Err(self.error(entry.content_place, &format!("'{key}' takes one value")));
            }
        };
        Ok(Some(Given {
            flag,
            name: name.to_owned(),
            value: value.into(),
            source: self.source(entry.content_place),
        }))
    }
}

/// Converts a YAML value to the form that the flag has on the command line.
fn spelled(flag: &Flag, text: &str) -> String {
    match (flag.value, text.to_lowercase().as_str()) {
        (Value::Switch, "yes" | "on") => "true".to_owned(),
        (Value::Switch, "no" | "off") => "false".to_owned(),
        // As in Go, a duration without a unit is in nanoseconds.
        (Value::Time, number) if number.bytes().all(|byte| byte.is_ascii_digit()) => {
            format!("{number}ns")
        }
        _ => text.to_owned(),
    }
}
