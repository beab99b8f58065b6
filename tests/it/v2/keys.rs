//! Tests of v2 keys and directories.

use super::server_pair::{FORM, V2ServerPair};
use crate::transport::http::client::http_request;
use serde_json::json;

#[test]
fn v2_request_with_invalid_index_parameter_is_rejected() {
    let servers = V2ServerPair::start();
    for index in ["foo", "1.5", "-1", "+1", ""] {
        for name in ["prevIndex", "waitIndex"] {
            let (status, response) = servers.send(&format!("GET /v2/keys/a?{name}={index}"), "");
            assert_eq!(
                (status, &response["errorCode"]),
                (400, &json!(203)),
                "{response}"
            );
        }
    }
}

#[test]
fn v2_invalid_ttl_is_rejected() {
    let servers = V2ServerPair::start();
    for ttl in ["foo", "-1", "1.5"] {
        let (status, response) = servers.send("PUT /v2/keys/a", &format!("value=1&ttl={ttl}"));
        assert_eq!(
            (status, &response["errorCode"]),
            (400, &json!(202)),
            "{response}"
        );
    }
}

#[test]
fn v2_boolean_options_accept_the_same_spellings_as_golang_strconv() {
    let servers = V2ServerPair::start();
    servers.send_ok("PUT /v2/keys/a", "value=1");
    for name in [
        "recursive",
        "sorted",
        "wait",
        "dir",
        "stream",
        "quorum",
        "noValueOnSuccess",
    ] {
        for value in ["bar", "", "TrUe"] {
            let (status, response) = servers.send(&format!("GET /v2/keys/a?{name}={value}"), "");
            assert_eq!(
                (status, &response["errorCode"]),
                (400, &json!(209)),
                "{response}"
            );
        }
    }
    for (name, value) in [("prevExist", "x"), ("refresh", "x")] {
        let (status, response) = servers.send("PUT /v2/keys/a", &format!("{name}={value}"));
        assert_eq!(
            (status, &response["errorCode"]),
            (400, &json!(209)),
            "{response}"
        );
    }
    for value in ["1", "t", "TRUE", "0", "F", "False"] {
        assert_eq!(
            servers
                .send(&format!("GET /v2/keys/a?quorum={value}"), "")
                .0,
            200
        );
    }
}

/// The server validates every option of a v2 request, even an option that has no effect for the request's HTTP method.
#[test]
fn v2_write_options_are_validated_for_every_http_method() {
    let servers = V2ServerPair::start();
    servers.send_ok("PUT /v2/keys/a", "value=1");
    for (options, expected) in [
        ("prevExist=x", 400),
        ("prevExist=false", 200),
        ("refresh=1", 400),
        ("refresh=x", 400),
        ("refresh=0", 200),
        ("refresh=1&ttl=5", 200),
        ("refresh=1&ttl=5&value=x", 400),
        ("ttl=x", 400),
        ("ttl=5", 200),
        ("prevValue=5", 200),
    ] {
        let (status, response) = servers.send(&format!("GET /v2/keys/a?{options}"), "");
        assert_eq!(status, expected, "{options}: {response}");
        servers.send(&format!("HEAD /v2/keys/a?{options}"), "");
        servers.send(&format!("DELETE /v2/keys/none?{options}"), "");
    }
}

#[test]
fn v2_empty_prev_value_parameter_is_rejected() {
    let servers = V2ServerPair::start();
    let (status, response) = servers.send("PUT /v2/keys/a", "value=1&prevValue=");
    assert_eq!((status, &response["errorCode"]), (400, &json!(201)));
    assert_eq!(servers.send("DELETE /v2/keys/a?prevValue=", "").0, 400);
}

#[test]
fn v2_wait_parameter_is_allowed_only_on_get_requests() {
    let servers = V2ServerPair::start();
    for method in ["HEAD", "PUT", "DELETE"] {
        assert_eq!(
            servers
                .send(&format!("{method} /v2/keys/a?wait=true"), "")
                .0,
            400
        );
    }
}

#[test]
fn v2_malformed_form_body_is_rejected_and_non_form_body_is_ignored() {
    let pair = V2ServerPair::start();
    for (headers, body) in [([FORM], "value=%zz"), (["Content-Type: ;"], "value=1")] {
        let responses = pair.send_without_comparing("PUT /v2/keys/a", &headers, body);
        for (status, response) in responses {
            assert_eq!(
                (status, &response["errorCode"]),
                (400, &json!(210)),
                "{response}"
            );
        }
    }
    // A body with another content type is ignored.
    let (status, response) =
        pair.send_with_headers("PUT /v2/keys/a", &["Content-Type: text/plain"], "value=1");
    assert_eq!((status, &response["node"]["value"]), (201, &json!("")));
    let (_, response) = pair.send_with_headers(
        "PUT /v2/keys/b",
        &["Content-Type: application/json"],
        r#"{"value":"1"}"#,
    );
    assert_eq!(response["node"]["value"], "");
}

#[test]
fn v2_form_body_overrides_url_parameters() {
    let servers = V2ServerPair::start();
    let (_, response) = servers.send("PUT /v2/keys/a?value=url", "value=body&value=second");
    assert_eq!(response["node"]["value"], "body");
    // The body of a DELETE is ignored.
    let (status, _) = servers.send("DELETE /v2/keys/a", "prevValue=other");
    assert_eq!(status, 200);
}

#[test]
fn v2_empty_ttl_means_no_expiry_and_zero_ttl_means_immediate_expiry() {
    let servers = V2ServerPair::start();
    let (_, response) = servers.send("PUT /v2/keys/a", "value=1&ttl=");
    assert_eq!(response["node"]["ttl"], json!(null));
    servers.send_ok("PUT /v2/keys/b", "value=1&ttl=0");
    crate::harness::eventually("the key to expire", || {
        let (status, _) = servers
            .send_without_comparing("GET /v2/keys/b", &[], "")
            .swap_remove(0);
        (status == 404).then_some(())
    });
    assert_eq!(servers.send("GET /v2/keys/a", "").0, 200);
}

#[test]
fn v2_put_with_prev_exist_false_fails_if_the_key_exists() {
    let servers = V2ServerPair::start();
    assert_eq!(
        servers.send("PUT /v2/keys/a", "value=1&prevExist=false").0,
        201
    );
    assert_eq!(
        servers.send("PUT /v2/keys/a", "value=2&prevExist=false").0,
        412
    );
    assert_eq!(servers.send("PUT /v2/keys/a", "value=2").0, 200);
    // With `prevExist=false`, other conditions are ignored.
    let (status, response) = servers.send("PUT /v2/keys/b", "value=2&prevExist=false&prevValue=x");
    assert_eq!((status, &response["action"]), (201, &json!("create")));
}

#[test]
fn v2_ttl_refresh_request_must_have_a_ttl_and_no_value() {
    let servers = V2ServerPair::start();
    servers.send_ok("PUT /v2/keys/a", "value=1&ttl=100");
    let (status, response) = servers.send("PUT /v2/keys/a", "value=2&ttl=100&refresh=true");
    assert_eq!((status, &response["errorCode"]), (400, &json!(211)));
    let (status, response) = servers.send("PUT /v2/keys/a", "refresh=true");
    assert_eq!((status, &response["errorCode"]), (400, &json!(212)));
    let (status, response) = servers.send("PUT /v2/keys/a", "ttl=500&refresh=true&prevExist=true");
    assert_eq!((status, &response["node"]["value"]), (200, &json!("1")));
    assert_eq!(response["node"]["ttl"], 500);
    servers.send("PUT /v2/keys/a", "ttl=700&refresh=true");
    servers.send("GET /v2/keys/a", "");
    assert_eq!(
        servers.send("PUT /v2/keys/missing", "ttl=5&refresh=true").0,
        404
    );
}

#[test]
fn v2_unsupported_http_methods_return_405() {
    let servers = V2ServerPair::start();
    for method in ["CONNECT", "TRACE", "PATCH"] {
        assert_eq!(servers.send(&format!("{method} /v2/keys/a"), "").0, 405);
    }
}

#[test]
fn v2_put_returns_201_for_new_key_and_200_for_existing_key() {
    let servers = V2ServerPair::start();
    let (status, response) = servers.send("PUT /v2/keys/a", "value=1");
    assert_eq!((status, &response["prevNode"]), (201, &json!(null)));
    let (status, response) = servers.send("PUT /v2/keys/a", "value=2");
    assert_eq!((status, &response["prevNode"]["value"]), (200, &json!("1")));
    assert_eq!(servers.send("PUT /v2/keys/d", "dir=true").0, 201);
    assert_eq!(servers.send("PUT /v2/keys/d", "value=1").0, 403);
    assert_eq!(servers.send("PUT /v2/keys/a/b", "value=1").0, 400);
    // A directory can replace a key.
    assert_eq!(servers.send("PUT /v2/keys/a", "dir=true").0, 200);
    let (_, response) = servers.send("PUT /v2/keys/empty", "value=");
    assert_eq!(response["node"]["value"], "");
    let (status, response) = servers.send("PUT /v2/keys/a2", "value=1&noValueOnSuccess=true");
    assert_eq!((status, response), (201, json!({ "action": "set" })));
}

#[test]
fn v2_prev_exist_parameter_selects_between_create_and_update() {
    let servers = V2ServerPair::start();
    assert_eq!(
        servers.send("PUT /v2/keys/a", "value=1&prevExist=true").0,
        404
    );
    assert_eq!(
        servers.send("PUT /v2/keys/a", "value=1&prevExist=false").0,
        201
    );
    let (status, response) = servers.send("PUT /v2/keys/a", "value=1&prevExist=false");
    assert_eq!((status, &response["errorCode"]), (412, &json!(105)));
    let (status, response) = servers.send("PUT /v2/keys/a", "value=2&prevExist=true&ttl=1000");
    assert_eq!((status, &response["node"]["ttl"]), (200, &json!(1000)));
    let (_, response) = servers.send("PUT /v2/keys/a", "value=3&prevExist=true&ttl=");
    assert_eq!(response["node"]["ttl"], json!(null));
    servers.send_ok("PUT /v2/keys/d", "dir=true");
    assert_eq!(
        servers
            .send("PUT /v2/keys/d", "dir=true&prevExist=true&ttl=1000")
            .0,
        200
    );
    assert_eq!(
        servers.send("PUT /v2/keys/d", "value=x&prevExist=true").0,
        403
    );
    assert_eq!(servers.send("GET /v2/keys/d", "").0, 200);
}

#[test]
fn v2_compare_and_swap_enforces_the_given_conditions() {
    let servers = V2ServerPair::start();
    servers.send_ok("PUT /v2/keys/a", "value=old");
    for (form, expected) in [
        ("value=Y&prevIndex=#9", 412),
        ("value=Y&prevIndex=#1", 200),
        ("value=Z&prevValue=bad", 412),
        ("value=Z&prevValue=Y", 200),
        ("value=W&prevValue=Z&prevIndex=#9", 412),
        ("value=W&prevValue=bad&prevIndex=#3", 412),
        ("value=W&prevValue=bad&prevIndex=#9", 412),
        ("value=W&prevValue=Z&prevIndex=#3&prevExist=true", 200),
        ("value=W&prevIndex=0", 200),
    ] {
        let (status, response) = servers.send("PUT /v2/keys/a", form);
        assert_eq!(status, expected, "{form}: {response}");
    }
    servers.send_ok("PUT /v2/keys/d", "dir=true");
    assert_eq!(servers.send("PUT /v2/keys/d", "value=1&prevValue=1").0, 403);
    assert_eq!(
        servers.send("PUT /v2/keys/none", "value=1&prevValue=1").0,
        404
    );
}

#[test]
fn v2_deleting_a_directory_requires_the_dir_or_recursive_option() {
    let servers = V2ServerPair::start();
    servers.send_ok("PUT /v2/keys/a", "value=1");
    let (status, response) = servers.send("DELETE /v2/keys/a", "");
    assert_eq!((status, &response["prevNode"]["value"]), (200, &json!("1")));
    servers.send_ok("PUT /v2/keys/d", "dir=true");
    assert_eq!(servers.send("DELETE /v2/keys/d", "").0, 403);
    assert_eq!(servers.send("DELETE /v2/keys/d?dir=true", "").0, 200);
    servers.send_ok("PUT /v2/keys/d/e/f", "value=1");
    let (status, response) = servers.send("DELETE /v2/keys/d?dir=true", "");
    assert_eq!((status, &response["errorCode"]), (403, &json!(108)));
    assert_eq!(servers.send("DELETE /v2/keys/d?recursive=true", "").0, 200);
    assert_eq!(servers.send("GET /v2/keys/d/e", "").0, 404);
    assert_eq!(servers.send("DELETE /v2/keys/?recursive=true", "").0, 400);
}

#[test]
fn v2_compare_and_delete_checks_index_and_value() {
    let servers = V2ServerPair::start();
    servers.send_ok("PUT /v2/keys/a", "value=old");
    for (conditions, expected) in [
        ("prevIndex=#9", 412),
        ("prevIndex=bad", 400),
        ("prevValue=bad", 412),
        ("prevValue=", 400),
        ("prevValue=old&prevIndex=#1", 200),
        ("prevValue=old", 404),
    ] {
        let (status, response) = servers.send(&format!("DELETE /v2/keys/a?{conditions}"), "");
        assert_eq!(status, expected, "{conditions}: {response}");
    }
}

#[test]
fn v2_post_uses_the_creation_index_as_the_key_name() {
    let servers = V2ServerPair::start();
    for (directory, name) in [
        ("q", "/q/#1"),
        ("q", "/q/#2"),
        ("r", "/r/#3"),
        ("q", "/q/#4"),
    ] {
        let (status, response) = servers.send(&format!("POST /v2/keys/{directory}"), "value=1");
        assert_eq!((status, &response["node"]["key"]), (201, &json!(name)));
    }
    assert_eq!(servers.send("POST /v2/keys", "value=1").0, 201);
    let (_, response) = servers.send("GET /v2/keys/q?sorted=true", "");
    assert_eq!(response["node"]["nodes"].as_array().unwrap().len(), 3);
    for address in servers.addresses() {
        let node = &http_request(address, "POST /v2/keys/q", &[], "").json()["node"];
        let index = node["createdIndex"].as_u64().unwrap();
        assert_eq!(node["key"], format!("/q/{index:020}"));
    }
}

#[test]
fn v2_get_on_directory_lists_one_level_unless_recursive() {
    let servers = V2ServerPair::start();
    for key in ["foo", "d/x", "d/_hidden", "d/e/y", "d/e/z", "_top/a"] {
        servers.send_ok(&format!("PUT /v2/keys/{key}"), "value=1");
    }
    for quorum in ["false", "true"] {
        for what in [
            "foo",
            "d",
            "d/",
            "",
            "/",
            "d/_hidden",
            "_top",
            "d/e/missing/deep",
            "foo/x",
        ] {
            let slash = if what == "/" || what.is_empty() {
                ""
            } else {
                "/"
            };
            for recursive in ["false", "true"] {
                let options = format!("sorted=true&recursive={recursive}&quorum={quorum}");
                servers.send(&format!("GET /v2/keys{slash}{what}?{options}"), "");
            }
        }
    }
    let (_, response) = servers.send("GET /v2/keys/d?sorted=true&recursive=true", "");
    let nodes = response["node"]["nodes"].as_array().unwrap();
    assert_eq!(nodes.len(), 2, "{response}");
    assert_eq!(nodes[0]["nodes"].as_array().unwrap().len(), 2);
}

#[test]
fn v2_head_request_responds_like_get_but_without_body() {
    let servers = V2ServerPair::start();
    assert_eq!(servers.send("HEAD /v2/keys/a", "").0, 404);
    servers.send_ok("PUT /v2/keys/a", "value=1");
    let (status, body) = servers.send("HEAD /v2/keys/a", "");
    assert_eq!((status, body), (200, json!("")));
    let response =
        crate::transport::http::client::http_request(servers.address(), "HEAD /v2/keys/a", &[], "");
    let length = response.header("content-length").unwrap();
    assert!(length.parse::<u64>().unwrap() > 0);
}
