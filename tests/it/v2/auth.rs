//! Tests of v2 users and roles, and of enabling and disabling v2 auth.

use super::server_pair::V2ServerPair;
use serde_json::{Value, json};

/// Creates or updates the user or role `name` with a PUT request.
fn put(servers: &V2ServerPair, collection: &str, name: &str, body: Value) -> (u16, Value) {
    servers.send(
        &format!("PUT /v2/auth/{collection}/{name}"),
        &body.to_string(),
    )
}

fn put_user(servers: &V2ServerPair, body: Value) -> (u16, Value) {
    put(servers, "users", "u", body)
}

#[test]
fn v2_user_or_role_name_in_body_must_match_name_in_url() {
    let servers = V2ServerPair::start();
    assert_eq!(
        put_user(&servers, json!({ "user": "other", "password": "pw" })).0,
        400
    );
    assert_eq!(
        put(&servers, "roles", "r", json!({ "role": "other" })).0,
        400
    );
    assert_eq!(put(&servers, "roles", "r", json!({})).0, 400);
}

#[test]
fn v2_empty_user_update_changes_roles_field_from_null_to_empty_list() {
    let servers = V2ServerPair::start();
    let (status, response) = put_user(&servers, json!({ "user": "u", "password": "pw" }));
    assert_eq!(
        (status, response),
        (201, json!({ "user": "u", "roles": null }))
    );
    let (status, response) = put_user(&servers, json!({ "user": "u" }));
    assert_eq!(
        (status, response),
        (200, json!({ "user": "u", "roles": [] }))
    );
    let (status, response) = put_user(&servers, json!({ "user": "u" }));
    assert_eq!(status, 400, "{response}");
}

/// A list field in a v2 auth request can be missing, `null` or `[]`. Clients can tell these cases apart in the
/// response, so the server must preserve the difference between `null` and `[]`.
#[test]
fn v2_auth_responses_preserve_the_difference_between_null_and_empty_lists() {
    let servers = V2ServerPair::start();
    let lists = [
        ("missing", None),
        ("null", Some(json!(null))),
        ("empty", Some(json!([]))),
    ];
    for (name, list) in &lists {
        for changes in [false, true] {
            let user = format!("{name}{changes}");
            let mut body = json!({ "user": user, "password": "pw" });
            if let Some(list) = list {
                body["roles"] = list.clone();
                if changes {
                    (body["grant"], body["revoke"]) = (list.clone(), list.clone());
                }
            }
            let (status, response) = put(&servers, "users", &user, body.clone());
            let expected = list.as_ref().unwrap_or(&Value::Null);
            assert_eq!((status, &response["roles"]), (201, expected), "{body}");
            // Repeating the request changes the password, and turns `null` roles into an empty list.
            let (_, response) = put(&servers, "users", &user, body);
            assert_eq!(response["roles"], json!([]));
            servers.send(&format!("GET /v2/auth/users/{user}"), "");
        }
        for (other, write) in &lists {
            let role = format!("{name}-{other}");
            let mut kv = json!({});
            for (side, list) in [("read", list), ("write", write)] {
                if let Some(list) = list {
                    kv[side] = list.clone();
                }
            }
            let body = json!({ "role": role, "permissions": { "kv": kv } });
            let (status, response) = put(&servers, "roles", &role, body);
            let shown = &response["permissions"]["kv"]["read"];
            let expected = list.as_ref().unwrap_or(&Value::Null);
            assert_eq!((status, shown), (201, expected));
            servers.send(&format!("GET /v2/auth/roles/{role}"), "");
        }
    }
    let root = r#"{"user":"root","password":"pw","roles":[]}"#;
    assert_eq!(
        servers.send("PUT /v2/auth/users/root", root).1["roles"],
        json!(["root"])
    );
    servers.send("GET /v2/auth/users", "");
    servers.send("GET /v2/auth/roles", "");
}

#[test]
fn v2_granting_roles_to_a_user_keeps_its_existing_roles() {
    let servers = V2ServerPair::start();
    let roles = json!({ "user": "u", "password": "pw", "roles": ["role1"] });
    assert_eq!(put_user(&servers, roles).0, 200);
    let (_, response) = put_user(
        &servers,
        json!({ "user": "u", "grant": ["role3", "role2"] }),
    );
    assert_eq!(response["roles"], json!(["role1", "role2", "role3"]));
}

#[test]
fn v2_redundant_role_grant_or_revocation_is_rejected() {
    let servers = V2ServerPair::start();
    put_user(
        &servers,
        json!({ "user": "u", "password": "pw", "roles": ["role1"] }),
    );
    assert_eq!(
        put_user(
            &servers,
            json!({ "user": "u", "grant": ["role2", "role1"] })
        )
        .0,
        409
    );
    assert_eq!(
        put_user(
            &servers,
            json!({ "user": "u", "revoke": ["role1", "role2"] })
        )
        .0,
        409
    );
    // Neither rejected request was applied in part.
    let (_, response) = put_user(
        &servers,
        json!({ "user": "u", "grant": ["x"], "revoke": ["x"], "password": "n" }),
    );
    assert_eq!(response["roles"], json!(["role1"]));
}

#[test]
fn v2_user_update_with_empty_password_keeps_the_current_password() {
    let servers = V2ServerPair::start();
    servers.set_up_auth(&[("u", &["/u"], &["/u"])]);
    let change = r#"{"user":"u","password":"","grant":["x"]}"#;
    servers.send_ok_as("root:pw", "PUT /v2/auth/users/u", change);
    assert_eq!(servers.send_as("u:pw", "PUT /v2/keys/u", "value=1").0, 201);
    assert_eq!(servers.send_as("u:", "PUT /v2/keys/u", "value=1").0, 401);
}

#[test]
fn v2_key_patterns_are_granted_to_and_revoked_from_roles() {
    let servers = V2ServerPair::start();
    let role = |body: Value| put(&servers, "roles", "r", body);
    let kv = |read: Value, write: Value| json!({ "kv": { "read": read, "write": write } });
    assert_eq!(role(json!({ "role": "r" })).0, 201);
    let both_sides = kv(json!(["/b*", "/a"]), json!(["/a"]));
    let (status, response) = role(json!({ "role": "r", "grant": both_sides }));
    assert_eq!(status, 200);
    assert_eq!(
        response["permissions"],
        kv(json!(["/a", "/b*"]), json!(["/a"]))
    );
    let (_, response) = role(json!({ "role": "r", "revoke": both_sides }));
    assert_eq!(response["permissions"], kv(json!([]), json!([])));
    let again = role(json!({ "role": "r", "grant": kv(json!(["/x"]), json!(null)) }));
    assert_eq!(again.0, 200);
    assert_eq!(
        role(json!({ "role": "r", "grant": kv(json!(["/x"]), json!(null)) })).0,
        409
    );
}

#[test]
fn v2_permission_revocation_fails_if_no_key_pattern_matches() {
    let servers = V2ServerPair::start();
    let kv = json!({ "kv": { "read": ["/none"] } });
    let role = |body: Value| put(&servers, "roles", "r", body);
    role(json!({ "role": "r", "permissions": { "kv": { "read": ["/a"], "write": [] } } }));
    assert_eq!(role(json!({ "role": "r", "revoke": kv })).0, 400);
    let more = json!({ "kv": { "read": ["/none", "/a"] } });
    assert_eq!(role(json!({ "role": "r", "revoke": more })).0, 200);
}

#[test]
fn v2_users_and_roles_are_listed_in_name_order() {
    let servers = V2ServerPair::start();
    assert_eq!(
        servers.send("GET /v2/auth/users", "").1,
        json!({ "users": null })
    );
    for name in ["cat", "animal", "dog"] {
        put(
            &servers,
            "users",
            name,
            json!({ "user": name, "password": "pw" }),
        );
        put(&servers, "roles", name, json!({ "role": name }));
    }
    let (_, users) = servers.send("GET /v2/auth/users", "");
    let names = |list: &Value, field: &str| -> Vec<String> {
        let list = list.as_array().unwrap().iter();
        list.map(|one| one[field].as_str().unwrap().to_owned())
            .collect()
    };
    assert_eq!(names(&users["users"], "user"), ["animal", "cat", "dog"]);
    let (_, roles) = servers.send("GET /v2/auth/roles", "");
    assert_eq!(
        names(&roles["roles"], "role"),
        ["animal", "cat", "dog", "root"]
    );
    servers.send("GET /v2/auth/users/", "");
}

#[test]
fn v2_root_user_can_get_and_delete_users_and_roles() {
    let servers = V2ServerPair::start();
    servers.set_up_auth(&[("u", &["/u"], &[])]);
    let (_, response) = servers.send_as("root:pw", "GET /v2/auth/users/u", "");
    assert_eq!(
        response["roles"][0]["permissions"]["kv"]["read"],
        json!(["/u"])
    );
    let (status, body) = servers.send_as("root:pw", "DELETE /v2/auth/users/u", "");
    assert_eq!((status, body), (200, json!("")));
    let (status, body) = servers.send_as("root:pw", "DELETE /v2/auth/roles/u", "");
    assert_eq!((status, body), (200, json!("")));
    assert_eq!(
        servers.send_as("root:pw", "DELETE /v2/auth/roles/u", "").0,
        404
    );
    assert_eq!(
        servers.send_as("root:pw", "DELETE /v2/auth/users/u", "").0,
        404
    );
    assert_eq!(
        servers.send_as("root:pw", "GET /v2/auth/roles/u", "").0,
        404
    );
    assert_eq!(
        servers
            .send_as("root:pw", "DELETE /v2/auth/users/root", "")
            .0,
        403
    );
}

#[test]
fn v2_put_request_creates_or_updates_user() {
    let servers = V2ServerPair::start();
    let (status, _) = put_user(&servers, json!({ "user": "u", "password": "pw" }));
    assert_eq!(status, 201);
    let (status, response) = put_user(&servers, json!({ "user": "u", "grant": ["r"] }));
    assert_eq!(
        (status, response),
        (200, json!({ "user": "u", "roles": ["r"] }))
    );
    assert_eq!(
        put_user(&servers, json!({ "user": "u", "password": "new" })).0,
        200
    );
    assert_eq!(
        put_user(
            &servers,
            json!({ "user": "u", "password": "new", "roles": ["x"] })
        )
        .0,
        409
    );
    assert_eq!(
        put(
            &servers,
            "users",
            "v",
            json!({ "user": "v", "grant": ["r"] })
        )
        .0,
        404
    );
    assert_eq!(
        put(
            &servers,
            "users",
            "v",
            json!({ "user": "v", "roles": ["r"] })
        )
        .0,
        400
    );
    let conflicting = json!({ "user": "u", "roles": ["r"], "grant": ["s"] });
    assert_eq!(put_user(&servers, conflicting).0, 400);
}

#[test]
fn v2_granting_write_permission_keeps_existing_read_permissions() {
    let servers = V2ServerPair::start();
    let kv = |read: Value, write: Value| json!({ "kv": { "read": read, "write": write } });
    let role = |body: Value| put(&servers, "roles", "r", body);
    let read = kv(json!(["/r"]), json!([]));
    let (status, response) = role(json!({ "role": "r", "permissions": read }));
    assert_eq!((status, &response["permissions"]), (201, &read));
    let (_, response) = role(json!({ "role": "r", "grant": kv(json!([]), json!(["/w"])) }));
    assert_eq!(response["permissions"], kv(json!(["/r"]), json!(["/w"])));
}

#[test]
fn v2_invalid_role_changes_are_rejected() {
    let servers = V2ServerPair::start();
    assert_eq!(
        put(&servers, "roles", "root", json!({ "role": "root" })).0,
        403
    );
    assert_eq!(servers.send("DELETE /v2/auth/roles/root", "").0, 403);
    assert_eq!(put(&servers, "roles", "r", json!({ "role": "r" })).0, 201);
    assert_eq!(put(&servers, "roles", "r", json!({ "role": "r" })).0, 409);
    let grant = json!({ "kv": { "read": ["/a"] } });
    assert_eq!(
        put(
            &servers,
            "roles",
            "s",
            json!({ "role": "s", "grant": grant })
        )
        .0,
        404
    );
    let conflicting = json!({ "role": "r", "grant": grant, "permissions": grant });
    assert_eq!(put(&servers, "roles", "r", conflicting).0, 400);
}

#[test]
fn v2_auth_enable_requires_root_user_and_creates_guest_role() {
    let servers = V2ServerPair::start();
    assert_eq!(servers.send("DELETE /v2/auth/enable", "").0, 409);
    assert_eq!(servers.send("PUT /v2/auth/enable", "").0, 409);
    servers.set_up_auth(&[]);
    let (_, response) = servers.send("GET /v2/auth/enable", "");
    assert_eq!(response, json!({ "enabled": true }));
    let (_, response) = servers.send_as("root:pw", "GET /v2/auth/roles/guest", "");
    assert_eq!(response["permissions"]["kv"]["write"], json!(["/*"]));
    let (_, response) = servers.send_as("root:pw", "GET /v2/auth/roles", "");
    assert_eq!(
        response["roles"][0],
        json!({ "role": "guest", "permissions": response["roles"][1]["permissions"] })
    );
    assert_eq!(servers.send_as("root:pw", "PUT /v2/auth/enable", "").0, 409);
    assert_eq!(servers.send_as("", "DELETE /v2/auth/enable", "").0, 401);
    assert_eq!(
        servers.send_as("root:bad", "DELETE /v2/auth/enable", "").0,
        401
    );
    let (status, body) = servers.send_as("root:pw", "DELETE /v2/auth/enable", "");
    assert_eq!((status, body), (200, json!("")));
}

#[test]
fn v2_auth_request_with_invalid_json_body_is_rejected() {
    let servers = V2ServerPair::start();
    for body in [
        "",
        "not json",
        "[]",
        "{\"user\":7}",
        "{\"user\":\"u\",\"roles\":[7]}",
    ] {
        let (status, response) = servers.send("PUT /v2/auth/users/u", body);
        assert_eq!(
            response,
            json!({ "message": "Invalid JSON in request body." })
        );
        assert_eq!(status, 400, "{body}");
    }
    assert_eq!(servers.send("PUT /v2/auth/roles/r", "not json").0, 400);
    // Unknown fields and any text after the first JSON value are ignored.
    let body = r#"{"user":"u","password":"pw","more":[1]} and more"#;
    assert_eq!(servers.send("PUT /v2/auth/users/u", body).0, 201);
}

#[test]
fn v2_user_and_role_endpoints_require_administrator() {
    let servers = V2ServerPair::start();
    servers.set_up_auth(&[("u", &["*"], &["*"])]);
    let denied = json!({ "message": "Insufficient credentials" });
    for credentials in ["", "u:pw", "root:bad"] {
        for request_line in [
            "GET /v2/auth/users",
            "GET /v2/auth/users/u",
            "GET /v2/auth/roles",
            "GET /v2/auth/roles/u",
            "PUT /v2/auth/users/u",
            "PUT /v2/auth/roles/u",
            "DELETE /v2/auth/users/u",
            "DELETE /v2/auth/roles/u",
        ] {
            let response = servers.send_as(credentials, request_line, "not json");
            assert_eq!(
                response,
                (401, denied.clone()),
                "{credentials} {request_line}"
            );
        }
    }
}

#[test]
fn v2_user_response_includes_the_permissions_of_each_granted_role() {
    let servers = V2ServerPair::start();
    put(&servers, "roles", "r", json!({ "role": "r" }));
    put_user(
        &servers,
        json!({ "user": "u", "password": "pw", "roles": ["r"] }),
    );
    let (_, response) = servers.send("GET /v2/auth/users/u", "");
    let role = json!({ "role": "r", "permissions": { "kv": { "read": null, "write": null } } });
    assert_eq!(response, json!({ "user": "u", "roles": [role] }));
    assert_eq!(
        servers.send("GET /v2/auth/users", "").1,
        json!({ "users": [response] })
    );
}

#[test]
fn v2_auth_api_rejects_unknown_resources_and_unsupported_methods() {
    let servers = V2ServerPair::start();
    assert_eq!(servers.send("GET /v2/auth/users/nobody", "").0, 404);
    assert_eq!(servers.send("GET /v2/auth/roles/nothing", "").0, 404);
    assert_eq!(servers.send("GET /v2/auth/users/a/b", "").0, 400);
    for what in [
        "HEAD /v2/auth/users",
        "POST /v2/auth/users",
        "POST /v2/auth/users/u",
        "HEAD /v2/auth/roles/r",
    ] {
        assert_eq!(servers.send(what, "").0, 405, "{what}");
    }
}

#[test]
fn v2_user_list_omits_roles_that_do_not_exist() {
    let servers = V2ServerPair::start();
    put_user(
        &servers,
        json!({ "user": "u", "password": "pw", "roles": ["none"] }),
    );
    assert_eq!(
        servers.send("GET /v2/auth/users", "").1,
        json!({ "users": [{ "user": "u" }] })
    );
    assert_eq!(servers.send("GET /v2/auth/users/u", "").0, 404);
}

/// Runs the same `etcdctl` commands as etcd's own end-to-end tests of v2 auth.
#[test]
fn etcdctl_v2_manages_users_and_roles() {
    let servers = V2ServerPair::start();
    let ctl = |arguments: &[&str]| {
        let output = std::process::Command::new("etcdctl")
            .env("ETCDCTL_API", "2")
            .args(["--endpoints", &format!("http://{}", servers.address())])
            .args(arguments)
            .output()
            .unwrap();
        let text = [output.stdout, output.stderr].concat();
        String::from_utf8(text).unwrap()
    };
    assert_eq!(ctl(&["role", "add", "foo"]), "Role foo created\n");
    assert_eq!(ctl(&["user", "add", "u:pw"]), "User u created\n");
    assert_eq!(
        ctl(&["user", "grant", "--roles", "foo", "u"]),
        "User u updated\n"
    );
    let again = ctl(&["user", "grant", "--roles", "foo", "u"]);
    assert!(again.contains("duplicate"), "{again}");
    let shown = ctl(&["user", "get", "u"]);
    assert!(shown.contains("Roles:  foo"), "{shown}");
    ctl(&["user", "add", "root:pw"]);
    assert_eq!(ctl(&["user", "list"]), "root\nu\n");
    assert_eq!(ctl(&["role", "list"]), "foo\nroot\n");
    assert_eq!(
        ctl(&["role", "grant", "foo", "--path", "/x*", "--readwrite"]),
        "Role foo updated\n"
    );
    assert_eq!(ctl(&["auth", "enable"]), "Authentication Enabled\n");
    assert_eq!(ctl(&["-u", "u:pw", "set", "/x1", "value"]), "value\n");
    assert_eq!(ctl(&["-u", "u:pw", "get", "/x1"]), "value\n");
    ctl(&[
        "-u",
        "root:pw",
        "role",
        "grant",
        "foo",
        "--path",
        "/app/*",
        "--readwrite",
    ]);
    assert_eq!(ctl(&["-u", "u:pw", "set", "/app/x", "value"]), "value\n");
    assert_eq!(
        ctl(&["-u", "u:pw", "ls", "--recursive", "/app/"]),
        "/app/x\n"
    );
    let refused = ctl(&["-u", "u:pw", "set", "/y", "value"]);
    assert!(refused.contains("110"), "{refused}");
    let members = ctl(&["member", "list"]);
    assert!(members.contains("isLeader=true"), "{members}");
}

#[test]
fn v2_auth_api_treats_json_field_names_as_case_insensitive() {
    let servers = V2ServerPair::start();
    put_user(
        &servers,
        json!({ "User": "u", "PASSWORD": "pw", "Roles": ["a", "b"] }),
    );
    let (_, response) = put_user(
        &servers,
        json!({ "user": "u", "password": "new", "Revoke": ["a"] }),
    );
    assert_eq!(response["roles"], json!(["b"]));
    let role = json!({ "Role": "r", "Permissions": { "KV": { "Read": ["/a"] } } });
    let (_, response) = put(&servers, "roles", "r", role);
    assert_eq!(response["permissions"]["kv"]["read"], json!(["/a"]));
}
