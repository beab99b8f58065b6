//! Parses durations in etcd's (Go's) syntax, such as `1h30m`, `1.5h` and `300ms`.

use jiff::SpanRelativeTo;
use jiff::fmt::friendly::SpanParser;
use std::time::Duration;

/// The units that a duration may use, each with its length in nanoseconds. The parser picks the first unit that matches
/// the start of the text. `ms` must therefore be listed before `m`.
const UNITS: [(&str, u128); 8] = [
    ("ns", 1),
    ("us", 1_000),
    ("µs", 1_000),
    ("μs", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60_000_000_000),
    ("h", 3_600_000_000_000),
];

/// Maximum number of digits after the decimal point that are read from a duration such as `1.5h`. Further digits are
/// ignored. They amount to less than one nanosecond even for the largest unit, hours.
const DECIMALS_MAX: usize = 13;

/// Parses a duration in Go's syntax, or in a longer form such as `2days` or `1h 30min`.
///
/// # Errors
/// Returns a message that explains the problem if `text` is not a duration, or if the duration is too long.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let parse_long_form = || {
        let span = SpanParser::new().parse_span(text).ok()?;
        let time = span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
        u128::try_from(time.as_nanos()).ok()
    };
    let nanos = parse_go_duration(text)
        .or_else(parse_long_form)
        .ok_or("must be a duration such as 1h30m, 1.5h or 300ms")?;
    // Like etcd, accept at most `i64::MAX` nanoseconds, which is 292 years.
    match i64::try_from(nanos) {
        Ok(nanos) => Ok(Duration::from_nanos(nanos.unsigned_abs())),
        Err(_) => Err("is too long".to_owned()),
    }
}

/// Parses a duration in Go's syntax into nanoseconds.
fn parse_go_duration(text: &str) -> Option<u128> {
    let mut rest = text.strip_prefix('+').unwrap_or(text);
    if rest == "0" {
        return Some(0);
    }
    let mut nanos = None;
    while !rest.is_empty() {
        let (part, after) = parse_component(rest)?;
        (rest, nanos) = (after, Some(nanos.unwrap_or(0_u128).saturating_add(part)));
    }
    nanos
}

/// Parses the first number and unit of a duration, such as `1h` in `1h30m`. Returns that part in nanoseconds, and the
/// rest of the text.
fn parse_component(text: &str) -> Option<(u128, &str)> {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.')?;
    let (number, rest) = text.split_at(end);
    let (unit, nanos) = UNITS.iter().find(|(unit, _)| rest.starts_with(unit))?;
    let (whole, decimals) = number.split_once('.').unwrap_or((number, ""));
    if decimals.contains('.') || (whole.is_empty() && decimals.is_empty()) {
        return None;
    }
    let decimals = &decimals[..decimals.len().min(DECIMALS_MAX)];
    let count = |digits: &str| match digits {
        "" => Some(0),
        digits => digits.parse::<u128>().ok(),
    };
    let parts_in_one = 10_u128.pow(u32::try_from(decimals.len()).ok()?);
    let part = count(decimals)? * nanos / parts_in_one;
    let sum = count(whole)?.saturating_mul(*nanos).saturating_add(part);
    Some((sum, &rest[unit.len()..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_parsed_as_in_etcd() {
        for (text, millis) in [
            ("0", 0),
            ("0s", 0),
            ("300ms", 300),
            ("5m0s", 300_000),
            ("1h30m", 5_400_000),
            ("1.5h", 5_400_000),
            (".5s", 500),
            ("1.s", 1_000),
            ("+2s", 2_000),
            ("5000000000ns", 5_000),
            ("1h 30min", 5_400_000),
            ("2days", 172_800_000),
        ] {
            assert_eq!(duration(text), Ok(Duration::from_millis(millis)), "{text}");
        }
        assert_eq!(
            duration("1.0000000001h"),
            Ok(Duration::from_nanos(3_600_000_000_360))
        );
    }

    #[test]
    fn malformed_and_overflowing_durations_are_rejected() {
        let form = "must be a duration such as 1h30m, 1.5h or 300ms";
        for (text, reason) in [
            ("", form),
            ("5", form),
            ("s", form),
            (".s", form),
            ("1..5s", form),
            ("-1s", form),
            ("soon", form),
            ("200000days", "is too long"),
            ("9999999h", "is too long"),
            ("99999999999999999999999999999999999999999999h", form),
        ] {
            assert_eq!(duration(text), Err(reason.to_owned()), "{text}");
        }
    }
}
