//! Reads `--config-file`, etcd's YAML configuration. Its keys are flag names, and TLS settings are in nested blocks.

mod blocks;
#[cfg(test)]
mod tests;
mod text;
mod yaml;

use crate::args::input::{FlagValueSource, GivenFlagValue};
use crate::args::table::{self, FlagDefinition, FlagValueType};
use std::path::Path;
use yaml::{YamlEntry, YamlLocation, YamlValue};

/// Reads the flag values from the configuration file at `path`.
///
/// # Errors
/// Returns a message that describes the problem, with line and column if they are known.
pub(crate) fn read(path: &Path) -> Result<Vec<GivenFlagValue>, String> {
    let text = text::read(path)?;
    let file = ConfigFilePath(path.display().to_string().escape_debug().to_string());
    let entries =
        yaml::entries(&text).map_err(|(location, reason)| file.error(location, &reason))?;
    let mut given = Vec::new();
    for entry in &entries {
        match (&entry.value, blocks::find(&entry.key)) {
            (YamlValue::Null, Some(_)) => {}
            (YamlValue::Mapping(inner), Some(block)) => {
                for entry in inner {
                    given.extend(file.flag_input(entry, block.flag(&entry.key))?);
                }
            }
            (_, Some(_)) => {
                let reason = format!("'{}' must contain nested keys", entry.key);
                return Err(file.error(entry.location, &reason));
            }
            (_, None) => given.extend(file.flag_input(entry, file.top_level_flag(entry)?)?),
        }
    }
    given.extend(default_advertise_urls(&given));
    Ok(given)
}

/// Returns a default value for `advertise-client-urls` if the configuration file sets `listen-client-urls` but does not
/// set `advertise-client-urls`. Returns `None` otherwise. This follows etcd, which accepts that combination in a
/// configuration file although it rejects it on the command line.
fn default_advertise_urls(given: &[GivenFlagValue]) -> Option<GivenFlagValue> {
    let find = |name: &str| given.iter().find(|given| given.flag.name == name);
    let (listen_urls, name) = (find("listen-client-urls")?, "advertise-client-urls");
    if find(name).is_some() {
        return None;
    }
    Some(GivenFlagValue {
        flag: table::find(name)?,
        name: name.to_owned(),
        value: "http://localhost:2379".into(),
        source: listen_urls.source.clone(),
    })
}

/// Path of the configuration file, escaped for use in error messages.
struct ConfigFilePath(String);

impl ConfigFilePath {
    fn error(&self, location: YamlLocation, reason: &str) -> String {
        format!("{reason} ({})", self.source(location))
    }

    fn source(&self, YamlLocation { line, column }: YamlLocation) -> FlagValueSource {
        let path = self.0.clone();
        FlagValueSource::File { path, line, column }
    }

    /// Returns the flag name for a top-level YAML key, or `None` if that flag is not allowed in a configuration file.
    /// Fails for a key that must be nested in a block such as `peer-transport-security`.
    fn top_level_flag<'e>(&self, entry: &'e YamlEntry) -> Result<Option<&'e str>, String> {
        if let Some(block) = blocks::containing_block(&entry.key) {
            let reason = format!("'{}' must be nested under '{block}'", entry.key);
            return Err(self.error(entry.location, &reason));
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

    /// Converts the YAML key-value pair `entry` to a value for the flag `name`. Returns `None` if the YAML value is
    /// empty or null.
    fn flag_input(
        &self,
        entry: &YamlEntry,
        name: Option<&str>,
    ) -> Result<Option<GivenFlagValue>, String> {
        let key = entry.key.escape_debug();
        let Some((name, flag)) = name.and_then(|name| Some((name, table::find(name)?))) else {
            return Err(self.error(entry.location, &format!("unknown key '{key}'")));
        };
        let value = match &entry.value {
            YamlValue::Null => return Ok(None),
            YamlValue::Scalar(text) => to_flag_syntax(flag, text),
            YamlValue::List(texts)
                if matches!(flag.value, FlagValueType::List | FlagValueType::Urls) =>
            {
                texts.join(",")
            }
            YamlValue::List(_) | YamlValue::Mapping(_) => {
                return Err(self.error(entry.value_location, &format!("'{key}' takes one value")));
            }
        };
        Ok(Some(GivenFlagValue {
            flag,
            name: name.to_owned(),
            value: value.into(),
            source: self.source(entry.value_location),
        }))
    }
}

/// Converts `text`, the value of `flag` in the YAML file, to the syntax that the same value has on the command line.
fn to_flag_syntax(flag: &FlagDefinition, text: &str) -> String {
    match (flag.value, text.to_lowercase().as_str()) {
        (FlagValueType::Bool, "yes" | "on") => "true".to_owned(),
        (FlagValueType::Bool, "no" | "off") => "false".to_owned(),
        // As in Go, a duration without a unit is in nanoseconds.
        (FlagValueType::Duration, number) if number.bytes().all(|byte| byte.is_ascii_digit()) => {
            format!("{number}ns")
        }
        _ => text.to_owned(),
    }
}
