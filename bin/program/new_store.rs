//! Refuses to create a store if the operator has probably meant an existing one. A new store has no users, so it would serve
//! anybody.

use super::data_dir::STORE_FILE;
use super::etcd_files::{BACKUP_DIR, MEMBER_DIR};
use gatehouse_args::ServerSettings;
use gatehouse_args::input::{DataDirInput, IgnoredSetting};
use std::path::Path;

/// Returns the reason why the member must not start, if its data directory has no store. `unknown_keys` are those of the
/// configuration file.
pub(super) fn check(
    settings: &ServerSettings,
    input: &DataDirInput,
    unknown_keys: &[IgnoredSetting],
) -> Result<(), String> {
    if has_store(&settings.data_dir) {
        return Ok(());
    }
    accident(settings, input, unknown_keys).map_or(Ok(()), |reason| {
        let data_dir = settings.data_dir.display();
        Err(format!(
            "refusing to create an empty store in {data_dir}, because {reason}"
        ))
    })
}

fn accident(
    settings: &ServerSettings,
    input: &DataDirInput,
    unknown_keys: &[IgnoredSetting],
) -> Option<String> {
    let mut ignored = input.ignored.iter().chain(unknown_keys);
    if let Some(IgnoredSetting { label, path }) = ignored.find(|it| has_store(it.path.as_ref())) {
        return Some(format!(
            "{label} is ignored, and selects the existing store {}: make that the data directory, or remove the setting",
            path.display()
        ));
    }
    let default = format!("{}.etcd", settings.config.name);
    if input.has_config_file && !settings.config.joins && has_store(default.as_ref()) {
        return Some(format!(
            "the default directory {default} has a store: set `data-dir` to it in the configuration file, or move it aside"
        ));
    }
    if let Some(setting) = &input.empty_setting {
        return Some(format!("{setting} is empty: name the directory"));
    }
    let unknown = unknown_keys.first().filter(|_| !input.is_set)?;
    Some(format!(
        "the configuration file does not set `data-dir`, and has {}: correct that key, or set `data-dir`",
        unknown.label
    ))
}

/// Whether `directory` has the data of Gatehouse or of etcd, also during a conversion.
fn has_store(directory: &Path) -> bool {
    let parts = [STORE_FILE, MEMBER_DIR, BACKUP_DIR];
    !directory.as_os_str().is_empty() && parts.iter().any(|it| directory.join(it).exists())
}
