//! Tests of v2 watches (`wait=true`).

use super::both::Both;
use crate::harness::eventually;
use crate::http::ask::{Answer, ask};
use serde_json::{Value, json};
use std::thread;
use std::time::Duration;

/// Starts a watch on both servers, sends the requests in `meanwhile`, and returns the event, which must be the same on
/// both.
fn waits(both: &Both, what: &str, meanwhile: &[(&str, &str)]) -> Value {
    let what = format!("GET /v2/keys/{what}");
    thread::scope(|scope| {
        let waiting = scope.spawn(|| both.says(&what, ""));
        // Give both servers time to register the watch.
        thread::sleep(Duration::from_millis(500));
        for (what, form) in meanwhile {
            both.does(what, form);
        }
        let (status, answer) = waiting.join().unwrap();
        assert_eq!(status, 200, "{answer}");
        answer
    })
}

#[test]
fn a_watch_gets_the_next_change() {
    let both = Both::start();
    both.does("PUT /v2/keys/a", "value=old");
    let answer = waits(
        &both,
        "a?wait=true",
        &[("PUT /v2/keys/b", ""), ("PUT /v2/keys/a", "value=new")],
    );
    assert_eq!(
        (&answer["node"]["value"], &answer["prevNode"]["value"]),
        (&json!("new"), &json!("old"))
    );
    let answer = waits(
        &both,
        "d?wait=true&recursive=true",
        &[
            ("PUT /v2/keys/d/_hidden", ""),
            ("PUT /v2/keys/d/e/f", "value=1"),
        ],
    );
    assert_eq!(answer["node"]["key"], "/d/e/f");
}

#[test]
fn a_watch_from_an_index_leaves_out_what_came_before() {
    let both = Both::start();
    for value in ["one", "two", "three"] {
        both.does("PUT /v2/keys/a", &format!("value={value}"));
    }
    let (_, answer) = both.says("GET /v2/keys/a?wait=true&waitIndex=#2", "");
    assert_eq!(answer["node"]["value"], "two");
    let (_, answer) = both.says("GET /v2/keys/?wait=true&recursive=true&waitIndex=#3", "");
    assert_eq!(answer["node"]["value"], "three");
    // A quorum read ignores `wait=true`.
    let (_, answer) = both.says("GET /v2/keys/a?wait=true&quorum=true", "");
    assert_eq!(answer["action"], "get");
}

#[test]
fn whoever_watches_a_key_hears_of_the_end_of_what_stands_above() {
    let both = Both::start();
    both.does("PUT /v2/keys/d", "dir=true&ttl=2");
    both.does("PUT /v2/keys/d/a", "value=1");
    let answer = waits(&both, "d/a?wait=true", &[]);
    assert_eq!(
        (&answer["action"], &answer["node"]["key"]),
        (&json!("expire"), &json!("/d"))
    );
    both.does("PUT /v2/keys/d/a", "value=1");
    let answer = waits(
        &both,
        "d/a?wait=true",
        &[("DELETE /v2/keys/d?recursive=true", "")],
    );
    assert_eq!(
        (&answer["action"], &answer["node"]["key"]),
        (&json!("delete"), &json!("/d"))
    );
}

#[test]
fn what_is_told_no_more_is_an_error() {
    let both = Both::start();
    let address = both.address();
    for number in 0..1001 {
        let what = format!("PUT /v2/keys/a?value={number}");
        assert!(ask(address, &what, &[], "").status < 300);
    }
    let Answer { status, body, .. } = ask(address, "GET /v2/keys/a?wait=true&waitIndex=1", &[], "");
    assert_eq!(status, 400, "{body}");
    assert!(
        body.contains("the requested history has been cleared ["),
        "{body}"
    );
    assert!(body.contains(r#""errorCode":401"#), "{body}");
}

#[test]
fn a_stream_has_a_line_for_each_change() {
    let both = Both::start();
    let address = both.address().to_owned();
    let what = "/v2/keys/d?wait=true&stream=true&recursive=true";
    let reading = thread::spawn(move || {
        let url = format!("http://{address}{what}");
        let curl = std::process::Command::new("curl")
            .args(["-sS", "-N", "--noproxy", "*", "--max-time", "3", &url])
            .output()
            .unwrap();
        String::from_utf8(curl.stdout).unwrap()
    });
    let watchers = || ask(both.address(), "GET /v2/stats/store", &[], "").json()["watchers"].take();
    eventually("the watch", || (watchers() == 1).then_some(()));
    thread::sleep(Duration::from_millis(200));
    for value in ["one", "two", "three"] {
        both.does(&format!("PUT /v2/keys/d/{value}"), "value=1");
    }
    let lines = reading.join().unwrap();
    let keys = lines.lines().map(|line| {
        let line: Value = serde_json::from_str(line).unwrap();
        line["node"]["key"].as_str().unwrap().to_owned()
    });
    assert_eq!(keys.collect::<Vec<_>>(), ["/d/one", "/d/two", "/d/three"]);
    eventually("the end of the watch whose client has left", || {
        (watchers() == 0).then_some(())
    });
}
