//! Tests of v2 keys and directories.

use super::both::{Both, FORM};
use crate::http::ask::ask;
use serde_json::json;

#[test]
fn indexes_that_are_none_are_refused() {
    let both = Both::start();
    for index in ["foo", "1.5", "-1", "+1", ""] {
        for name in ["prevIndex", "waitIndex"] {
            let (status, answer) = both.says(&format!("GET /v2/keys/a?{name}={index}"), "");
            assert_eq!(
                (status, &answer["errorCode"]),
                (400, &json!(203)),
                "{answer}"
            );
        }
    }
}

#[test]
fn times_to_live_that_are_none_are_refused() {
    let both = Both::start();
    for ttl in ["foo", "-1", "1.5"] {
        let (status, answer) = both.says("PUT /v2/keys/a", &format!("value=1&ttl={ttl}"));
        assert_eq!(
            (status, &answer["errorCode"]),
            (400, &json!(202)),
            "{answer}"
        );
    }
}

#[test]
fn switches_are_what_go_takes_for_one() {
    let both = Both::start();
    both.does("PUT /v2/keys/a", "value=1");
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
            let (status, answer) = both.says(&format!("GET /v2/keys/a?{name}={value}"), "");
            assert_eq!(
                (status, &answer["errorCode"]),
                (400, &json!(209)),
                "{answer}"
            );
        }
    }
    for (name, value) in [("prevExist", "x"), ("refresh", "x")] {
        let (status, answer) = both.says("PUT /v2/keys/a", &format!("{name}={value}"));
        assert_eq!(
            (status, &answer["errorCode"]),
            (400, &json!(209)),
            "{answer}"
        );
    }
    for value in ["1", "t", "TRUE", "0", "F", "False"] {
        assert_eq!(
            both.says(&format!("GET /v2/keys/a?quorum={value}"), "").0,
            200
        );
    }
}

/// The server validates every option of a request, even one that the method does not use.
#[test]
fn what_only_writes_need_must_be_right_elsewhere_too() {
    let both = Both::start();
    both.does("PUT /v2/keys/a", "value=1");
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
        let (status, answer) = both.says(&format!("GET /v2/keys/a?{options}"), "");
        assert_eq!(status, expected, "{options}: {answer}");
        both.says(&format!("HEAD /v2/keys/a?{options}"), "");
        both.says(&format!("DELETE /v2/keys/none?{options}"), "");
    }
}

#[test]
fn an_empty_previous_value_is_refused() {
    let both = Both::start();
    let (status, answer) = both.says("PUT /v2/keys/a", "value=1&prevValue=");
    assert_eq!((status, &answer["errorCode"]), (400, &json!(201)));
    assert_eq!(both.says("DELETE /v2/keys/a?prevValue=", "").0, 400);
}

#[test]
fn only_get_waits() {
    let both = Both::start();
    for method in ["HEAD", "PUT", "DELETE"] {
        assert_eq!(
            both.says(&format!("{method} /v2/keys/a?wait=true"), "").0,
            400
        );
    }
}

#[test]
fn forms_that_are_none_are_refused() {
    let both = Both::start();
    for (headers, body) in [([FORM], "value=%zz"), (["Content-Type: ;"], "value=1")] {
        let servers = both.answers_apart("PUT /v2/keys/a", &headers, body);
        for (status, answer) in servers {
            assert_eq!(
                (status, &answer["errorCode"]),
                (400, &json!(210)),
                "{answer}"
            );
        }
    }
    // A body with another content type is ignored.
    let (status, answer) = both.answers("PUT /v2/keys/a", &["Content-Type: text/plain"], "value=1");
    assert_eq!((status, &answer["node"]["value"]), (201, &json!("")));
    let (_, answer) = both.answers(
        "PUT /v2/keys/b",
        &["Content-Type: application/json"],
        r#"{"value":"1"}"#,
    );
    assert_eq!(answer["node"]["value"], "");
}

#[test]
fn the_body_wins_over_the_url() {
    let both = Both::start();
    let (_, answer) = both.says("PUT /v2/keys/a?value=url", "value=body&value=second");
    assert_eq!(answer["node"]["value"], "body");
    // The body of a DELETE is ignored.
    let (status, _) = both.says("DELETE /v2/keys/a", "prevValue=other");
    assert_eq!(status, 200);
}

#[test]
fn no_time_to_live_is_for_ever_and_none_of_it_is_now() {
    let both = Both::start();
    let (_, answer) = both.says("PUT /v2/keys/a", "value=1&ttl=");
    assert_eq!(answer["node"]["ttl"], json!(null));
    both.does("PUT /v2/keys/b", "value=1&ttl=0");
    crate::harness::eventually("the end of a key", || {
        let (status, _) = both.answers_apart("GET /v2/keys/b", &[], "").swap_remove(0);
        (status == 404).then_some(())
    });
    assert_eq!(both.says("GET /v2/keys/a", "").0, 200);
}

#[test]
fn what_must_not_exist_is_not_what_nothing_is_said_of() {
    let both = Both::start();
    assert_eq!(
        both.says("PUT /v2/keys/a", "value=1&prevExist=false").0,
        201
    );
    assert_eq!(
        both.says("PUT /v2/keys/a", "value=2&prevExist=false").0,
        412
    );
    assert_eq!(both.says("PUT /v2/keys/a", "value=2").0, 200);
    // With `prevExist=false`, other conditions are ignored.
    let (status, answer) = both.says("PUT /v2/keys/b", "value=2&prevExist=false&prevValue=x");
    assert_eq!((status, &answer["action"]), (201, &json!("create")));
}

#[test]
fn a_refresh_has_a_time_to_live_and_no_value() {
    let both = Both::start();
    both.does("PUT /v2/keys/a", "value=1&ttl=100");
    let (status, answer) = both.says("PUT /v2/keys/a", "value=2&ttl=100&refresh=true");
    assert_eq!((status, &answer["errorCode"]), (400, &json!(211)));
    let (status, answer) = both.says("PUT /v2/keys/a", "refresh=true");
    assert_eq!((status, &answer["errorCode"]), (400, &json!(212)));
    let (status, answer) = both.says("PUT /v2/keys/a", "ttl=500&refresh=true&prevExist=true");
    assert_eq!((status, &answer["node"]["value"]), (200, &json!("1")));
    assert_eq!(answer["node"]["ttl"], 500);
    both.says("PUT /v2/keys/a", "ttl=700&refresh=true");
    both.says("GET /v2/keys/a", "");
    assert_eq!(
        both.says("PUT /v2/keys/missing", "ttl=5&refresh=true").0,
        404
    );
}

#[test]
fn other_methods_are_refused_without_a_cluster_id() {
    let both = Both::start();
    for method in ["CONNECT", "TRACE", "PATCH"] {
        assert_eq!(both.says(&format!("{method} /v2/keys/a"), "").0, 405);
    }
}

#[test]
fn a_new_key_is_told_from_an_old_one() {
    let both = Both::start();
    let (status, answer) = both.says("PUT /v2/keys/a", "value=1");
    assert_eq!((status, &answer["prevNode"]), (201, &json!(null)));
    let (status, answer) = both.says("PUT /v2/keys/a", "value=2");
    assert_eq!((status, &answer["prevNode"]["value"]), (200, &json!("1")));
    assert_eq!(both.says("PUT /v2/keys/d", "dir=true").0, 201);
    assert_eq!(both.says("PUT /v2/keys/d", "value=1").0, 403);
    assert_eq!(both.says("PUT /v2/keys/a/b", "value=1").0, 400);
    // A directory can replace a key.
    assert_eq!(both.says("PUT /v2/keys/a", "dir=true").0, 200);
    let (_, answer) = both.says("PUT /v2/keys/empty", "value=");
    assert_eq!(answer["node"]["value"], "");
    let (status, answer) = both.says("PUT /v2/keys/a2", "value=1&noValueOnSuccess=true");
    assert_eq!((status, answer), (201, json!({ "action": "set" })));
}

#[test]
fn a_key_is_created_once_and_updated_if_it_exists() {
    let both = Both::start();
    assert_eq!(both.says("PUT /v2/keys/a", "value=1&prevExist=true").0, 404);
    assert_eq!(
        both.says("PUT /v2/keys/a", "value=1&prevExist=false").0,
        201
    );
    let (status, answer) = both.says("PUT /v2/keys/a", "value=1&prevExist=false");
    assert_eq!((status, &answer["errorCode"]), (412, &json!(105)));
    let (status, answer) = both.says("PUT /v2/keys/a", "value=2&prevExist=true&ttl=1000");
    assert_eq!((status, &answer["node"]["ttl"]), (200, &json!(1000)));
    let (_, answer) = both.says("PUT /v2/keys/a", "value=3&prevExist=true&ttl=");
    assert_eq!(answer["node"]["ttl"], json!(null));
    both.does("PUT /v2/keys/d", "dir=true");
    assert_eq!(
        both.says("PUT /v2/keys/d", "dir=true&prevExist=true&ttl=1000")
            .0,
        200
    );
    assert_eq!(both.says("PUT /v2/keys/d", "value=x&prevExist=true").0, 403);
    assert_eq!(both.says("GET /v2/keys/d", "").0, 200);
}

#[test]
fn a_key_is_compared_by_index_by_value_and_by_both() {
    let both = Both::start();
    both.does("PUT /v2/keys/a", "value=old");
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
        let (status, answer) = both.says("PUT /v2/keys/a", form);
        assert_eq!(status, expected, "{form}: {answer}");
    }
    both.does("PUT /v2/keys/d", "dir=true");
    assert_eq!(both.says("PUT /v2/keys/d", "value=1&prevValue=1").0, 403);
    assert_eq!(both.says("PUT /v2/keys/none", "value=1&prevValue=1").0, 404);
}

#[test]
fn a_directory_is_deleted_as_one() {
    let both = Both::start();
    both.does("PUT /v2/keys/a", "value=1");
    let (status, answer) = both.says("DELETE /v2/keys/a", "");
    assert_eq!((status, &answer["prevNode"]["value"]), (200, &json!("1")));
    both.does("PUT /v2/keys/d", "dir=true");
    assert_eq!(both.says("DELETE /v2/keys/d", "").0, 403);
    assert_eq!(both.says("DELETE /v2/keys/d?dir=true", "").0, 200);
    both.does("PUT /v2/keys/d/e/f", "value=1");
    let (status, answer) = both.says("DELETE /v2/keys/d?dir=true", "");
    assert_eq!((status, &answer["errorCode"]), (403, &json!(108)));
    assert_eq!(both.says("DELETE /v2/keys/d?recursive=true", "").0, 200);
    assert_eq!(both.says("GET /v2/keys/d/e", "").0, 404);
    assert_eq!(both.says("DELETE /v2/keys/?recursive=true", "").0, 400);
}

#[test]
fn a_key_is_deleted_if_it_is_what_one_thinks() {
    let both = Both::start();
    both.does("PUT /v2/keys/a", "value=old");
    for (conditions, expected) in [
        ("prevIndex=#9", 412),
        ("prevIndex=bad", 400),
        ("prevValue=bad", 412),
        ("prevValue=", 400),
        ("prevValue=old&prevIndex=#1", 200),
        ("prevValue=old", 404),
    ] {
        let (status, answer) = both.says(&format!("DELETE /v2/keys/a?{conditions}"), "");
        assert_eq!(status, expected, "{conditions}: {answer}");
    }
}

#[test]
fn names_that_follow_on_each_other_are_numbers_of_changes() {
    let both = Both::start();
    for (directory, name) in [
        ("q", "/q/#1"),
        ("q", "/q/#2"),
        ("r", "/r/#3"),
        ("q", "/q/#4"),
    ] {
        let (status, answer) = both.says(&format!("POST /v2/keys/{directory}"), "value=1");
        assert_eq!((status, &answer["node"]["key"]), (201, &json!(name)));
    }
    assert_eq!(both.says("POST /v2/keys", "value=1").0, 201);
    let (_, answer) = both.says("GET /v2/keys/q?sorted=true", "");
    assert_eq!(answer["node"]["nodes"].as_array().unwrap().len(), 3);
    for address in both.addresses() {
        let node = &ask(address, "POST /v2/keys/q", &[], "").json()["node"];
        let index = node["createdIndex"].as_u64().unwrap();
        assert_eq!(node["key"], format!("/q/{index:020}"));
    }
}

#[test]
fn a_directory_shows_one_level_or_all() {
    let both = Both::start();
    for key in ["foo", "d/x", "d/_hidden", "d/e/y", "d/e/z", "_top/a"] {
        both.does(&format!("PUT /v2/keys/{key}"), "value=1");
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
                both.says(&format!("GET /v2/keys{slash}{what}?{options}"), "");
            }
        }
    }
    let (_, answer) = both.says("GET /v2/keys/d?sorted=true&recursive=true", "");
    let nodes = answer["node"]["nodes"].as_array().unwrap();
    assert_eq!(nodes.len(), 2, "{answer}");
    assert_eq!(nodes[0]["nodes"].as_array().unwrap().len(), 2);
}

#[test]
fn head_is_get_without_its_body() {
    let both = Both::start();
    assert_eq!(both.says("HEAD /v2/keys/a", "").0, 404);
    both.does("PUT /v2/keys/a", "value=1");
    let (status, body) = both.says("HEAD /v2/keys/a", "");
    assert_eq!((status, body), (200, json!("")));
    let answer = crate::http::ask::ask(both.address(), "HEAD /v2/keys/a", &[], "");
    let length = answer.header("content-length").unwrap();
    assert!(length.parse::<u64>().unwrap() > 0);
}
