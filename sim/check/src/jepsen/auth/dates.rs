//! Parses dates as ISO 8601 and common loggers write them.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::fmt::strtime::BrokenDownTime;

/// Layouts that may be followed by a zone. Those in which the day could be taken for the month are left out.
/// A comma is read as a full stop, because it may begin the fraction.
const LAYOUTS: [&str; 7] = [
    "%Y-%m-%d %H:%M:%S%.f",     // Go's `Time`, Ruby, PostgreSQL, Serilog
    "%Y-%m-%dT%H:%M:%S%.f",     // ISO 8601 with a space before the zone
    "%Y/%m/%d %H:%M:%S%.f",     // Go's `log`, nginx's error log
    "%d/%b/%Y:%H:%M:%S%.f",     // the Common Log Format
    "%d %b %Y %H:%M:%S%.f",     // Redis
    "%a. %d %b %Y %H:%M:%S%.f", // HTTP and mail
    "%a %b %d %Y %H:%M:%S%.f",  // JavaScript's `Date`
];

/// Returns the nanoseconds since 1970, and whether `text` has a zone. Without one, it is in UTC.
pub(super) fn parse(text: &str) -> Option<(i128, bool)> {
    if let Ok(time) = text.parse::<Timestamp>() {
        return Some((time.as_nanosecond(), true));
    }
    let text = text
        .strip_prefix('[')
        .map_or(text, |it| it.trim_end_matches(']'));
    let iso = text.parse::<DateTime>().ok().filter(|_| text.contains(':'));
    let text = &text.replace(',', ".");
    let in_layout = |layout| {
        let (time, length) = BrokenDownTime::parse_prefix(layout, text).ok()?;
        // `%Y` also takes two digits, such as the day in 09/05/26.
        let time = time.to_datetime().ok().filter(|it| it.year() >= 1000)?;
        Some((time, text.get(length..)?))
    };
    let (local, rest) = match LAYOUTS.into_iter().find_map(in_layout) {
        Some((local, rest)) if iso.is_none() || rest.contains(['+', '-', 'Z']) => (local, rest),
        _ => (iso?, ""),
    };
    // Only the offset counts. Go adds the name of the zone and its monotonic clock.
    let offset = match Vec::from_iter(rest.split_whitespace())[..] {
        [] | ["UTC" | "GMT"] => "Z",
        [offset, ..] => offset.trim_start_matches("GMT"),
    };
    let time: Timestamp = format!("{local}{offset}").parse().ok()?;
    offset
        .starts_with(['+', '-', 'Z'])
        .then_some((time.as_nanosecond(), !rest.is_empty()))
}
