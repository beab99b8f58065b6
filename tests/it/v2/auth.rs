//! Tests of v2 users and roles, and of enabling and disabling v2 auth.

use super::both::Both;
use serde_json::{Value, json};

/// Creates or updates the user or role `name` with a PUT request.
fn put(both: &Both, what: &str, name: &str, body: Value) -> (u16, Value) {
    both.says(&format!("PUT /v2/auth/{what}/{name}"), &body.to_string())
}

fn user(both: &Both, body: Value) -> (u16, Value) {
    put(both, "users", "u", body)
}

#[test]
fn a_name_in_the_body_must_be_that_in_the_url() {
    let both = Both::start();
    assert_eq!(
        user(&both, json!({ "user": "other", "password": "pw" })).0,
        400
    );
    assert_eq!(put(&both, "roles", "r", json!({ "role": "other" })).0, 400);
    assert_eq!(put(&both, "roles", "r", json!({})).0, 400);
}

#[test]
fn a_change_of_nothing_makes_a_list_that_nobody_made_an_empty_one() {
    let both = Both::start();
    let (status, answer) = user(&both, json!({ "user": "u", "password": "pw" }));
    assert_eq!(
        (status, answer),
        (201, json!({ "user": "u", "roles": null }))
    );
    let (status, answer) = user(&both, json!({ "user": "u" }));
    assert_eq!((status, answer), (200, json!({ "user": "u", "roles": [] })));
    let (status, answer) = user(&both, json!({ "user": "u" }));
    assert_eq!(status, 400, "{answer}");
}

/// Each list in a request can be missing, `null` or empty, and clients distinguish these cases.
#[test]
fn an_empty_list_is_answered_as_it_was_sent() {
    let both = Both::start();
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
            let (status, answer) = put(&both, "users", &user, body.clone());
            let expected = list.as_ref().unwrap_or(&Value::Null);
            assert_eq!((status, &answer["roles"]), (201, expected), "{body}");
            // Repeating the request changes the password, and turns `null` roles into an empty list.
            let (_, answer) = put(&both, "users", &user, body);
            assert_eq!(answer["roles"], json!([]));
            both.says(&format!("GET /v2/auth/users/{user}"), "");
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
            let (status, answer) = put(&both, "roles", &role, body);
            let shown = &answer["permissions"]["kv"]["read"];
            let expected = list.as_ref().unwrap_or(&Value::Null);
            assert_eq!((status, shown), (201, expected));
            both.says(&format!("GET /v2/auth/roles/{role}"), "");
        }
    }
    let root = r#"{"user":"root","password":"pw","roles":[]}"#;
    assert_eq!(
        both.says("PUT /v2/auth/users/root", root).1["roles"],
        json!(["root"])
    );
    both.says("GET /v2/auth/users", "");
    both.says("GET /v2/auth/roles", "");
}

#[test]
fn roles_are_granted_beside_those_that_a_user_has() {
    let both = Both::start();
    let roles = json!({ "user": "u", "password": "pw", "roles": ["role1"] });
    assert_eq!(user(&both, roles).0, 200);
    let (_, answer) = user(&both, json!({ "user": "u", "grant": ["role3", "role2"] }));
    assert_eq!(answer["roles"], json!(["role1", "role2", "role3"]));
}

#[test]
fn a_role_is_not_granted_twice_nor_taken_from_who_has_it_not() {
    let both = Both::start();
    user(
        &both,
        json!({ "user": "u", "password": "pw", "roles": ["role1"] }),
    );
    assert_eq!(
        user(&both, json!({ "user": "u", "grant": ["role2", "role1"] })).0,
        409
    );
    assert_eq!(
        user(&both, json!({ "user": "u", "revoke": ["role1", "role2"] })).0,
        409
    );
    // Neither rejected request was applied in part.
    let (_, answer) = user(
        &both,
        json!({ "user": "u", "grant": ["x"], "revoke": ["x"], "password": "n" }),
    );
    assert_eq!(answer["roles"], json!(["role1"]));
}

#[test]
fn an_empty_password_leaves_the_one_there_is() {
    let both = Both::start();
    both.guard(&[("u", &["/u"], &["/u"])]);
    let change = r#"{"user":"u","password":"","grant":["x"]}"#;
    both.does_as("root:pw", "PUT /v2/auth/users/u", change);
    assert_eq!(both.says_to("u:pw", "PUT /v2/keys/u", "value=1").0, 201);
    assert_eq!(both.says_to("u:", "PUT /v2/keys/u", "value=1").0, 401);
}

#[test]
fn patterns_are_granted_and_revoked() {
    let both = Both::start();
    let role = |body: Value| put(&both, "roles", "r", body);
    let kv = |read: Value, write: Value| json!({ "kv": { "read": read, "write": write } });
    assert_eq!(role(json!({ "role": "r" })).0, 201);
    let both_sides = kv(json!(["/b*", "/a"]), json!(["/a"]));
    let (status, answer) = role(json!({ "role": "r", "grant": both_sides }));
    assert_eq!(status, 200);
    assert_eq!(
        answer["permissions"],
        kv(json!(["/a", "/b*"]), json!(["/a"]))
    );
    let (_, answer) = role(json!({ "role": "r", "revoke": both_sides }));
    assert_eq!(answer["permissions"], kv(json!([]), json!([])));
    let again = role(json!({ "role": "r", "grant": kv(json!(["/x"]), json!(null)) }));
    assert_eq!(again.0, 200);
    assert_eq!(
        role(json!({ "role": "r", "grant": kv(json!(["/x"]), json!(null)) })).0,
        409
    );
}

#[test]
fn what_was_never_granted_is_revoked_without_a_word() {
    let both = Both::start();
    let kv = json!({ "kv": { "read": ["/none"] } });
    let role = |body: Value| put(&both, "roles", "r", body);
    role(json!({ "role": "r", "permissions": { "kv": { "read": ["/a"], "write": [] } } }));
    assert_eq!(role(json!({ "role": "r", "revoke": kv })).0, 400);
    let more = json!({ "kv": { "read": ["/none", "/a"] } });
    assert_eq!(role(json!({ "role": "r", "revoke": more })).0, 200);
}

#[test]
fn users_and_roles_are_listed_in_order() {
    let both = Both::start();
    assert_eq!(
        both.says("GET /v2/auth/users", "").1,
        json!({ "users": null })
    );
    for name in ["cat", "animal", "dog"] {
        put(
            &both,
            "users",
            name,
            json!({ "user": name, "password": "pw" }),
        );
        put(&both, "roles", name, json!({ "role": name }));
    }
    let (_, users) = both.says("GET /v2/auth/users", "");
    let names = |list: &Value, field: &str| -> Vec<String> {
        let list = list.as_array().unwrap().iter();
        list.map(|one| one[field].as_str().unwrap().to_owned())
            .collect()
    };
    assert_eq!(names(&users["users"], "user"), ["animal", "cat", "dog"]);
    let (_, roles) = both.says("GET /v2/auth/roles", "");
    assert_eq!(
        names(&roles["roles"], "role"),
        ["animal", "cat", "dog", "root"]
    );
    both.says("GET /v2/auth/users/", "");
}

#[test]
fn users_and_roles_are_read_and_deleted_while_auth_is_on() {
    let both = Both::start();
    both.guard(&[("u", &["/u"], &[])]);
    let (_, answer) = both.says_to("root:pw", "GET /v2/auth/users/u", "");
    assert_eq!(
        answer["roles"][0]["permissions"]["kv"]["read"],
        json!(["/u"])
    );
    let (status, body) = both.says_to("root:pw", "DELETE /v2/auth/users/u", "");
    assert_eq!((status, body), (200, json!("")));
    let (status, body) = both.says_to("root:pw", "DELETE /v2/auth/roles/u", "");
    assert_eq!((status, body), (200, json!("")));
    assert_eq!(
        both.says_to("root:pw", "DELETE /v2/auth/roles/u", "").0,
        404
    );
    assert_eq!(
        both.says_to("root:pw", "DELETE /v2/auth/users/u", "").0,
        404
    );
    assert_eq!(both.says_to("root:pw", "GET /v2/auth/roles/u", "").0, 404);
    assert_eq!(
        both.says_to("root:pw", "DELETE /v2/auth/users/root", "").0,
        403
    );
}

#[test]
fn a_put_makes_a_user_or_changes_it() {
    let both = Both::start();
    let (status, _) = user(&both, json!({ "user": "u", "password": "pw" }));
    assert_eq!(status, 201);
    let (status, answer) = user(&both, json!({ "user": "u", "grant": ["r"] }));
    assert_eq!(
        (status, answer),
        (200, json!({ "user": "u", "roles": ["r"] }))
    );
    assert_eq!(
        user(&both, json!({ "user": "u", "password": "new" })).0,
        200
    );
    assert_eq!(
        user(
            &both,
            json!({ "user": "u", "password": "new", "roles": ["x"] })
        )
        .0,
        409
    );
    assert_eq!(
        put(&both, "users", "v", json!({ "user": "v", "grant": ["r"] })).0,
        404
    );
    assert_eq!(
        put(&both, "users", "v", json!({ "user": "v", "roles": ["r"] })).0,
        400
    );
    let both_ways = json!({ "user": "u", "roles": ["r"], "grant": ["s"] });
    assert_eq!(user(&both, both_ways).0, 400);
}

#[test]
fn a_grant_for_writing_leaves_what_is_for_reading() {
    let both = Both::start();
    let kv = |read: Value, write: Value| json!({ "kv": { "read": read, "write": write } });
    let role = |body: Value| put(&both, "roles", "r", body);
    let read = kv(json!(["/r"]), json!([]));
    let (status, answer) = role(json!({ "role": "r", "permissions": read }));
    assert_eq!((status, &answer["permissions"]), (201, &read));
    let (_, answer) = role(json!({ "role": "r", "grant": kv(json!([]), json!(["/w"])) }));
    assert_eq!(answer["permissions"], kv(json!(["/r"]), json!(["/w"])));
}

#[test]
fn the_role_root_is_what_it_is_and_others_are_made_once() {
    let both = Both::start();
    assert_eq!(
        put(&both, "roles", "root", json!({ "role": "root" })).0,
        403
    );
    assert_eq!(both.says("DELETE /v2/auth/roles/root", "").0, 403);
    assert_eq!(put(&both, "roles", "r", json!({ "role": "r" })).0, 201);
    assert_eq!(put(&both, "roles", "r", json!({ "role": "r" })).0, 409);
    let grant = json!({ "kv": { "read": ["/a"] } });
    assert_eq!(
        put(&both, "roles", "s", json!({ "role": "s", "grant": grant })).0,
        404
    );
    let both_ways = json!({ "role": "r", "grant": grant, "permissions": grant });
    assert_eq!(put(&both, "roles", "r", both_ways).0, 400);
}

#[test]
fn auth_is_switched_on_with_a_user_root_and_makes_the_role_guest() {
    let both = Both::start();
    assert_eq!(both.says("DELETE /v2/auth/enable", "").0, 409);
    assert_eq!(both.says("PUT /v2/auth/enable", "").0, 409);
    both.guard(&[]);
    let (_, answer) = both.says("GET /v2/auth/enable", "");
    assert_eq!(answer, json!({ "enabled": true }));
    let (_, answer) = both.says_to("root:pw", "GET /v2/auth/roles/guest", "");
    assert_eq!(answer["permissions"]["kv"]["write"], json!(["/*"]));
    let (_, answer) = both.says_to("root:pw", "GET /v2/auth/roles", "");
    assert_eq!(
        answer["roles"][0],
        json!({ "role": "guest", "permissions": answer["roles"][1]["permissions"] })
    );
    assert_eq!(both.says_to("root:pw", "PUT /v2/auth/enable", "").0, 409);
    assert_eq!(both.says_to("", "DELETE /v2/auth/enable", "").0, 401);
    assert_eq!(
        both.says_to("root:bad", "DELETE /v2/auth/enable", "").0,
        401
    );
    let (status, body) = both.says_to("root:pw", "DELETE /v2/auth/enable", "");
    assert_eq!((status, body), (200, json!("")));
}

#[test]
fn a_body_that_is_no_json_is_refused() {
    let both = Both::start();
    for body in [
        "",
        "not json",
        "[]",
        "{\"user\":7}",
        "{\"user\":\"u\",\"roles\":[7]}",
    ] {
        let (status, answer) = both.says("PUT /v2/auth/users/u", body);
        assert_eq!(
            answer,
            json!({ "message": "Invalid JSON in request body." })
        );
        assert_eq!(status, 400, "{body}");
    }
    assert_eq!(both.says("PUT /v2/auth/roles/r", "not json").0, 400);
    // Unknown fields and any text after the first JSON value are ignored.
    let body = r#"{"user":"u","password":"pw","more":[1]} and more"#;
    assert_eq!(both.says("PUT /v2/auth/users/u", body).0, 201);
}

#[test]
fn administration_takes_an_administrator() {
    let both = Both::start();
    both.guard(&[("u", &["*"], &["*"])]);
    let refusal = json!({ "message": "Insufficient credentials" });
    for who in ["", "u:pw", "root:bad"] {
        for what in [
            "GET /v2/auth/users",
            "GET /v2/auth/users/u",
            "GET /v2/auth/roles",
            "GET /v2/auth/roles/u",
            "PUT /v2/auth/users/u",
            "PUT /v2/auth/roles/u",
            "DELETE /v2/auth/users/u",
            "DELETE /v2/auth/roles/u",
        ] {
            let answer = both.says_to(who, what, "not json");
            assert_eq!(answer, (401, refusal.clone()), "{who} {what}");
        }
    }
}

#[test]
fn users_are_shown_with_what_their_roles_allow() {
    let both = Both::start();
    put(&both, "roles", "r", json!({ "role": "r" }));
    user(
        &both,
        json!({ "user": "u", "password": "pw", "roles": ["r"] }),
    );
    let (_, answer) = both.says("GET /v2/auth/users/u", "");
    let role = json!({ "role": "r", "permissions": { "kv": { "read": null, "write": null } } });
    assert_eq!(answer, json!({ "user": "u", "roles": [role] }));
    assert_eq!(
        both.says("GET /v2/auth/users", "").1,
        json!({ "users": [answer] })
    );
}

#[test]
fn whoever_is_not_there_is_not_found() {
    let both = Both::start();
    assert_eq!(both.says("GET /v2/auth/users/nobody", "").0, 404);
    assert_eq!(both.says("GET /v2/auth/roles/nothing", "").0, 404);
    assert_eq!(both.says("GET /v2/auth/users/a/b", "").0, 400);
    for what in [
        "HEAD /v2/auth/users",
        "POST /v2/auth/users",
        "POST /v2/auth/users/u",
        "HEAD /v2/auth/roles/r",
    ] {
        assert_eq!(both.says(what, "").0, 405, "{what}");
    }
}

#[test]
fn a_list_of_users_leaves_out_roles_that_there_are_not() {
    let both = Both::start();
    user(
        &both,
        json!({ "user": "u", "password": "pw", "roles": ["none"] }),
    );
    assert_eq!(
        both.says("GET /v2/auth/users", "").1,
        json!({ "users": [{ "user": "u" }] })
    );
    assert_eq!(both.says("GET /v2/auth/users/u", "").0, 404);
}

/// Follows the steps of etcd's own end-to-end tests.
#[test]
fn etcdctl_manages_users_and_roles() {
    let both = Both::start();
    let ctl = |arguments: &[&str]| {
        let output = std::process::Command::new("etcdctl")
            .env("ETCDCTL_API", "2")
            .args(["--endpoints", &format!("http://{}", both.address())])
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
fn names_of_fields_may_have_any_case() {
    let both = Both::start();
    user(
        &both,
        json!({ "User": "u", "PASSWORD": "pw", "Roles": ["a", "b"] }),
    );
    let (_, answer) = user(
        &both,
        json!({ "user": "u", "password": "new", "Revoke": ["a"] }),
    );
    assert_eq!(answer["roles"], json!(["b"]));
    let role = json!({ "Role": "r", "Permissions": { "KV": { "Read": ["/a"] } } });
    let (_, answer) = put(&both, "roles", "r", role);
    assert_eq!(answer["permissions"]["kv"]["read"], json!(["/a"]));
}
