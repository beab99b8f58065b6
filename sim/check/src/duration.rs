//! Parses and formats the durations of the command line, such as `1s 500ms`.

use jiff::fmt::friendly::{Designator, SpanParser, SpanPrinter};
use std::time::Duration;

/// # Errors
/// Returns a message if `text` is not a duration.
pub fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    match text {
        "0" => Ok(Duration::ZERO),
        _ => (SpanParser::new().parse_unsigned_duration(text))
            .map_err(|_| "expected a duration such as 300ms, 2.5s or 1h30m"),
    }
}

pub(crate) fn format_duration(duration: Duration) -> String {
    let printer = SpanPrinter::new().designator(Designator::HumanTime);
    printer.unsigned_duration_to_string(&duration)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printed_duration_is_accepted_as_an_option() {
        for text in ["0s", "100ns", "5us", "1s 500ms", "2h 30m"] {
            assert_eq!(
                parse_duration(text).map(format_duration).as_deref(),
                Ok(text)
            );
        }
        assert_eq!(parse_duration("2.5s"), Ok(Duration::from_millis(2500)));
        for wrong in ["", "5", "-1s", "soon"] {
            assert!(parse_duration(wrong).is_err(), "{wrong}");
        }
    }
}
