//! Tests of malformed and unusual v2 requests. Invalid input must produce an error in etcd's format, and the member
//! must keep running.

use super::both::{Both, FORM};
use crate::harness::Cluster;
use crate::http::ask::{ask, send};
use serde_json::json;

/// Invalid requests as (request line, header, body, expected error text). The expected status is always 400.
#[rustfmt::skip]
const ROWS: &[(&str, &str, &str, &str)] = &[
    ("GET /v2/keys/a?recursive=%", FORM, "", "Invalid POST form"),
    ("PUT /v2/keys/a", FORM, "value=%f", "Invalid POST form"),
    ("PUT /v2/keys/a", "Content-Type: ;", "x", "Invalid POST form"),
    ("PUT /v2/keys/a", FORM, "ttl=99999999999999999999", "The given TTL"),
    ("PUT /v2/keys/a", FORM, "prevIndex=99999999999999999999", "The given index"),
    ("PUT /v2/auth/users/u", FORM, "{", "Invalid JSON"),
    ("PUT /v2/auth/users/u", FORM, r#"{"user":"u","password":"\ud800"}"#, "Invalid JSON"),
    ("PUT /v2/auth/users/%ff", FORM, "{}", "Invalid path"),
    ("PUT /v2/auth/roles/r", FORM, r#"{"role":"r","permissions":{"kv":{"read":[""]}}}"#, "empty"),
    ("PUT /v2/auth/roles/r", FORM, r#"{"role":"r","permissions":7}"#, "Invalid JSON"),
];

#[test]
fn bad_input_gets_an_error_and_the_member_goes_on() {
    let cluster = Cluster::start(1, &["--enable-v2", "--bcrypt-cost=4"]);
    let address = cluster.members[0].address();
    let check = |what: &str, header: &str, body: &str, error: &str| {
        let answer = ask(&address, what, &[header], body);
        assert_eq!(answer.status, 400, "{what} {header:?}: {answer:?}");
        assert!(answer.body.contains(error), "{what}: {answer:?}");
    };
    for (what, header, body, error) in ROWS {
        check(what, header, body, error);
    }
    let deep = "[".repeat(100_000);
    check("PUT /v2/auth/users/u", FORM, &deep, "Invalid JSON");
    let long = format!("PUT /v2/keys/{}", "d/".repeat(2000));
    check(&long, FORM, "", "Invalid field");
    assert_eq!(ask(&address, "PUT /v2/keys/a", &[], "").status, 201);
}

/// A malformed form or `Content-Type` header must not write anything, in particular not an empty value.
#[test]
fn a_broken_form_writes_nothing() {
    let both = Both::start();
    both.does("PUT /v2/keys/a", "value=1");
    for form in [
        "a=b;value=2",
        "value=2;3",
        "value=%f",
        "value=%zz",
        "value=2&%",
    ] {
        let (status, answer) = both.says("PUT /v2/keys/a", form);
        assert_eq!((status, &answer["errorCode"]), (400, &json!(210)), "{form}");
        assert_eq!(both.says(&format!("GET /v2/keys/a?{form}"), "").0, 400);
    }
    for kind in [
        ";",
        "/",
        ",",
        "a/",
        "a/b/c",
        "a /b",
        "application/x-www-form-urlencoded; charset",
        "application/x-www-form-urlencoded; a=b; a=c",
    ] {
        let kind = format!("Content-Type: {kind}");
        for method in ["PUT", "POST"] {
            let (status, answer) =
                both.answers(&format!("{method} /v2/keys/a"), &[&kind], "value=2");
            assert_eq!((status, &answer["errorCode"]), (400, &json!(210)), "{kind}");
        }
    }
    let (_, answer) = both.says("GET /v2/keys/a", "");
    assert_eq!(answer["node"]["value"], "1");
    let kind = "Content-Type: Application/X-WWW-form-urlencoded; charset=utf-8;";
    let (_, answer) = both.answers("PUT /v2/keys/a", &[kind], "value=2%3B");
    assert_eq!(answer["node"]["value"], "2;");
}

#[test]
fn a_path_that_is_not_clean_leads_to_one_that_is() {
    let both = Both::start();
    for path in [
        "/v2/keys//a",
        "//v2/keys/a",
        "/v2/keys/a//?value=1",
        "/v2/keys/../auth/users",
        "/v2/keys/a/%2e%2e/b%20c/%C3%BC%3f%2fx;y,z'*",
        "/v2/keys/a%2f%2Fb",
        "/v2/auth//users",
        "/v2/auth/users/..",
        "//version",
    ] {
        let place = |at: &str| {
            let answer = ask(at, &format!("GET {path}"), &[], "");
            assert_eq!(answer.status, 301, "{path}");
            answer.header("location").unwrap().to_owned()
        };
        let places: Vec<String> = both.addresses().map(place).collect();
        assert!(places.iter().all(|place| *place == places[0]), "{places:?}");
        both.says(&format!("PUT {path}"), "value=1");
    }
}

/// A key name may contain bytes that are not UTF-8, such as Latin-1 letters. JSON cannot represent them exactly.
#[test]
fn a_name_need_not_be_text() {
    let both = Both::start();
    both.does("PUT /v2/keys/d/m%fcller", "value=1");
    both.does("PUT /v2/keys/d/m%fdller", "value=2");
    let (_, answer) = both.says("GET /v2/keys/d/m%fcller", "");
    assert_eq!(answer["node"]["value"], "1");
    let (_, answer) = both.says("GET /v2/keys/d?sorted=true", "");
    assert_eq!(answer["node"]["nodes"][1]["key"], "/d/m\u{fffd}ller");
    assert_eq!(both.says("DELETE /v2/keys/d/m%fcller", "").0, 200);
    assert_eq!(both.says("GET /v2/keys/d/m%ef%bf%bdller", "").0, 404);
}

/// The limit is independent of `--max-request-bytes`, which applies only to the v3 API.
#[test]
fn a_body_may_have_ten_mebibytes() {
    let cluster = Cluster::start(3, &["--enable-v2", "--max-request-bytes=2000"]);
    let address = cluster.members[0].address();
    let most = (10 << 20) - "value=".len();
    let value = format!("value={}", "x".repeat(most));
    let put = "PUT /v2/keys/a?noValueOnSuccess=true";
    assert_eq!(ask(&address, put, &[FORM], &value).status, 201);
    for member in &cluster.members {
        let read = ask(&member.address(), "GET /v2/keys/a", &[], "").json();
        assert_eq!(read["node"]["value"].as_str().unwrap().len(), most);
    }
    let answer = ask(&address, put, &[FORM], &format!("{value}x"));
    let error = answer.json();
    assert_eq!((answer.status, &error["errorCode"]), (400, &json!(210)));
    assert_eq!(error["cause"], "the body is longer than 10485760 bytes");
    // This request declares a huge body and never sends it.
    let endless = "PUT /v2/keys/a HTTP/1.1\r\nHost: x\r\nContent-Length: 99999999999\r\nConnection: close\r\n\r\n";
    let answer = send(&address, endless.as_bytes());
    assert!(answer.starts_with("HTTP/1.1 400"), "{answer}");
}

#[test]
fn without_its_flag_the_v2_api_is_not_there() {
    let cluster = Cluster::start(1, &[]);
    let address = cluster.members[0].address();
    for what in [
        "GET /v2/keys",
        "PUT /v2/keys/a",
        "GET /v2/auth/users",
        "GET /v2/members",
    ] {
        assert_eq!(ask(&address, what, &[], "").status, 404, "{what}");
    }
}

#[test]
fn signs_that_mean_something_elsewhere_are_letters_in_names() {
    let both = Both::start();
    for name in [
        "a%20b", "a+b", "a%2Fb", "%C3%BC", "a&b=c;d", "%25", "x:y", "~", "a%3Fb",
    ] {
        let (status, answer) = both.says(&format!("PUT /v2/keys/{name}"), "value=a%2Bb+c%26%C3%BC");
        assert_eq!((status, &answer["node"]["value"]), (201, &json!("a+b c&ü")));
        assert_eq!(both.says(&format!("GET /v2/keys/{name}"), "").0, 200);
    }
    both.says("GET /v2/keys/?sorted=true", "");
}

#[test]
fn a_path_that_names_nothing_is_refused() {
    let both = Both::start();
    for (what, status) in [
        ("PUT /v2/keys/%zz", 400),
        ("PUT /v2/keys/a%", 400),
        ("GET /v2/members/x", 404),
        ("PUT /v2/keysa", 404),
    ] {
        assert_eq!(both.says(what, "").0, status, "{what}");
    }
}

#[test]
fn a_failure_inside_the_cluster_is_error_300() {
    // A cluster at version 0.1 does not support v2 writes.
    let cluster = Cluster::start(1, &["--enable-v2", "--emulated-version=0.1"]);
    let address = cluster.members[0].address();
    let answer = ask(&address, "PUT /v2/keys/a", &[], "");
    assert_eq!(
        (answer.status, &answer.json()["errorCode"]),
        (500, &json!(300))
    );
}
