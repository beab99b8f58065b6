//! Tests of histories in the format of the simulator and of `gatehouse-live`.

use crate::logs::check;

const CALL: &str = r#"{"at_us":1,"event":"invoke","call":1,"client":"a","member":1,"op":{"do":"put","key":"k","value":"v"}}
{"at_us":2,"event":"return","call":1,"outcome":{"outcome":"ok","revision":2}}
"#;
const OVER: &str = "{\"at_us\":3,\"event\":\"over\"}\n";
const UNDECIDED: &str = "undecided coverage: the history lacks its last event";

#[test]
fn history_without_its_last_event_is_undecided_unless_its_release_did_not_record_one() {
    let (unfinished, finished) = (CALL, &format!("{CALL}{OVER}")[..]);
    let wrong = &CALL.replace(r#""revision":2"#, r#""revision":0"#)[..];
    for (header, events, code, expected) in [
        (r#"2,"plan_hash":"00""#, finished, 0, ": ok"),
        (r#"2,"plan_hash":"00""#, unfinished, 5, UNDECIDED),
        (r#"2,"plan_hash":"00""#, wrong, 1, "violation"),
        (r#"1,"plan_hash":"00""#, unfinished, 5, UNDECIDED),
        ("1", unfinished, 0, "not checked: the scenario's"),
        (r#"2,"rules":"etcd""#, finished, 0, ": ok"),
        (r#"2,"rules":"etcd""#, unfinished, 5, UNDECIDED),
        (r#"2,"rules":"etcd""#, wrong, 1, "violation"),
        (r#"1,"rules":"etcd""#, unfinished, 0, ": ok"),
    ] {
        let text = format!(
            r#"{{"format":"gatehouse-history","scenario":"s","seed":1,"bug":null,"members":1,"version":{header}}}"#
        ) + &format!("\n{events}{{\"end\":{}}}\n", events.lines().count());
        check(&[("h", text.as_bytes())], "check h", code, expected);
    }
}
