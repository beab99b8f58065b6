//! Tests of invalid input: every defect is reported with its position, and no input causes a crash.

mod formats;

use super::{DataModel, JepsenHistory};
use std::path::Path;

fn read_result(text: &[u8], object: Option<DataModel>) -> String {
    match JepsenHistory::read(Path::new("file"), text, object) {
        Ok(recording) => format!("{} calls", recording.len()),
        Err(error) => error.to_string(),
    }
}

/// Invalid file contents, each with the expected start of its error message.
const DEFECTS: [(&str, &str); 25] = [
    (
        "0 :invoke :read [0 nil]\n0 :ok :read [1 1]",
        "file:2:14: the call was invoked for the key `0` but completed for `1`",
    ),
    (
        "0 :invoke :read [0 nil]\n0 :ok :read 1",
        "file:2:13: expected `[key value]`",
    ),
    (
        "0 :invoke :read nil0 :ok :read 9",
        "file:1:22: unexpected `:ok :read 9` after the value",
    ),
    (
        "0 :invoke :append [0 1]\n1 :invoke :get [0 nil]\n1 :ok :get [0 [1]]",
        "file:3:15: the model kv appends to strings",
    ),
    ("", "file:1:1: the file is empty"),
    (" \n", "file:1:1: the file is empty"),
    ("seeds = [1]", "file:1:1: unrecognised format: expected"),
    (
        "{:type :invoke, :f :read}",
        "file:1:1: the event has no `:process`",
    ),
    (
        "{:process 0 :f :read}",
        "file:1:1: the event has no `:type`",
    ),
    (
        "{:process 0 :type :invoke}",
        "file:1:1: the event has no `:f`",
    ),
    (
        "{:process 0 :type :begun :f :read}",
        "file:1:19: unknown type `:begun`; expected :invoke, :ok, :fail or :info",
    ),
    (
        "{:process 0 :type :invoke :f :increment}",
        "file:1:30: the model register does not support `:increment`, only :read, :write",
    ),
    (
        "{:process 0 :process 1}",
        "file:1:13: duplicate key `:process`",
    ),
    (
        "{:process}",
        "file:1:2: `:process` has no value in this map",
    ),
    (
        "[{:process 0 :type :ok :f :read}",
        "file:1:1: unclosed bracket or string",
    ),
    (
        "{:process 0 :type \"ok",
        "file:1:19: unclosed bracket or string",
    ),
    (
        "{:process 0\n :type [:ok",
        "file:2:8: unclosed bracket or string",
    ),
    (
        "{:process 0, :type :ok, :f :read}",
        "file:1:1: process 0 completes a call that it never invoked",
    ),
    (
        "{:process 0 :type :invoke :f :write}",
        "file:1:1: the event has no `:value`",
    ),
    (
        "{:process 0 :type :invoke :f :cas}",
        "file:1:1: `:cas` needs an expected and a new value",
    ),
    (
        "{:process 0 :type :invoke :f :cas :value [1 2 3]}",
        "file:1:42: `:cas` needs an expected and a new value",
    ),
    (
        "{:process 0 :type :invoke :f :read} 7",
        "file:1:37: an event must be a map, not `7`",
    ),
    (
        "{:process 0 :type :invoke :f :read} }",
        "file:1:37: unmatched `}`",
    ),
    (
        "INFO jepsen.util - 0 :invoke",
        "file:1:29: expected a value",
    ),
    (
        "INFO jepsen.util - 0 :invoke :read\n0 :ok :read 1",
        "file:2:1: `0 :ok :read 1` is not a log line",
    ),
];

#[test]
fn each_syntax_or_content_error_is_reported_with_its_position() {
    let begin = "{:process 0, :type :invoke, :f :read}\n";
    for (text, expected) in DEFECTS {
        let actual = read_result(text.as_bytes(), None);
        assert!(actual.starts_with(expected), "{text}: {actual}");
    }
    let rows = [
        (
            begin,
            "file:2:1: process 0 invokes a call while its previous call is still in progress",
        ),
        (
            "{:process 0, :type :ok, :f :write}",
            "file:2:28: process 0 completes `:write`, but it invoked `:read`",
        ),
        (
            "{:process 0, :type :ok, :f :read}",
            "file:2:1: the event has no `:value`",
        ),
        (
            "{:process 0, :type :ok, :f",
            "file:2:1: unclosed bracket or string",
        ),
    ];
    for (text, expected) in rows {
        let actual = read_result(format!("{begin}{text}").as_bytes(), None);
        assert!(actual.starts_with(expected), "{text}: {actual}");
    }
    let changed =
        "{:process 0 :type :invoke :f :write :value 1}{:process 0 :type :ok :f :write :value 2}";
    assert!(
        read_result(changed.as_bytes(), None)
            .contains("was invoked with `1` but completed with `2`")
    );
    let shuffled =
        "{:process 0 :type :invoke :f :read :index 7}{:process 1 :type :invoke :f :read :index 6}";
    assert!(
        read_result(shuffled.as_bytes(), None).contains("file:1:45: `:index` does not increase")
    );
}

#[test]
fn jepsen_history_with_an_unsupported_operation_is_rejected() {
    let text = b"{:process 0 :type :invoke :f :cas :value [1 2]}";
    assert_eq!(
        read_result(text, Some(DataModel::Register)),
        "file:1:30: the model register does not support `:cas`, only :read, :write; the model cas-register does"
    );
    assert_eq!(read_result(text, Some(DataModel::CasRegister)), "1 calls");
}

#[test]
fn utf16_and_binary_input_is_rejected() {
    let utf_16: Vec<u8> = "\u{feff}{:process 0}"
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    assert_eq!(
        read_result(&utf_16, None),
        "file:1:1: the text is in UTF-16; save it in UTF-8"
    );
    assert_eq!(
        read_result(b"{:process\n \xff", None),
        "file:2:2: not text: the bytes are not UTF-8"
    );
    assert!(read_result(&[0; 100], None).starts_with("file:1:1: unrecognised format"));
}

#[test]
fn deep_nesting_is_rejected_without_stack_overflow() {
    for (open, close) in [
        ("[", "]"),
        ("{:a ", "}"),
        ("#_", " 1"),
        ("#t ", "1"),
        ("#{", "}"),
        ("(", ")"),
    ] {
        for close in ["", close] {
            let (open, close) = (open.repeat(100_000), close.repeat(100_000));
            let actual = read_result(format!("{{:process {open}{close}").as_bytes(), None);
            assert!(
                actual.contains("values are nested more than 100 levels deep"),
                "{actual}"
            );
        }
    }
}

#[test]
fn truncated_or_corrupted_input_never_causes_a_panic() {
    let text = "[{:process 0, :type :invoke, :f :cas, :value [1 \"\\u00e9\\n\"]}\n\
                #op{:process 0, :type :ok, :f :cas, :value #{1, [:a \\b]}, :time 1.5e3} ; é\n]";
    let text = text.as_bytes();
    let special_bytes = b"[](){}#_\\\"; \n:^0\xff";
    for at in 0..text.len() {
        read_result(&text[..at], None);
        read_result(&text[at..], None);
        for byte in special_bytes {
            let mut changed = text.to_vec();
            changed[at] = *byte;
            read_result(&changed, None);
            changed.insert(at, *byte);
            read_result(&changed, None);
        }
    }
}

#[test]
fn irregular_events_do_not_change_the_verdict() {
    use gatehouse_judge::verdict::VerdictKind;
    let nil_response = "0 :invoke :write [0 1]\n0 :ok :write nil\n0 :invoke :read [0 nil]\n0 :ok :read [0 1]\n\
                        0 :invoke :read [1 nil]\n0 :ok :read nil";
    let empty_transaction = "0 :invoke :write [[:w :x 1]]\n0 :ok :write [[:w :x 1]]\n0 :invoke :read []\n0 :ok :read []";
    let missing_colon = "0 :invoke :read nil\n:nemesis :info :start nil\n0 ok :read 9";
    let kind = |text: &str| {
        let history = JepsenHistory::read(Path::new("file"), text.as_bytes(), None);
        history.map(|history| history.judge_briefly()).ok()
    };
    assert_eq!(kind(nil_response), Some(VerdictKind::Ok));
    let versions = "0 :invoke :write [0 [nil 3]]\n0 :ok :write nil\n0 :invoke :read [0 [nil nil]]\n0 :ok :read [0 [1 3]]";
    assert_eq!(kind(versions), Some(VerdictKind::Ok));
    assert_eq!(
        kind("0 :invoke :acquire [1 nil]\n0 :ok :acquire 17"),
        Some(VerdictKind::Ok)
    );
    assert_eq!(kind(empty_transaction), Some(VerdictKind::Ok));
    assert_eq!(kind(missing_colon), Some(VerdictKind::Violation));
}
