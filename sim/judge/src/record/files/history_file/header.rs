//! Parses and validates the header line of a history file.

use super::line_error::HistoryFileLineError;
use crate::record::{FORMAT, FORMAT_VERSION, Header, RecordedCompactionRetention};
use serde::Deserialize;

/// Maximum number of members in a history. It is far above the size of any real cluster.
pub const MEMBERS_MAX: u64 = 1_000;

/// Limit on the clock drift that a history's header may state, in parts per million. The drift must be strictly below
/// this value, because a clock that ran slow by this much would stand still.
const DRIFT_PPM_MAX: u64 = 1_000_000;

/// A function with which the caller adds its own check of a history file's header. The function returns `None` to
/// accept the header. To reject the header, it returns the name of the invalid field and the reason.
pub type HeaderCheck<'o> = &'o dyn Fn(&Header) -> Option<(&'static str, String)>;

/// Parses the header line of a history file and validates it. After the built-in checks, it runs the caller's own check
/// `check_header`.
///
/// # Errors
/// Returns an error with the position of the first invalid value.
pub(super) fn read(
    line: &str,
    check_header: HeaderCheck<'_>,
) -> Result<Header, HistoryFileLineError> {
    /// The two header fields that exist in every version of the history file format. The reader parses these fields
    /// first, because the header of a newer version may have fields that the reader does not know.
    #[derive(Deserialize)]
    struct HeaderVersionFields {
        format: String,
        version: u64,
    }
    let is_header = |line: &serde_json::Value| line.get("format").is_some();
    if serde_json::from_str(line).is_ok_and(|line| !is_header(&line)) {
        let what = "not a Gatehouse history: the header is missing; histories of other systems must be EDN or a Jepsen log \
         (docs/histories.md)";
        return Err(HistoryFileLineError::at_start(what));
    }
    let HeaderVersionFields { format, version } = serde_json::from_str(line)?;
    if format != FORMAT {
        let format = format.escape_default();
        let what = format!("the format is `{format}`, not `{FORMAT}`");
        return Err(HistoryFileLineError::at_start(what));
    }
    if version > u64::from(FORMAT_VERSION) {
        return Err(HistoryFileLineError::TooNew { version });
    }
    if version == 0 {
        return Err(HistoryFileLineError::at_start(
            "format version 0 is invalid",
        ));
    }
    let header: Header = serde_json::from_str(line)?;
    match find_invalid_field(&header).or_else(|| check_header(&header)) {
        None => Ok(header),
        Some((field, what)) => Err(HistoryFileLineError::at_field(
            line,
            field,
            format!("{field}: {what}"),
        )),
    }
}

/// Returns the name of the first header field that has an invalid value, and the reason why it is invalid.
fn find_invalid_field(header: &Header) -> Option<(&'static str, String)> {
    // The name is printed to terminals.
    if header.scenario.chars().any(char::is_control) {
        let problem = "must not contain control characters".to_owned();
        return Some(("scenario", problem));
    }
    let members = header.members;
    if !(1..=MEMBERS_MAX).contains(&members) {
        return Some((
            "members",
            format!("must be 1 to {MEMBERS_MAX}, not {members}"),
        ));
    }
    let tokens = &header.tokens;
    for (field, value) in [
        ("ttl_ms", tokens.ttl_ms),
        ("per_user_max", tokens.per_user_max),
        ("total_max", tokens.total_max),
    ] {
        if value == 0 {
            return Some((field, "must be at least 1".to_owned()));
        }
    }
    if let Some(signed) = &header.signed {
        if signed.ttl_s == 0 {
            return Some(("ttl_s", "must be at least 1".to_owned()));
        }
        let is_unknown = |member: &&u64| !(1..=members).contains(*member);
        if let Some(member) = signed.verify_only.iter().find(is_unknown) {
            let what =
                format!("unknown member {member}: the header declares members 1 to {members}");
            return Some(("verify_only", what));
        }
    }
    if let Some(
        RecordedCompactionRetention::TimeMs(0) | RecordedCompactionRetention::Revisions(0),
    ) = header.retention
    {
        let what = "must be at least 1".to_owned();
        return Some(("retention", what));
    }
    if tokens.drift_ppm >= DRIFT_PPM_MAX {
        let what = format!("must be below {DRIFT_PPM_MAX}, not {}", tokens.drift_ppm);
        return Some(("drift_ppm", what));
    }
    None
}
