//! Tests that ordinary logs get the right result or a clear error, and never a false `ok`.

use crate::command_line::assert_output;
use flate2::{Compression, read::GzEncoder};
use std::fs;
use std::io::Read as _;

const TABLE: &str = "f,user,action,resource,start,end,allowed,error,node
grant,a,read,k,1.0,1.5,,,
read,a,read,k,2.0,2.5,true,,n1
revoke,a,read,k,3.0,3.5,,,
read,a,,k,5.0,5.5,TRUE,,n1
read,a,,k,7.0,7.5,false,,n1
";

const RANGE: &str = "still allowed after 1.4 s, denied after 4.1 s";

#[track_caller]
pub(crate) fn check(files: &[(&str, &[u8])], arguments: &str, code: i32, expected: &str) {
    let folder = tempfile::tempdir().unwrap();
    for (name, bytes) in files {
        fs::write(folder.path().join(name), bytes).unwrap();
    }
    assert_output(folder.path(), arguments, code, expected);
}

/// Returns the calls of `TABLE` as the logs of an administrator and a reader. `time` formats milliseconds.
fn logs(time: fn(u64) -> String) -> [String; 2] {
    let call = |f, ms, result| {
        let call = format!(
            r#""process": 0, "f": "{f}", "value": {{"user": "a", "action": "read", "resource": "k"}}"#
        );
        let (start, end) = (time(ms), time(ms + 500));
        format!(
            "{{{call}, \"type\": \"invoke\", \"time\": {start}}}\n{{{call}, \"type\": \"ok\", \"time\": {end}, \"allowed\": {result}}}\n"
        )
    };
    [
        call("grant", 1000, true) + &call("revoke", 3000, true),
        call("ask", 2000, true) + &call("ask", 5000, true) + &call("ask", 7000, false),
    ]
}

fn gzip(text: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    GzEncoder::new(text.as_bytes(), Compression::fast())
        .read_to_end(&mut bytes)
        .unwrap();
    bytes
}

#[test]
fn concatenated_logs_are_ordered_by_times_in_any_notation() {
    let notations: [fn(u64) -> String; 7] = [
        |ms| format!("{ms}000000"),
        |ms| format!("{}", 1_800_000_000_000 + ms * 1_000_000),
        |ms| format!("{}", 1_800_000_000_000 + ms),
        |ms| format!("{}.{:03}", ms / 1000, ms % 1000),
        |ms| format!("{ms}.0e-3"),
        |ms| format!("\"2026-05-01 12:00:0{}.{:03}\"", ms / 1000, ms % 1000),
        |ms| {
            format!(
                "\"2026-05-01T1{0}:00:0{0}.{1:03}+0{0}:00\"",
                ms / 1000,
                ms % 1000
            )
        },
    ];
    for time in notations {
        check(
            &[("h", logs(time).concat().as_bytes())],
            "check --max-staleness=1s h",
            1,
            RANGE,
        );
    }
}

#[test]
fn dates_of_common_loggers_are_read_with_their_zones() {
    let text = logs(|ms| format!("\"2026-05-01T12:00:0{}.{:03}Z\"", ms / 1000, ms % 1000)).concat();
    for (date, code, expected) in [
        ("2026-05-01 14:00:05 +0200 CEST m=+0.000012", 1, RANGE),
        ("2026-05-01 09:00:05.000 -0300 -03", 1, RANGE),
        ("2026-05-01 14:00:05.000 +02:00", 1, RANGE),
        ("2026-05-01 12:00:05,000 UTC", 1, RANGE),
        ("2026/05/01 12:00:05.000000 UTC", 1, RANGE),
        ("[01/May/2026:14:00:05 +0200]", 1, RANGE),
        ("01 May 2026 12:00:05.000 Z", 1, RANGE),
        ("Fri, 01 May 2026 12:00:05 GMT", 1, RANGE),
        ("Fri May 01 2026 14:00:05 GMT+0200 (CEST)", 1, RANGE),
        ("2026/05/01 12:00:05", 2, "h:7:1: the times mix"),
        ("2026-05-01 14:00:05 CEST", 2, "h:7:1: a time must be"),
        ("2026-05-01 12:00:05 UTC +2", 2, "h:7:1: a time must be"),
        ("2026-05-01 02:00:05 PM", 2, "h:7:1: a time must be"),
        ("05/01/2026 12:00:05", 2, "h:7:1: a time must be"),
        ("01/05/26 12:00:05 UTC", 2, "h:7:1: a time must be"),
        ("01-05-26 12:00:05 UTC", 2, "h:7:1: a time must be"),
    ] {
        let text = text.replace("2026-05-01T12:00:05.000Z", date);
        check(&[("h", text.as_bytes())], "check h", code, expected);
    }
}

#[test]
fn concatenated_files_may_each_have_a_byte_order_mark_and_a_header() {
    let (first, rest) = TABLE.split_at(TABLE.find("read,a,,k").unwrap());
    let second = "F,User,Action,Resource,Start,End,Allowed,Node,Error\n".to_owned()
        + &rest.replace(",,n1", ",n1,");
    let [admin, reader] = logs(|ms| format!("{ms}000000"));
    let numbered = |text: &str| text.replace('\n', ",2fa\n");
    for (first, second, code, expected) in [
        (first, &second, 1, "on n1: 1 tested, 1 late"),
        (
            first.trim_end(),
            &second,
            2,
            "h:4:1: the row holds a byte order mark",
        ),
        (&numbered(first), &numbered(&second), 1, RANGE),
        (&admin, &reader, 1, RANGE),
        (admin.trim_end(), &reader, 1, RANGE),
    ] {
        let text = format!("\u{feff}{first}\u{feff}{second}");
        check(&[("h", text.as_bytes())], "check h", code, expected);
    }
}

#[test]
fn word_for_an_empty_cell_is_a_name_only_where_the_call_needs_one() {
    let table = "f,user,role,action,resource,value,start,end,allowed,error,node
grant,a,?,read,k,?,1.0,1.5,?,?,?
read,a,?,?,k,?,2.0,2.5,true,?,?
revoke,a,?,read,k,?,3.0,3.5,?,?,?
read,a,?,?,k,?,4.0,4.5,?,?,?
read,a,?,?,k,?,5.0,?,false,?,?
read,a,?,?,k,?,7.0,7.5,false,?,?";
    let expected = "1 allowed, 1 denied, 2 unknown";
    for word in [
        "NULL", "null", "\\N", "NA", "#N/A", "NaN", "None", "<nil>", "-",
    ] {
        check(
            &[("h", table.replace('?', word).as_bytes())],
            "check h",
            0,
            expected,
        );
        let named = table.replace('?', "").replace(",a,", &format!(",{word},"));
        check(&[("h", named.as_bytes())], "check h", 0, expected);
    }
    let text = table.replace("?,2.0", "NA,2.0").replace('?', "");
    check(&[("h", text.as_bytes())], "check h", 1, "returned \"NA\"");
    let text = "f,user,action,resource,value,start,end,allowed,node
        grant,a,read,k,NULL,1.0,1.5,true,NA
        read,a,read,k,NULL,2.0,2.5,true,NA
        read,b,read,k,NULL,3.0,3.5,false,EU";
    check(&[("h", text.as_bytes())], "check h", 0, "on NA: 1 tested");
    let login = b"f,user,password,start,end\nlogin,a,none,1.0,1.5";
    check(&[("h", login)], "check h", 1, "with password none");
}

#[test]
fn unit_that_cannot_be_detected_is_asked_for() {
    let text = logs(|ms| ms.to_string()).concat();
    let files = [("h", text.as_bytes())];
    check(&files, "check --allow-stale=1s h", 2, "--time-unit");
    check(&files, "check --allow-stale=1s --time-unit ms h", 1, RANGE);
    check(&files, "check --clock-tolerance 1ms h", 2, "--time-unit");
    let text = text.replace("grant", "revoke");
    check(
        &[("h", text.as_bytes())],
        "check --allow-stale=1s h",
        1,
        "violation",
    );
    let login = b"{:process 0 :type :invoke :f :login :value {:user a :ttl 1} :time 5}";
    check(&[("h", login)], "check h", 2, "--time-unit");
    let text = logs(|ms| format!("{}", 1_800_000_000_000_000 + ms * 1000)).concat();
    check(
        &[("h", text.as_bytes())],
        "check --max-staleness=1s h",
        2,
        "--time-unit",
    );
}

#[test]
fn merged_files_are_checked_within_the_tolerance_of_their_clocks() {
    let [admin, reader] = logs(|ms| format!("{ms}000000"));
    let files = [("a", admin.as_bytes()), ("b", reader.as_bytes())];
    for (arguments, code, expected) in [
        (
            "check --merge b a",
            1,
            "a: process 0: revoke read on k from a (lines 3 to 4)",
        ),
        (
            "check --merge --clock-tolerance 100ms a b",
            1,
            "still allowed after 1.3 s, denied after 4.2 s",
        ),
        (
            "check --merge --clock-tolerance 2s a b",
            5,
            "clocks within 2s, 5 calls: undecided history: a change was not tested",
        ),
        ("check --merge --model kv a b", 2, "only the model auth"),
        ("report --merge a b", 0, "page: a.html"),
        ("report a b", 2, "use --merge"),
    ] {
        check(&files, arguments, code, expected);
    }
}

#[test]
fn table_is_read_as_programs_and_spreadsheets_save_it() {
    let german = TABLE
        .replace(',', ";")
        .replace('.', ",")
        .replace('\n', "\r\n");
    for bytes in [
        TABLE.into(),
        format!("\u{feff}Calls\r\n{german};;\r\n").into(),
        TABLE.replace(',', "\t").into(),
        TABLE.replace(',', ", ").into(),
        String::from_iter(
            TABLE
                .lines()
                .map(|it| format!("\"{}\"\n", it.replace(',', "\", \""))),
        )
        .replace("\"k\"", "\"k\"\", \"\"l\"")
        .into(),
        gzip(TABLE),
    ] {
        check(
            &[("h.csv", &bytes)],
            "check .",
            1,
            &format!("on n1: 1 tested, 1 late: {RANGE}"),
        );
    }
}

#[test]
fn flaws_of_a_log_are_named() {
    for (old, new, code, expected) in [
        (
            "TRUE,",
            ",Forbidden for s3cret",
            5,
            "ignored errors: 1 forbidden (first on line 5)",
        ),
        (
            "TRUE,",
            "false,Forbidden",
            0,
            "1 allowed, 2 denied, 0 unknown, 0 ignored",
        ),
        ("TRUE,", "false,timeout", 0, "1 denied, 1 unknown"),
        ("TRUE,", ",", 0, "1 denied, 1 unknown"),
        ("5.0,5.5", "3.4,5.5", 0, ": ok"),
        ("5.0,5.5", "3.5,5.5", 5, "the times are too coarse"),
        (
            "5.0,5.5",
            "8.0,8.5",
            1,
            "access that ended and came back: 1; the first on n1",
        ),
        (
            "revoke,a,read",
            "revoke,a,READ",
            1,
            "revocations that matched no grant: 1",
        ),
        (",node", ",host", 1, "unknown fields: host"),
        (
            "5.0,5.5",
            "5.0,4.5",
            2,
            "h:5:1: the time of this response is before",
        ),
        ("5.0,", "noon,", 2, "h:5:1: a time must be"),
        ("5.0,", "2026-05-01T12:00:00Z,", 2, "h:5:1: the times mix"),
        (
            "TRUE",
            "maybe",
            2,
            "h:5:1: `:allowed` must be true or false",
        ),
        ("TRUE,", "TRUE", 2, "h:5:1: the row has 8 cells"),
        ("true,,n1", "true,,\"n1", 2, "h:3:1: unclosed"),
        (TABLE, "f,start,end", 5, "as auth, 0 calls: undecided"),
        ("5.0,5.5", "1.8e9,1.8e12", 2, "h:5:1: the times seem to mix"),
        (".", ".0e-20", 2, "h:1:1: all times are equal"),
        (".5", ".0", 1, "seconds, in steps of 1s"),
        (".5", ".000001", 1, "the unit of the times is uncertain"),
        ("f,user", "f,name", 2, "`grant` needs exactly one of `user`"),
        ("revoke", "grant", 1, "denied on n1 (line 6)"),
        (TABLE, r#"{"resource": "k"}"#, 2, "the call has no `f`"),
        (TABLE, r#"{"f": "read", "user": "a"}"#, 2, "has no `start`"),
        (".", "", 2, "cannot detect the unit"),
    ] {
        check(
            &[("h", TABLE.replace(old, new).as_bytes())],
            "check h",
            code,
            expected,
        );
    }
}

#[test]
fn outcome_of_a_row_is_not_guessed() {
    let call = ":user a :action read :resource k";
    for (fields, code, expected) in [
        (":f ask :status 403", 2, "`status` is not read"),
        (":f ask :result s3cret", 2, "`result` is not read"),
        (":f ask :Alowed false", 2, "`Alowed` is not read"),
        (":f revoke :http_code 504", 2, "`http-code` is not read"),
        (":f ask :status 200 :latency-ms 403", 0, "2 allowed"),
        (":f ask :status 403 :allowed false", 1, "P3"),
        (":f ask :error Unauthorized", 5, "look like denials"),
        (":f ask :error status=403", 5, "look like denials"),
        (":f ask :error {:code 403}", 5, "look like denials"),
        (":f ask :error 401 :allowed false", 1, "P3"),
        (":f ask :error None :allowed false", 1, "P3"),
        (":f ask :error s3cret", 0, "outcomes: 1 (first on line 4)"),
        (
            ":f ask :type fail :error \"outdated-token\"",
            0,
            "1 outdated-token",
        ),
        (":f ask :error Forbidden :type ok", 2, "a denial must have"),
        (":f grant :error \"timeout after 403 ms\"", 0, "1 unknown"),
    ] {
        let rows = (0..).zip([":f ask :allowed false", ":f grant", ":f ask", fields]);
        let text = String::from_iter(
            rows.map(|(at, it)| format!("{{{it} {call} :start {at}.0 :end {at}.5}}\n")),
        );
        check(&[("h", text.as_bytes())], "check h", code, expected);
    }
}

#[test]
fn equal_times_order_only_a_process_whose_calls_never_overlap() {
    let table = TABLE
        .replace("node", "process")
        .replace("3.5,,,", "5.0,,,n1");
    check(&[("h", table.as_bytes())], "check h", 1, "P2");
    let table = table.replace("2.5", "4.0");
    check(&[("h", table.as_bytes())], "check h", 5, "too coarse");
}

#[test]
fn row_with_a_huge_name_is_checked() {
    let name = "k".repeat(4 << 20);
    let call = format!(r#""user": "a", "action": "read", "resource": "{name}""#);
    let rows =
        ["grant", "ask"].map(|f| format!(r#"{{"f": "{f}", {call}, "start": 1.0, "end": 2.0}}"#));
    check(
        &[("h", rows.concat().as_bytes())],
        "check h",
        5,
        "1 allowed",
    );
}

#[test]
fn history_in_which_no_revocation_succeeded_is_undecided() {
    for error in ["3.5,,denied", "3.5,,timeout"] {
        let text = TABLE.replace("7.0,7.5", "0.0,0.5").replace("3.5,,", error);
        check(
            &[("h", text.as_bytes())],
            "check h",
            5,
            "every revocation failed",
        );
    }
}

#[test]
fn compressed_run_of_jepsen_with_a_clock_in_its_log_is_read() {
    let log =
        gzip("INFO jepsen.util: [ 10 ] 0 :invoke :read nil\nINFO jepsen.util: 20 0 :ok :read 1\n");
    check(
        &[("jepsen.log.gz", &log), ("results.edn", b"{}")],
        "check .",
        1,
        "violation LIN",
    );
    check(
        &[("h", &log[..log.len() - 4])],
        "check h",
        2,
        "h: the gzip data is truncated",
    );
    check(
        &[("h", b"PK\x03\x04\x14\0\0\0\x08\0\xa3\x9c")],
        "check h",
        2,
        "not text",
    );
}

#[test]
fn empty_error_does_not_hide_an_allowed_read() {
    let call = r#""user": "a", "action": "read", "resource": "k""#;
    for (is_allowed, error, code, expected) in [
        (true, r#""N/A""#, 1, "P2"),
        (true, "[]", 1, "P2"),
        (true, "{}", 1, "P2"),
        (true, r#"{"String": "", "Valid": false}"#, 1, "P2"),
        (
            true,
            r#"{"String": "s3cret", "Valid": true}"#,
            5,
            "1 unknown",
        ),
        (
            true,
            r#""s3cret""#,
            5,
            "or a returned value: 1 (first on line 5)",
        ),
        (false, "{}", 0, "1 denied, 1 unknown"),
    ] {
        let last = format!(r#""ask", "allowed": {is_allowed}, "error": {error}"#);
        let calls = [
            r#""grant""#,
            r#""ask""#,
            r#""revoke""#,
            r#""ask", "allowed": false"#,
            &last,
        ];
        let text = String::from_iter((1..).zip(calls).map(|(at, f)| {
            format!("{{\"f\": {f}, {call}, \"start\": {at}.0, \"end\": {at}.5}}\n")
        }));
        check(
            &[("h", text.as_bytes())],
            "check --max-staleness=1s h",
            code,
            expected,
        );
    }
}

#[test]
fn advice_for_whole_seconds_leads_to_a_verdict() {
    let table = "f,user,action,resource,start,end,allowed
        grant,a,read,k,1800000001,1800000001,
        ask,a,read,k,1800000004,1800000004,true
        revoke,a,read,k,1800000007,1800000007,
        ask,a,read,k,1800000007,1800000007,false
        ask,a,read,k,1800000009,1800000009,false";
    let files = [("h", table.as_bytes())];
    let advice = "--clock-tolerance 1s\n    with that tolerance, the bound needs a denial that begins at least 2 s";
    check(&files, "check --max-staleness=1s h", 5, advice);
    check(
        &files,
        "check --max-staleness=1s --clock-tolerance 1s h",
        0,
        ": ok",
    );
}

#[test]
fn milliseconds_with_fractions_cause_a_warning() {
    let text = logs(|ms| format!("{ms}.25")).concat();
    let files = [("h", text.as_bytes())];
    check(&files, "check h", 1, "the unit of the times is uncertain");
    check(&files, "check --max-staleness=9000s h", 0, ": ok");
}
