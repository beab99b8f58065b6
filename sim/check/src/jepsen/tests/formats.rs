//! Tests of the files that a run of Jepsen leaves behind, and of the models `mutex` and `multi-register`.

use crate::jepsen::JepsenHistory;
use std::path::Path;

/// Checks the Jepsen history in `text`. Returns a line with the detected format, the detected model and the kind of
/// verdict, or the error message if the history cannot be read.
fn check(text: &str) -> String {
    match JepsenHistory::read(Path::new("file"), text.as_bytes(), None) {
        Ok(history) => format!(
            "{}, {}: {}",
            history.format.name(),
            history.model.name(),
            history.judge().kind.word()
        ),
        Err(error) => error.to_string(),
    }
}

/// Returns a history in the format of `history.txt`. Register 0 is set to 1 and then to 2, and a final read returns the
/// value of the parameter `read`.
fn register_events(read: u8) -> String {
    format!(
        "0\t:invoke\t:write\t[0 1]\n0\t:ok\t:write\t[0 1]\n:nemesis\t:info\t:start\tnil\n\
         0\t:invoke\t:cas\t[0 [1 2]]\n0\t:ok\t:cas\t[0 [1 2]]\n\
         2\t:invoke\t:cas\t[0 [2 3]]\n2\t:fail\t:cas\t[0 [2 3]]\t[:temporarily-unavailable no leader (\n\
         1\t:invoke\t:read\t[0 nil]\n1\t:ok\t:read\t[0 {read}]\n"
    )
}

#[test]
fn jepsen_history_in_text_format_gets_the_expected_verdict() {
    assert_eq!(
        check(&register_events(2)),
        "Jepsen's text, cas-register: ok"
    );
    assert_eq!(
        check(&register_events(1).replace('\n', "\r\n")),
        "Jepsen's text, cas-register: violation"
    );
    assert_eq!(
        check(&register_events(2).replace("(\n", "(\n\tat a stack trace\n")),
        "Jepsen's text, cas-register: ok"
    );
    assert!(
        check("0 :invoke :read nil\n0 ok read 1")
            .starts_with("file:2:1: expected a process, a type")
    );
}

#[test]
fn jepsen_log_parser_skips_unrelated_multi_line_messages() {
    for prefix in [
        "10:00:00{GMT}\tINFO\t[jepsen worker 0] jepsen.util: ",
        "INFO [10:00] jepsen worker 0 - jepsen.print ",
    ] {
        let log = |read: u8| {
            let events = register_events(read);
            let events = events.lines().map(|line| format!("{prefix}{line}\n"));
            format!(
                "INFO jepsen.core: Running test:\n{}{prefix}Relative time begins now\n{}\
                 \tat jepsen.util$real_pmap.invoke(util.clj:70)\nINFO jepsen.core: {{:op\n {{:type :ok,\n :f :read}}}}\n",
                " :option 1\n".repeat(200),
                String::from_iter(events)
            )
        };
        assert_eq!(check(&log(2)), "Jepsen's log, cas-register: ok");
        assert_eq!(check(&log(1)), "Jepsen's log, cas-register: violation");
    }
}

#[test]
fn edn_history_mentioning_a_logger_name_is_not_mistaken_for_a_jepsen_log() {
    let text = r#"{:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value 1 :note "jepsen.util"}"#;
    assert_eq!(check(text), "EDN, register: violation");
}

#[test]
fn json_events_are_read_from_an_array_or_from_one_object_per_line() {
    let events = |read: &str| {
        [
            r#"{"process":0,"type":"invoke","f":"read","value":null}"#.to_owned(),
            r#"{"process":0,"type":"ok","f":"read","value":null}"#.to_owned(),
            r#"{"process":"nemesis","type":"info","f":"start","value":{"n1":["n2"]}}"#.to_owned(),
            r#"{ "process": 0, "type": "invoke", "f": "write", "value": "a:\ud83d\ude00" }"#
                .to_owned(),
            r#"{"process":0,"type":"ok","f":"write","value":"a:\ud83d\ude00"}"#.to_owned(),
            r#"{"process":1,"type":"invoke","f":"read","value":null}"#.to_owned(),
            format!(r#"{{"process":1,"type":"ok","f":"read","value":{read}}}"#),
        ]
    };
    assert_eq!(
        check(&format!("[{}]", events("\"a:😀\"").join(","))),
        "JSON, register: ok"
    );
    assert_eq!(
        check(&events("null").join("\n")),
        "JSON, register: violation"
    );
    assert_eq!(
        check("[\n{\"process\":0,\"type\":\"invoke\"}]"),
        "file:2:1: the event has no `:f`"
    );
}

#[test]
fn mutex_model_rejects_a_second_holder_and_a_release_of_a_free_mutex() {
    let with_release = |end: &str| {
        format!(
            "0 :invoke :acquire nil\n0 :ok :acquire nil\n0 :invoke :release nil\n0 {end} :release nil\n1 :invoke :acquire nil\n1 :ok :acquire nil"
        )
    };
    assert_eq!(check(&with_release(":ok")), "Jepsen's text, mutex: ok");
    assert_eq!(check(&with_release(":info")), "Jepsen's text, mutex: ok");
    assert_eq!(
        check(&with_release(":fail")),
        "Jepsen's text, mutex: violation"
    );
    assert_eq!(
        check("0 :invoke :release nil\n0 :ok :release nil"),
        "Jepsen's text, mutex: violation"
    );
    let two = "0 :invoke :acquire [1 nil]\n0 :ok :acquire [1 nil]\n1 :invoke :acquire [2 nil]\n1 :ok :acquire [2 nil]";
    assert_eq!(check(two), "Jepsen's text, mutex: ok");
}

#[test]
fn multi_register_model_rejects_a_read_of_a_partly_applied_transaction() {
    let history = |x: &str, y: &str| {
        format!(
            "0 :invoke :txn [[:w :x 1] [:w :y 1]]\n1 :invoke :txn [[:r :x nil] [:r :y nil]]\n1 :ok :txn [[:r :x {x}] [:r :y {y}]]"
        )
    };
    assert_eq!(
        check(&history("1", "1")),
        "Jepsen's text, multi-register: ok"
    );
    assert_eq!(
        check(&history("nil", "nil")),
        "Jepsen's text, multi-register: ok"
    );
    assert_eq!(
        check(&history("1", "nil")),
        "Jepsen's text, multi-register: violation"
    );
    let groups = "0 :invoke :write [7 [[:w 0 1]]]\n0 :ok :write [7 [[:w 0 1]]]\n1 :invoke :read [8 [[:r 0 nil]]]\n1 :ok :read [8 [[:r 0 1]]]";
    assert_eq!(check(groups), "Jepsen's text, multi-register: violation");
    assert_eq!(
        check(&groups.replace('8', "7")),
        "Jepsen's text, multi-register: ok"
    );
    assert!(
        check("0 :invoke :txn [[:append 1 2]]")
            .starts_with("file:1:17: a transaction must be a list")
    );
    assert!(
        check("0 :invoke :txn [[:r 1 nil]]\n0 :ok :txn []").contains("differs from its `:invoke`")
    );
}

/// Checks the Jepsen history in `text`, and returns the verdict followed by the lines of its explanation.
fn verdict_lines(text: &str) -> Vec<String> {
    let history = JepsenHistory::read(Path::new("file"), text.as_bytes(), None);
    let verdict = history.unwrap().judge();
    [vec![verdict.to_string()], verdict.explanation].concat()
}

#[test]
fn verdict_summarises_the_errors_if_no_call_succeeded() {
    let calls = [
        (":read", "[0 nil]", ":fail", ":net-timeout"),
        (":write", "[0 4]", ":info", ":net-timeout"),
        (":cas", "[1 [2 3]]", ":fail", "[:crash \"secret\"]"),
        (":read", "[1 nil]", ":fail", "\"secret\""),
    ];
    let (mut text, mut edn) = (String::new(), String::new());
    for (process, (f, value, end, error)) in calls.into_iter().enumerate() {
        let unquoted = error.replace('"', "");
        text += &format!(
            "{process}\t:invoke\t{f}\t{value}\n{process}\t{end}\t{f}\t{value}\t{unquoted}\n"
        );
        let call = format!(":process {process}, :f {f}, :value {value}");
        edn += &format!("{{:type :invoke, {call}}}\n{{:type {end}, {call}, :error {error}}}\n");
    }
    let expected = [
        "undecided history: no informative responses: no call succeeded (3 failed, 1 with an unknown outcome)",
        "the search budget is not the cause: correct and faulty systems alike can produce this history",
        "find out why the calls failed or timed out, and run the test again",
        "most frequent errors: :net-timeout (2), :crash (1)",
    ];
    assert_eq!(verdict_lines(&text), expected);
    assert_eq!(verdict_lines(&edn), expected);
    text += "9\t:invoke\t:read\t[0 nil]\n9\t:ok\t:read\t[0 4]\n";
    assert_eq!(verdict_lines(&text), ["ok"]);
}

#[test]
fn jepsen_log_without_events_is_reported_as_having_no_calls() {
    assert_eq!(
        verdict_lines("INFO jepsen.util: Relative time begins now")[0],
        "undecided history: no informative responses: the history has no calls"
    );
}
