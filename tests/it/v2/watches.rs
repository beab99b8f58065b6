//! Tests of v2 watches (`wait=true`).

use super::server_pair::V2ServerPair;
use crate::harness::eventually;
use crate::transport::http::client::{HttpResponse, http_request};
use serde_json::{Value, json};
use std::thread;
use std::time::Duration;

/// Starts a v2 watch on both Gatehouse and etcd. `what` is the key path with its query string, for example
/// `d/a?wait=true`. While the watch is waiting, sends the requests in `meanwhile`. Returns the event that the watch
/// receives, which must be the same on both servers.
fn watch_during(servers: &V2ServerPair, what: &str, meanwhile: &[(&str, &str)]) -> Value {
    let what = format!("GET /v2/keys/{what}");
    thread::scope(|scope| {
        let waiting = scope.spawn(|| servers.send(&what, ""));
        // Give both servers time to register the watch.
        thread::sleep(Duration::from_millis(500));
        for (what, form) in meanwhile {
            servers.send_ok(what, form);
        }
        let (status, response) = waiting.join().unwrap();
        assert_eq!(status, 200, "{response}");
        response
    })
}

#[test]
fn v2_watch_returns_the_next_change() {
    let servers = V2ServerPair::start();
    servers.send_ok("PUT /v2/keys/a", "value=old");
    let response = watch_during(
        &servers,
        "a?wait=true",
        &[("PUT /v2/keys/b", ""), ("PUT /v2/keys/a", "value=new")],
    );
    assert_eq!(
        (&response["node"]["value"], &response["prevNode"]["value"]),
        (&json!("new"), &json!("old"))
    );
    let response = watch_during(
        &servers,
        "d?wait=true&recursive=true",
        &[
            ("PUT /v2/keys/d/_hidden", ""),
            ("PUT /v2/keys/d/e/f", "value=1"),
        ],
    );
    assert_eq!(response["node"]["key"], "/d/e/f");
}

#[test]
fn v2_watch_with_wait_index_skips_earlier_changes() {
    let servers = V2ServerPair::start();
    for value in ["one", "two", "three"] {
        servers.send_ok("PUT /v2/keys/a", &format!("value={value}"));
    }
    let (_, response) = servers.send("GET /v2/keys/a?wait=true&waitIndex=#2", "");
    assert_eq!(response["node"]["value"], "two");
    let (_, response) = servers.send("GET /v2/keys/?wait=true&recursive=true&waitIndex=#3", "");
    assert_eq!(response["node"]["value"], "three");
    // A quorum read ignores `wait=true`.
    let (_, response) = servers.send("GET /v2/keys/a?wait=true&quorum=true", "");
    assert_eq!(response["action"], "get");
}

#[test]
fn v2_watch_on_a_key_fires_when_its_directory_expires_or_is_deleted() {
    let servers = V2ServerPair::start();
    servers.send_ok("PUT /v2/keys/d", "dir=true&ttl=2");
    servers.send_ok("PUT /v2/keys/d/a", "value=1");
    let response = watch_during(&servers, "d/a?wait=true", &[]);
    assert_eq!(
        (&response["action"], &response["node"]["key"]),
        (&json!("expire"), &json!("/d"))
    );
    servers.send_ok("PUT /v2/keys/d/a", "value=1");
    let response = watch_during(
        &servers,
        "d/a?wait=true",
        &[("DELETE /v2/keys/d?recursive=true", "")],
    );
    assert_eq!(
        (&response["action"], &response["node"]["key"]),
        (&json!("delete"), &json!("/d"))
    );
}

#[test]
fn v2_watch_from_an_index_no_longer_in_history_returns_error_code_401() {
    let servers = V2ServerPair::start();
    let address = servers.address();
    for number in 0..1001 {
        let what = format!("PUT /v2/keys/a?value={number}");
        assert!(http_request(address, &what, &[], "").status < 300);
    }
    let HttpResponse { status, body, .. } =
        http_request(address, "GET /v2/keys/a?wait=true&waitIndex=1", &[], "");
    assert_eq!(status, 400, "{body}");
    assert!(
        body.contains("the requested history has been cleared ["),
        "{body}"
    );
    assert!(body.contains(r#""errorCode":401"#), "{body}");
}

#[test]
fn v2_streaming_watch_sends_one_line_per_change() {
    let servers = V2ServerPair::start();
    let address = servers.address().to_owned();
    let what = "/v2/keys/d?wait=true&stream=true&recursive=true";
    let reading = thread::spawn(move || {
        let url = format!("http://{address}{what}");
        let curl = std::process::Command::new("curl")
            .args(["-sS", "-N", "--noproxy", "*", "--max-time", "3", &url])
            .output()
            .unwrap();
        String::from_utf8(curl.stdout).unwrap()
    });
    let watchers = || {
        http_request(servers.address(), "GET /v2/stats/store", &[], "").json()["watchers"].take()
    };
    eventually("the watch", || (watchers() == 1).then_some(()));
    thread::sleep(Duration::from_millis(200));
    for value in ["one", "two", "three"] {
        servers.send_ok(&format!("PUT /v2/keys/d/{value}"), "value=1");
    }
    let lines = reading.join().unwrap();
    let keys = lines.lines().map(|line| {
        let line: Value = serde_json::from_str(line).unwrap();
        line["node"]["key"].as_str().unwrap().to_owned()
    });
    assert_eq!(keys.collect::<Vec<_>>(), ["/d/one", "/d/two", "/d/three"]);
    eventually(
        "the watch to be removed after its client disconnected",
        || (watchers() == 0).then_some(()),
    );
}
