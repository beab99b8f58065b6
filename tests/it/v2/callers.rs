//! Tests of v2 authentication and key permissions, for users, guests and client certificates.

use super::both::{Both, basic};
use crate::certificates::{TLS, member_flags};
use crate::harness::Cluster;
use crate::http::ask::{ask, curl};
use std::path::Path;

/// Sends each (credentials, request, expected status) row to both servers and asserts the status.
fn check(both: &Both, rows: &[(&str, &str, u16)]) {
    for (who, what, expected) in rows {
        let (status, answer) = both.says_to(who, what, "");
        assert_eq!(status, *expected, "{who:?} {what}: {answer}");
    }
}

/// Replaces the guest role, which allows everything by default, with one that may only read the patterns in `read`.
fn reduce_guests(both: &Both, read: &[&str]) {
    both.does_as("root:pw", "DELETE /v2/auth/roles/guest", "");
    let role = serde_json::json!({
        "role": "guest",
        "permissions": { "kv": { "read": read, "write": [] } },
    });
    both.does_as("root:pw", "PUT /v2/auth/roles/guest", &role.to_string());
}

#[test]
fn patterns_open_one_direction() {
    let both = Both::start();
    both.does("PUT /v2/keys/dir/x", "value=1");
    both.does("PUT /v2/keys/exact", "value=1");
    both.guard(&[
        ("r", &["/dir/*", "/exact"], &[]),
        ("w", &[], &["/dir/*", "/exact"]),
    ]);
    check(
        &both,
        &[
            ("r:pw", "GET /v2/keys/dir/x", 200),
            ("r:pw", "GET /v2/keys/exact", 200),
            ("r:pw", "PUT /v2/keys/dir/x", 401),
            ("r:pw", "DELETE /v2/keys/exact", 401),
            ("w:pw", "GET /v2/keys/dir/x", 401),
            ("w:pw", "GET /v2/keys/exact?wait=true", 401),
            ("w:pw", "GET /v2/keys/exact?quorum=true", 401),
            ("w:pw", "PUT /v2/keys/dir/new", 201),
            ("w:pw", "POST /v2/keys/other", 401),
        ],
    );
}

#[test]
fn all_below_a_key_takes_a_pattern_with_a_star() {
    let both = Both::start();
    both.does("PUT /v2/keys/dir/sub/x", "value=1");
    both.guard(&[
        ("star", &["/dir*"], &["/dir*"]),
        ("exact", &["/dir"], &["/dir/sub"]),
    ]);
    check(
        &both,
        &[
            ("star:pw", "GET /v2/keys/dir/sub?recursive=true", 200),
            ("exact:pw", "GET /v2/keys/dir?recursive=true", 401),
            ("exact:pw", "GET /v2/keys/dir?recursive=true&wait=true", 401),
            ("exact:pw", "DELETE /v2/keys/dir/sub?recursive=true", 401),
            ("star:pw", "DELETE /v2/keys/dir?recursive=true", 200),
        ],
    );
}

/// Covers the request that `etcdctl ls /app/` sends, and other requests about a directory's contents.
#[test]
fn whoever_may_use_all_keys_in_a_directory_may_use_the_directory() {
    let both = Both::start();
    for key in ["app/x", "app/sub/y", "other"] {
        both.does(&format!("PUT /v2/keys/{key}"), "value=1");
    }
    both.guard(&[
        ("u", &["/app/*"], &["/app/*"]),
        ("r", &["/app/*"], &[]),
        ("exact", &["/app/"], &[]),
    ]);
    check(
        &both,
        &[
            ("u:pw", "GET /v2/keys/app/?sorted=true", 200),
            ("u:pw", "GET /v2/keys/app/?sorted=true&recursive=true", 200),
            ("u:pw", "GET /v2/keys/app/?sorted=true&quorum=true", 200),
            ("u:pw", "HEAD /v2/keys/app/", 200),
            ("u:pw", "GET /v2/keys/app/sub/?recursive=true", 200),
            ("exact:pw", "GET /v2/keys/app/?recursive=true", 401),
            ("u:pw", "GET /v2/keys/app", 401),
            ("u:pw", "GET /v2/keys/app?recursive=true", 401),
            ("u:pw", "GET /v2/keys/?recursive=true", 401),
            ("u:pw", "POST /v2/keys/app/", 201),
            ("u:pw", "POST /v2/keys/app", 401),
            ("r:pw", "POST /v2/keys/app/", 401),
            ("r:pw", "DELETE /v2/keys/app/?recursive=true", 401),
            ("u:pw", "DELETE /v2/keys/app/?dir=true", 403),
            ("u:pw", "DELETE /v2/keys/app/?recursive=true", 200),
            ("u:pw", "GET /v2/keys/app/", 404),
            ("u:pw", "PUT /v2/keys/app/?dir=true", 201),
            (
                "u:pw",
                "PUT /v2/keys/app/?dir=true&prevExist=true&ttl=100",
                200,
            ),
            ("u:pw", "DELETE /v2/keys/app/?dir=true", 200),
        ],
    );
    let (_, answer) = std::thread::scope(|scope| {
        let watch = "GET /v2/keys/app/?wait=true&recursive=true";
        let waiting = scope.spawn(|| both.says_to("u:pw", watch, ""));
        std::thread::sleep(std::time::Duration::from_millis(500));
        both.does_as("u:pw", "PUT /v2/keys/app/new", "value=1");
        waiting.join().unwrap()
    });
    assert_eq!(answer["node"]["key"], "/app/new");
}

#[test]
fn root_may_do_everything() {
    let both = Both::start();
    both.guard(&[]);
    reduce_guests(&both, &[]);
    check(
        &both,
        &[
            ("root:pw", "PUT /v2/keys/foo", 201),
            ("root:pw", "GET /v2/keys?recursive=true", 200),
            ("root:pw", "GET /v2/auth/users", 200),
            ("root:pw", "DELETE /v2/keys/foo", 200),
        ],
    );
}

#[test]
fn an_exact_pattern_is_for_one_key_and_a_star_for_many() {
    let both = Both::start();
    for key in ["foo", "foobar", "dir/x"] {
        both.does(&format!("PUT /v2/keys/{key}"), "value=1");
    }
    both.guard(&[("exact", &["/foo"], &[]), ("star", &["/foo*"], &[])]);
    check(
        &both,
        &[
            ("exact:pw", "GET /v2/keys/foo", 200),
            ("exact:pw", "GET /v2/keys/foobar", 401),
            ("exact:pw", "GET /v2/keys/foo?recursive=true", 401),
            ("exact:pw", "GET /v2/auth/users", 401),
            ("star:pw", "GET /v2/keys/foo", 200),
            ("star:pw", "GET /v2/keys/foobar", 200),
            ("star:pw", "GET /v2/keys/foo?recursive=true", 200),
            ("star:pw", "GET /v2/keys/dir/x", 401),
            ("star:pw", "GET /v2/auth/users", 401),
        ],
    );
}

#[test]
fn whoever_is_not_who_it_says_may_do_nothing() {
    let both = Both::start();
    both.does("PUT /v2/keys/foo", "value=1");
    both.guard(&[("u", &["*"], &["*"])]);
    // Guests may access every key, but a caller with wrong credentials is not treated as a guest.
    for who in ["u:wrong", "u:", "nobody:pw"] {
        check(
            &both,
            &[
                (who, "GET /v2/keys/foo", 401),
                (who, "GET /v2/keys/foo?recursive=true", 401),
                (who, "PUT /v2/keys/foo", 401),
                (who, "GET /v2/auth/users", 401),
            ],
        );
    }
}

#[test]
fn an_empty_name_is_nobodys() {
    let both = Both::start();
    both.guard(&[]);
    for header in [basic("", "pw"), basic("", "")] {
        let answer = ask(both.address(), "GET /v2/keys", &[&header], "");
        assert_eq!(answer.status, 401, "{answer:?}");
    }
}

#[test]
fn whoever_says_no_name_is_a_guest() {
    let both = Both::start();
    for key in ["foo", "bar"] {
        both.does(&format!("PUT /v2/keys/{key}"), "value=1");
    }
    both.guard(&[]);
    check(
        &both,
        &[("", "GET /v2/keys/bar", 200), ("", "PUT /v2/keys/bar", 200)],
    );
    reduce_guests(&both, &["/foo*"]);
    check(
        &both,
        &[
            ("", "GET /v2/keys/foo", 200),
            ("", "GET /v2/keys/foo?recursive=true", 200),
            ("", "PUT /v2/keys/foo", 401),
            ("", "GET /v2/keys/bar", 401),
            ("", "GET /v2/auth/users", 401),
        ],
    );
    // Without the guest role, an anonymous caller has no access.
    both.does_as("root:pw", "DELETE /v2/auth/roles/guest", "");
    check(&both, &[("", "GET /v2/keys/foo", 401)]);
}

#[test]
fn one_of_several_roles_is_enough() {
    let both = Both::start();
    both.does("PUT /v2/keys/foo", "value=1");
    both.guard(&[("one", &["/x"], &[]), ("two", &["/foo"], &[])]);
    let user = r#"{"user":"u","password":"pw","roles":["none","one","two"]}"#;
    both.does_as("root:pw", "PUT /v2/auth/users/u", user);
    check(
        &both,
        &[
            ("u:pw", "GET /v2/keys/foo", 200),
            ("u:pw", "GET /v2/keys/bar", 401),
        ],
    );
}

#[test]
fn a_header_that_names_nobody_is_no_guest() {
    let both = Both::start();
    both.does("PUT /v2/keys/foo", "value=1");
    let headers = [
        "Authorization: Bearer abc",
        "Authorization: Basic",
        "Authorization: Basic !!!",
        "Authorization: Basic YWJj",
        "Authorization: 7",
    ];
    // The header is ignored while auth is disabled.
    for header in headers {
        assert_eq!(
            both.answers("GET /v2/keys/foo", &[header], "").0,
            200,
            "{header}"
        );
    }
    both.guard(&[]);
    for header in headers {
        assert_eq!(
            both.answers("GET /v2/keys/foo", &[header], "").0,
            401,
            "{header}"
        );
    }
    assert_eq!(
        both.answers("GET /v2/keys/foo", &["Authorization:"], "").0,
        200
    );
}

#[test]
fn the_right_name_and_password_are_the_only_ones() {
    let both = Both::start();
    both.does("PUT /v2/keys/foo", "value=1");
    both.guard(&[("u", &["/foo"], &[])]);
    reduce_guests(&both, &[]);
    check(
        &both,
        &[
            ("u:pw", "GET /v2/keys/foo", 200),
            ("u:PW", "GET /v2/keys/foo", 401),
            ("u:", "GET /v2/keys/foo", 401),
            ("v:pw", "GET /v2/keys/foo", 401),
            ("", "GET /v2/keys/foo", 401),
        ],
    );
    let spelled = basic("u", "pw").replace("Basic", "bAsIc");
    assert_eq!(both.answers("GET /v2/keys/foo", &[&spelled], "").0, 200);
}

#[test]
fn what_clients_ask_to_find_the_members_is_open() {
    let both = Both::start();
    both.guard(&[]);
    reduce_guests(&both, &[]);
    for what in [
        "GET /v2/members",
        "GET /v2/members/leader",
        "GET /v2/machines",
        "GET /v2/stats/self",
        "GET /v2/stats/leader",
        "GET /v2/stats/store",
        "GET /v2/auth/enable",
    ] {
        let answers = both.answers_apart(what, &[], "");
        for (status, answer) in &answers {
            assert_eq!(*status, 200, "{what}: {answer}");
        }
        let fields = |value: &serde_json::Value| -> Vec<String> {
            let fields = value.as_object().into_iter().flatten();
            fields.map(|(name, _)| name.clone()).collect()
        };
        for (_, answer) in answers.iter().skip(1) {
            for field in fields(&answers[0].1) {
                assert!(answer.get(&field).is_some(), "{what}: etcd has no {field}");
            }
        }
    }
}

/// Only the CN of the client's own certificate identifies a user, not that of an issuer in its chain.
#[test]
fn a_certificate_names_its_user() {
    let certificate = format!("{TLS}/member.crt");
    let mut flags = member_flags(Path::new(&certificate));
    flags.extend(["--enable-v2", "--bcrypt-cost=4"].map(ToOwned::to_owned));
    let cluster = Cluster::start_secured(1, &flags);
    let url = format!("{}/v2", cluster.members[0].client_url());
    let ask = |name: &str, method: &str, path: &str, body: &str| {
        let authority = format!("{TLS}/ca.crt");
        // Root has no certificate with its name, so it logs in with a password.
        let (name, login): (_, &[&str]) = match name {
            "root" => ("nameless", &["-u", "root:pw"]),
            name => (name, &[]),
        };
        let [own, key] = ["crt", "key"].map(|kind| format!("{TLS}/{name}.{kind}"));
        let keys = ["--cacert", &authority, "--cert", &own, "--key", &key];
        let url = format!("{url}/{path}");
        let request = ["-X", method, "-d", body, "-w", "%{http_code}", &url];
        let answer = curl(&[&keys[..], login, &request].concat());
        answer[answer.len() - 3..].to_owned()
    };
    let role = r#"{"role":"alice","permissions":{"kv":{"read":[],"write":["/hers"]}}}"#;
    for (path, body, status) in [
        ("auth/roles/alice", role, "201"),
        (
            "auth/users/alice",
            r#"{"user":"alice","password":"pw","roles":["alice"]}"#,
            "200",
        ),
        (
            "auth/users/root",
            r#"{"user":"root","password":"pw"}"#,
            "201",
        ),
        ("auth/enable", "", "200"),
    ] {
        assert_eq!(ask("nameless", "PUT", path, body), status, "{path}");
    }
    for (name, path, status) in [
        ("alice", "keys/hers", "201"),
        ("alice", "keys/others", "401"),
        // The guest role still allows every key at this point.
        ("nameless", "keys/others", "201"),
        ("alice", "auth/enable", "401"),
        ("nameless", "auth/enable", "401"),
    ] {
        assert_eq!(ask(name, "PUT", path, ""), status, "{name} {path}");
    }
    let guest =
        r#"{"role":"guest","revoke":{"kv":{"write":["/*"]}},"grant":{"kv":{"write":["/foo*"]}}}"#;
    for (name, method, path, body, status) in [
        ("root", "PUT", "auth/roles/guest", guest, "200"),
        ("nameless", "PUT", "keys/foo", "", "201"),
        ("nameless", "PUT", "keys/bar", "", "401"),
        // After this request, alice's certificate names a user that does not exist.
        ("root", "DELETE", "auth/users/alice", "", "200"),
        ("alice", "PUT", "keys/hers", "", "401"),
    ] {
        assert_eq!(ask(name, method, path, body), status, "{name} {path}");
    }
}
