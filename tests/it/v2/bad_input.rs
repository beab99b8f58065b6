//! Tests of malformed and unusual v2 requests. Invalid input must produce an error in etcd's format, and the member
//! must keep running.

use super::server_pair::{FORM, V2ServerPair};
use crate::harness::GatehouseCluster;
use crate::transport::http::client::{http_request, send_raw};
use serde_json::json;

/// Invalid requests as (request line, header, body, expected error text). The expected status is always 400.
#[rustfmt::skip]
const INVALID_REQUESTS: &[(&str, &str, &str, &str)] = &[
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
fn v2_invalid_input_returns_400_and_member_keeps_serving() {
    let cluster = GatehouseCluster::start(1, &["--enable-v2", "--bcrypt-cost=4"]);
    let address = cluster.members[0].address();
    let check = |request_line: &str, header: &str, body: &str, error: &str| {
        let response = http_request(&address, request_line, &[header], body);
        assert_eq!(
            response.status, 400,
            "{request_line} {header:?}: {response:?}"
        );
        assert!(
            response.body.contains(error),
            "{request_line}: {response:?}"
        );
    };
    for (request_line, header, body, error) in INVALID_REQUESTS {
        check(request_line, header, body, error);
    }
    let deep = "[".repeat(100_000);
    check("PUT /v2/auth/users/u", FORM, &deep, "Invalid JSON");
    let long = format!("PUT /v2/keys/{}", "d/".repeat(2000));
    check(&long, FORM, "", "Invalid field");
    let post = |segments| format!("POST /v2/keys{}", "/d".repeat(segments));
    check(&post(128), FORM, "", "Invalid field");
    assert_eq!(http_request(&address, &post(127), &[], "").status, 201);
    assert_eq!(
        http_request(&address, "PUT /v2/keys/a", &[], "").status,
        201
    );
}

/// A request with a malformed form body or a malformed `Content-Type` header must not write anything. In particular, it
/// must not set the key to an empty value.
#[test]
fn v2_request_with_malformed_form_or_content_type_writes_nothing() {
    let servers = V2ServerPair::start();
    servers.send_ok("PUT /v2/keys/a", "value=1");
    for form in [
        "a=b;value=2",
        "value=2;3",
        "value=%f",
        "value=%zz",
        "value=2&%",
    ] {
        let (status, response) = servers.send("PUT /v2/keys/a", form);
        assert_eq!(
            (status, &response["errorCode"]),
            (400, &json!(210)),
            "{form}"
        );
        assert_eq!(servers.send(&format!("GET /v2/keys/a?{form}"), "").0, 400);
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
            let (status, response) =
                servers.send_with_headers(&format!("{method} /v2/keys/a"), &[&kind], "value=2");
            assert_eq!(
                (status, &response["errorCode"]),
                (400, &json!(210)),
                "{kind}"
            );
        }
    }
    let (_, response) = servers.send("GET /v2/keys/a", "");
    assert_eq!(response["node"]["value"], "1");
    let kind = "Content-Type: Application/X-WWW-form-urlencoded; charset=utf-8;";
    let (_, response) = servers.send_with_headers("PUT /v2/keys/a", &[kind], "value=2%3B");
    assert_eq!(response["node"]["value"], "2;");
}

#[test]
fn v2_non_canonical_url_path_redirects_to_the_canonical_path() {
    let servers = V2ServerPair::start();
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
        let location = |address: &str| {
            let response = http_request(address, &format!("GET {path}"), &[], "");
            assert_eq!(response.status, 301, "{path}");
            response.header("location").unwrap().to_owned()
        };
        let locations: Vec<String> = servers.addresses().map(location).collect();
        assert!(
            locations.iter().all(|location| *location == locations[0]),
            "{locations:?}"
        );
        servers.send(&format!("PUT {path}"), "value=1");
    }
}

/// The name of a v2 key may contain bytes that are not valid UTF-8, such as Latin-1 letters. A JSON response shows such
/// a byte as the replacement character U+FFFD.
#[test]
fn v2_key_name_may_be_invalid_utf8() {
    let servers = V2ServerPair::start();
    servers.send_ok("PUT /v2/keys/d/m%fcller", "value=1");
    servers.send_ok("PUT /v2/keys/d/m%fdller", "value=2");
    let (_, response) = servers.send("GET /v2/keys/d/m%fcller", "");
    assert_eq!(response["node"]["value"], "1");
    let (_, response) = servers.send("GET /v2/keys/d?sorted=true", "");
    assert_eq!(response["node"]["nodes"][1]["key"], "/d/m\u{fffd}ller");
    assert_eq!(servers.send("DELETE /v2/keys/d/m%fcller", "").0, 200);
    assert_eq!(servers.send("GET /v2/keys/d/m%ef%bf%bdller", "").0, 404);
}

/// The size limit for v2 request bodies is independent of `--max-request-bytes`, which applies only to the v3 API.
#[test]
fn v2_request_body_is_limited_to_ten_mebibytes() {
    let cluster = GatehouseCluster::start(3, &["--enable-v2", "--max-request-bytes=2000"]);
    let address = cluster.members[0].address();
    let max_length = (10 << 20) - "value=".len();
    let value = format!("value={}", "x".repeat(max_length));
    let put = "PUT /v2/keys/a?noValueOnSuccess=true";
    assert_eq!(http_request(&address, put, &[FORM], &value).status, 201);
    for member in &cluster.members {
        let read = http_request(&member.address(), "GET /v2/keys/a", &[], "").json();
        assert_eq!(read["node"]["value"].as_str().unwrap().len(), max_length);
    }
    let response = http_request(&address, put, &[FORM], &format!("{value}x"));
    let error = response.json();
    assert_eq!((response.status, &error["errorCode"]), (400, &json!(210)));
    assert_eq!(error["cause"], "the body is longer than 10485760 bytes");
    // This request declares a huge body and never sends it.
    let oversized = "PUT /v2/keys/a HTTP/1.1\r\nHost: x\r\nContent-Length: 99999999999\r\nConnection: close\r\n\r\n";
    let response = send_raw(&address, oversized.as_bytes());
    assert!(response.starts_with("HTTP/1.1 400"), "{response}");
}

#[test]
fn v2_endpoints_return_404_without_the_enable_v2_flag() {
    let cluster = GatehouseCluster::start(1, &[]);
    let address = cluster.members[0].address();
    for request_line in [
        "GET /v2/keys",
        "PUT /v2/keys/a",
        "GET /v2/auth/users",
        "GET /v2/members",
    ] {
        assert_eq!(
            http_request(&address, request_line, &[], "").status,
            404,
            "{request_line}"
        );
    }
}

#[test]
fn v2_key_names_may_contain_characters_that_are_special_in_urls() {
    let servers = V2ServerPair::start();
    for name in [
        "a%20b", "a+b", "a%2Fb", "%C3%BC", "a&b=c;d", "%25", "x:y", "~", "a%3Fb",
    ] {
        let (status, response) =
            servers.send(&format!("PUT /v2/keys/{name}"), "value=a%2Bb+c%26%C3%BC");
        assert_eq!(
            (status, &response["node"]["value"]),
            (201, &json!("a+b c&ü"))
        );
        assert_eq!(servers.send(&format!("GET /v2/keys/{name}"), "").0, 200);
    }
    servers.send("GET /v2/keys/?sorted=true", "");
}

#[test]
fn v2_request_with_invalid_or_unknown_path_is_rejected() {
    let servers = V2ServerPair::start();
    for (request_line, status) in [
        ("PUT /v2/keys/%zz", 400),
        ("PUT /v2/keys/a%", 400),
        ("GET /v2/members/x", 404),
        ("PUT /v2/keysa", 404),
    ] {
        assert_eq!(servers.send(request_line, "").0, status, "{request_line}");
    }
}

#[test]
fn v2_write_that_fails_inside_the_cluster_returns_error_code_300() {
    // A cluster at version 0.1 does not support v2 writes.
    let cluster = GatehouseCluster::start(1, &["--enable-v2", "--emulated-version=0.1"]);
    let address = cluster.members[0].address();
    let response = http_request(&address, "PUT /v2/keys/a", &[], "");
    assert_eq!(
        (response.status, &response.json()["errorCode"]),
        (500, &json!(300))
    );
}
