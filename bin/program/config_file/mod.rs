//! Reads `--config-file`, etcd's YAML configuration. Its keys are flag names, and TLS settings are in nested blocks.

mod blocks;
#[cfg(test)]
mod tests;
mod text;
mod unknown_keys;
mod yaml;

use gatehouse_args::input::{FlagValueSource, IgnoredSetting, UserSuppliedFlagValue};
use gatehouse_args::table::{self, FlagDefinition, FlagValueType};
use std::path::Path;
use yaml::{YamlEntry, YamlLocation, YamlValue};

/// Obsolete configuration keys that etcd has ignored since 3.4, each paired with the key that replaces it. A file that
/// must also work with older etcd releases sets both keys of a pair.
const SUPERSEDED_KEYS: [(&str, &str); 2] = [
    ("ca-file", "trusted-ca-file"),
    ("peer-ca-file", "peer-trusted-ca-file"),
];

/// The keys of a configuration file that have no effect.
#[derive(Default)]
pub(crate) struct IgnoredKeys {
    /// One line for each.
    pub(crate) warnings: Vec<String>,
    /// Those that name no flag.
    pub(crate) unknown: Vec<IgnoredSetting>,
}

/// Reads the flag values from the configuration file at `path`, and adds its other keys to `ignored`.
///
/// # Errors
/// Returns a message that describes the problem, with line and column if they are known.
pub(crate) fn read(
    path: &Path,
    ignored: &mut IgnoredKeys,
) -> Result<Vec<UserSuppliedFlagValue>, String> {
    let text = text::read(path)?;
    let path = path.display().to_string().escape_debug().to_string();
    let mut file = ConfigFileReader { path, ignored };
    let entries =
        yaml::entries(&text).map_err(|(location, reason)| file.error(location, &reason))?;
    let mut given: Vec<UserSuppliedFlagValue> = Vec::new();
    for entry in &entries {
        let key = entry.key.to_lowercase();
        match (&entry.value, blocks::find(&key)) {
            (YamlValue::Null, Some(_)) => {}
            (YamlValue::Mapping(inner), Some(block)) => {
                for entry in inner {
                    let new = file.flag_input(entry, block.flag(&entry.key.to_lowercase()))?;
                    if let Some(new) = &new
                        && given
                            .iter()
                            .any(|old| old.name == new.name && old.value != new.value)
                    {
                        let reason =
                            format!("an earlier key has set '{}' to another value", new.name);
                        return Err(file.error(entry.location, &reason));
                    }
                    given.extend(new);
                }
            }
            (_, Some(_)) => {
                let reason = format!("'{key}' must contain nested keys");
                return Err(file.error(entry.location, &reason));
            }
            (_, None) => given.extend(file.top_level_input(entry, &key)?),
        }
    }
    remove_superseded_keys(&mut given, &mut ignored.warnings);
    given.extend(default_advertise_urls(&given));
    Ok(given)
}

/// Handles the obsolete key `ca-file` among the values `given` in the configuration file.
///
/// - If its replacement `trusted-ca-file` is also set, `ca-file` is removed, with a warning.
/// - Otherwise `ca-file` is kept, and causes an error later. Ignoring it would leave certificates unchecked.
fn remove_superseded_keys(given: &mut Vec<UserSuppliedFlagValue>, warnings: &mut Vec<String>) {
    for (old, new) in SUPERSEDED_KEYS {
        let position = |name: &str| {
            let is_set =
                |given: &UserSuppliedFlagValue| given.name == name && !given.value.is_empty();
            given.iter().position(is_set)
        };
        if let (Some(at), Some(_)) = (position(old), position(new)) {
            let source = given.remove(at).source;
            warnings.push(format!(
                "ignoring 'ca-file' because 'trusted-ca-file' replaces it ({source})"
            ));
        }
    }
}

/// Returns the default value of `advertise-client-urls` if the configuration file needs one. It needs one if it sets
/// `listen-client-urls` without `advertise-client-urls`.
///
/// As in etcd, the default applies only to a configuration file. On the command line, that combination is an error.
fn default_advertise_urls(given: &[UserSuppliedFlagValue]) -> Option<UserSuppliedFlagValue> {
    let find = |name: &str| given.iter().find(|given| given.flag.name == name);
    let (listen_urls, name) = (find("listen-client-urls")?, "advertise-client-urls");
    if find(name).is_some() {
        return None;
    }
    Some(UserSuppliedFlagValue {
        flag: table::find(name)?,
        name: name.to_owned(),
        value: "http://localhost:2379".into(),
        source: listen_urls.source.clone(),
    })
}

/// Converts the entries of one configuration file to flag values.
struct ConfigFileReader<'w> {
    /// Path of the file, escaped for use in messages.
    path: String,
    ignored: &'w mut IgnoredKeys,
}

impl ConfigFileReader<'_> {
    fn error(&self, location: YamlLocation, reason: &str) -> String {
        format!("{reason} ({})", self.source(location))
    }

    fn source(&self, YamlLocation { line, column }: YamlLocation) -> FlagValueSource {
        let path = self.path.clone();
        FlagValueSource::File { path, line, column }
    }

    /// Converts a top-level `entry` of the configuration file to a flag value. `key` is the entry's key in lower case.
    ///
    /// A key that belongs inside a block such as `peer-transport-security` is an error here. If its value is empty or
    /// false, it only causes a warning.
    fn top_level_input(
        &mut self,
        entry: &YamlEntry,
        key: &str,
    ) -> Result<Option<UserSuppliedFlagValue>, String> {
        if let Some(block) = blocks::containing_block(key) {
            let reason = format!("'{key}' must be nested under '{block}'");
            let message = self.error(entry.location, &reason);
            if !unknown_keys::is_off(&entry.value) {
                return Err(message);
            }
            self.ignored
                .warnings
                .push(format!("ignoring a key: {message}"));
            return Ok(None);
        }
        let name = match key {
            "config-file" | "version" => None,
            // etcd spells this key differently from its flag.
            "experimental-snapshot-catch-up-entries" => {
                Some("experimental-snapshot-catchup-entries")
            }
            key => Some(key),
        };
        self.flag_input(entry, name)
    }

    /// Handles a key of the configuration file that corresponds to no flag. Returns an error if the key looks like a
    /// security setting, and adds a warning otherwise.
    fn report_unknown_key(&mut self, entry: &YamlEntry) -> Result<(), String> {
        let key = entry.key.escape_debug();
        let suggestion = unknown_keys::suggestion(&entry.key);
        if unknown_keys::looks_like_security_setting(entry) {
            let advice = suggestion.map_or_else(
                || "correct, move or remove it".to_owned(),
                |known| format!("did you mean '{known}'?"),
            );
            let reason = format!("unknown key '{key}' looks like a security setting: {advice}");
            return Err(self.error(entry.location, &reason));
        }
        let advice = suggestion.map(|known| format!(": did you mean '{known}'?"));
        let reason = format!("ignoring unknown key '{key}'{}", advice.unwrap_or_default());
        let warning = self.error(entry.location, &reason);
        self.ignored.warnings.push(warning);
        let label = self.error(entry.location, &format!("the unknown key '{key}'"));
        let setting = |path: &str| IgnoredSetting {
            label: label.clone(),
            path: path.into(),
        };
        let paths = [""].into_iter().chain(scalars(&entry.value));
        self.ignored.unknown.extend(paths.map(setting));
        Ok(())
    }

    /// Converts the YAML key-value pair `entry` to a value for the flag `name`. Returns `None` if the YAML value is
    /// null.
    ///
    /// If `name` is `None` or is not a known flag, the key is reported as unknown, with a warning or an error.
    fn flag_input(
        &mut self,
        entry: &YamlEntry,
        name: Option<&str>,
    ) -> Result<Option<UserSuppliedFlagValue>, String> {
        let key = entry.key.escape_debug();
        let Some((name, flag)) = name.and_then(|name| Some((name, table::find(name)?))) else {
            return self.report_unknown_key(entry).map(|()| None);
        };
        let value = match &entry.value {
            // An unset variable in a template leaves the key without a value.
            YamlValue::Null if name == "data-dir" => String::new(),
            YamlValue::Null => return Ok(None),
            YamlValue::Scalar(text) => to_flag_syntax(flag, text),
            YamlValue::List(items)
                if matches!(flag.value, FlagValueType::List | FlagValueType::Urls) =>
            {
                let has_comma = |item: &YamlValue| matches!(item, YamlValue::Scalar(text) if text.contains(','));
                // Split at the comma, the name would admit other certificates.
                if name.contains("-cert-allowed-") && items.iter().any(has_comma) {
                    return Err(
                        self.error(entry.value_location, "a name with a comma is not supported")
                    );
                }
                let reason = "a YAML list may contain only scalar values";
                join_scalars(items).ok_or_else(|| self.error(entry.value_location, reason))?
            }
            YamlValue::List(_) | YamlValue::Mapping(_) => {
                return Err(self.error(entry.value_location, &format!("'{key}' takes one value")));
            }
        };
        Ok(Some(UserSuppliedFlagValue {
            flag,
            name: name.to_owned(),
            value: value.into(),
            source: self.source(entry.value_location),
        }))
    }
}

/// Joins the items of a YAML list with commas. Returns `None` if an item is itself a list or a mapping.
fn join_scalars(items: &[YamlValue]) -> Option<String> {
    let mut texts = Vec::new();
    for item in items {
        match item {
            YamlValue::Null => {}
            YamlValue::Scalar(text) => texts.push(text.as_str()),
            YamlValue::List(_) | YamlValue::Mapping(_) => return None,
        }
    }
    Some(texts.join(","))
}

/// Rewrites a whole number in floating-point notation, such as `8.589934592e+09`, as an integer. Helm and other
/// template engines write large numbers that way. Returns `None` for any other text.
fn float_as_integer(text: &str) -> Option<String> {
    let number: f64 = text
        .parse()
        .ok()
        .filter(|_| text.contains(['.', 'e', 'E']))?;
    (number.fract() == 0.0).then(|| format!("{number:.0}"))
}

/// Converts `text`, the value of `flag` in the YAML file, to the syntax that the same value has on the command line.
fn to_flag_syntax(flag: &FlagDefinition, text: &str) -> String {
    let is_number = matches!(flag.value, FlagValueType::Count | FlagValueType::Duration)
        || flag.name == "auto-compaction-retention";
    let integer = float_as_integer(text).filter(|_| is_number);
    let text = integer.as_deref().unwrap_or(text);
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

/// Returns the scalars in `value`, including nested ones.
fn scalars(value: &YamlValue) -> Vec<&str> {
    match value {
        YamlValue::Null => Vec::new(),
        YamlValue::Scalar(text) => vec![text],
        YamlValue::List(items) => items.iter().flat_map(scalars).collect(),
        YamlValue::Mapping(entries) => entries.iter().flat_map(|it| scalars(&it.value)).collect(),
    }
}
