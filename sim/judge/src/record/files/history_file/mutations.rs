//! Tests that corrupt a recorded history file: they truncate it, swap, duplicate or drop lines, and flip bits. A
//! corruption that changes the order of events must give an error with a position. No corruption may make the reader or
//! the checker panic.

use super::*;
use crate::judgement::verdict_of;
use crate::record::validation::ensure_checkable;
use crate::verdict::VerdictKind;

/// Returns the bytes of a short history file that the simulator recorded. The cluster in this history has one member,
/// and auth is enabled. One client logs in, puts a key and gets a key.
fn recorded() -> Vec<u8> {
    let bytes = include_bytes!("testdata/short.jsonl").to_vec();
    let history = load_history_from(Path::new("h"), bytes.as_slice(), &|_| None).unwrap();
    assert_eq!(verdict_of(&history).kind, VerdictKind::Ok);
    bytes
}

/// Loads a history from `bytes`. If loading fails, asserts that the error has a line and a column, and returns `None`.
fn try_load(bytes: &[u8]) -> Option<History> {
    match load_history_from(Path::new("h"), bytes, &|_| None) {
        Ok(history) => Some(history),
        Err(error) => {
            let text = error.to_string();
            let mut parts = text.splitn(4, ':');
            assert_eq!(parts.next(), Some("h"), "{text}");
            for position in parts.by_ref().take(2) {
                assert!(position.parse::<usize>().unwrap() > 0, "{text}");
            }
            assert!(parts.next().unwrap().len() > 10, "{text}");
            None
        }
    }
}

fn lines(bytes: &[u8]) -> Vec<&[u8]> {
    bytes.split_inclusive(|byte| *byte == b'\n').collect()
}

/// Returns the `at_us` field of a line, if it has one.
fn time(line: &[u8]) -> Option<u64> {
    let value: serde_json::Value = serde_json::from_slice(line).unwrap();
    value.get("at_us").and_then(serde_json::Value::as_u64)
}

#[test]
fn file_truncated_at_any_byte_is_rejected() {
    let file = recorded();
    let without_newline = file.len() - 1;
    assert!(try_load(&file[..without_newline]).is_some());
    for length in 0..without_newline {
        assert!(
            try_load(&file[..length]).is_none(),
            "cut after {length} bytes"
        );
    }
}

#[test]
fn history_file_with_timestamps_out_of_order_is_rejected() {
    let file = recorded();
    let original = lines(&file);
    let mut rejected = 0;
    for one in 0..original.len() {
        for other in one + 1..original.len() {
            let mut swapped = original.clone();
            swapped.swap(one, other);
            let read = try_load(&swapped.concat());
            // Events with the same timestamp may appear in any consistent order.
            let may_be_valid =
                time(original[one]).is_some() && time(original[one]) == time(original[other]);
            assert!(read.is_none() || may_be_valid, "lines {one} and {other}");
            if let Some(history) = &read {
                // A history that the reader accepts must also be well-formed for the checker.
                assert!(ensure_checkable(history).is_ok(), "lines {one} and {other}");
            }
            rejected += u64::from(read.is_none());
        }
    }
    assert!(rejected > 100, "{rejected}");
}

#[test]
fn duplicated_or_missing_line_is_rejected() {
    let file = recorded();
    let original = lines(&file);
    for at in 0..original.len() {
        let mut doubled = original.clone();
        doubled.insert(at, original[at]);
        assert!(try_load(&doubled.concat()).is_none(), "line {at} twice");
        let mut lost = original.clone();
        lost.remove(at);
        assert!(try_load(&lost.concat()).is_none(), "without line {at}");
    }
}

#[test]
fn corrupted_bytes_never_cause_a_panic() {
    let file = recorded();
    let mut rejected = 0;
    for at in 0..file.len() {
        let bit = 1 << (at % 7);
        for byte in [file[at] ^ bit, 0, 0xff] {
            let mut damaged = file.clone();
            damaged[at] = byte;
            match try_load(&damaged) {
                None => rejected += 1,
                Some(history) => {
                    assert!(
                        byte != 0 && byte != 0xff,
                        "a file with a non-text byte at offset {at} was accepted"
                    );
                    assert!(ensure_checkable(&history).is_ok(), "byte {at}");
                    let _any = verdict_of(&history);
                }
            }
        }
    }
    assert!(rejected > 2 * file.len(), "{rejected}");
}
