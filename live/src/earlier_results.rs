//! Keeps the findings of an earlier run, which a new run into the same report directory would overwrite.

use crate::error::LiveError;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};

/// Name of the file in the report directory that holds the final table as JSON.
pub(crate) const FINDINGS_FILE: &str = "findings.json";

/// Name of the file in the report directory that holds the text which only `--verbose` prints.
/// `gatehouse-sim check` would take a `.txt` or `.log` file for a history.
pub(crate) const DETAILS_FILE: &str = "details.out";

/// Saves [`FINDINGS_FILE`] of `directory`, and the files of its findings, in a new subdirectory `earlier-N`. Returns the
/// subdirectory, or `None` if there are no findings to keep.
pub(crate) fn keep(directory: &Path) -> Result<Option<PathBuf>, LiveError> {
    let Ok(bytes) = fs::read(directory.join(FINDINGS_FILE)) else {
        return Ok(None);
    };
    let summary: Value = serde_json::from_slice(&bytes).unwrap_or_default();
    let findings = summary["findings"].as_array();
    if findings.is_some_and(Vec::is_empty) {
        return Ok(None);
    }
    let candidates = (1..u64::MAX).map(|number| directory.join(format!("earlier-{number}")));
    let Some(target) = { candidates }.find(|candidate| !candidate.exists()) else {
        return Ok(None);
    };
    let failed = |cause| LiveError::Report {
        file: target.clone(),
        cause,
    };
    fs::create_dir(&target).map_err(failed)?;
    let paths = findings.into_iter().flatten();
    let paths = paths
        .flat_map(|finding| ["plan", "history", "script"].map(|field| finding[field].as_str()));
    let paths = paths.chain([Some(DETAILS_FILE)]);
    // These files are copied, not moved, because the commands that the earlier run printed refer to them.
    for name in paths.filter_map(|path| Path::new(path?).file_name()) {
        if directory.join(name).is_file() {
            fs::copy(directory.join(name), target.join(name)).map_err(failed)?;
        }
    }
    fs::rename(directory.join(FINDINGS_FILE), target.join(FINDINGS_FILE)).map_err(failed)?;
    Ok(Some(target))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn findings_of_each_earlier_run_are_kept_with_their_files() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        let keep_of = |json: &str| {
            fs::write(directory.join(FINDINGS_FILE), json).unwrap();
            keep(directory).unwrap()
        };
        assert_eq!(keep_of(r#"{"findings": []}"#), None);
        fs::write(directory.join("a.toml"), "plan").unwrap();
        fs::write(directory.join(DETAILS_FILE), "verdict").unwrap();
        let json = r#"{"findings": [{"plan": "reports/a.toml", "script": null}]}"#;
        for name in ["earlier-1", "earlier-2"] {
            assert_eq!(keep_of(json), Some(directory.join(name)));
            let read = |file| fs::read_to_string(directory.join(name).join(file)).unwrap();
            assert_eq!([read(FINDINGS_FILE), read("a.toml")], [json, "plan"]);
            assert_eq!(read(DETAILS_FILE), "verdict");
        }
    }
}
