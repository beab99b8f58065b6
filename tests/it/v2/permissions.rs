//! Tests of v2 authentication and key permissions, for users, guests and client certificates.

use super::server_pair::{V2ServerPair, basic_auth};
use crate::harness::GatehouseCluster;
use crate::tls::certificates::{TLS_DIR, tls_flags};
use crate::transport::http::client::{curl, http_request};
use std::path::Path;

/// Sends each request in `rows` to both Gatehouse and etcd, and asserts the HTTP status of the response. Each element
/// of `rows` holds the credentials, the request line and the expected status.
fn assert_statuses(servers: &V2ServerPair, rows: &[(&str, &str, u16)]) {
    for (credentials, request_line, expected) in rows {
        let (status, response) = servers.send_as(credentials, request_line, "");
        assert_eq!(
            status, *expected,
            "{credentials:?} {request_line}: {response}"
        );
    }
}

/// Restricts the v2 `guest` role, which by default allows everything. Afterwards the role allows only reading the keys
/// that match the patterns in `read`.
fn restrict_guests(servers: &V2ServerPair, read: &[&str]) {
    servers.send_ok_as("root:pw", "DELETE /v2/auth/roles/guest", "");
    let role = serde_json::json!({
        "role": "guest",
        "permissions": { "kv": { "read": read, "write": [] } },
    });
    servers.send_ok_as("root:pw", "PUT /v2/auth/roles/guest", &role.to_string());
}

#[test]
fn v2_read_and_write_permissions_are_independent() {
    let servers = V2ServerPair::start();
    servers.send_ok("PUT /v2/keys/dir/x", "value=1");
    servers.send_ok("PUT /v2/keys/exact", "value=1");
    servers.set_up_auth(&[
        ("r", &["/dir/*", "/exact"], &[]),
        ("w", &[], &["/dir/*", "/exact"]),
    ]);
    assert_statuses(
        &servers,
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
fn v2_recursive_request_requires_permission_with_wildcard_pattern() {
    let servers = V2ServerPair::start();
    servers.send_ok("PUT /v2/keys/dir/sub/x", "value=1");
    servers.set_up_auth(&[
        ("star", &["/dir*"], &["/dir*"]),
        ("exact", &["/dir"], &["/dir/sub"]),
    ]);
    assert_statuses(
        &servers,
        &[
            ("star:pw", "GET /v2/keys/dir/sub?recursive=true", 200),
            ("exact:pw", "GET /v2/keys/dir?recursive=true", 401),
            ("exact:pw", "GET /v2/keys/dir?recursive=true&wait=true", 401),
            ("exact:pw", "DELETE /v2/keys/dir/sub?recursive=true", 401),
            ("star:pw", "DELETE /v2/keys/dir?recursive=true", 200),
        ],
    );
}

/// Permission for the pattern `/app/*` allows requests for the directory `/app/`, such as the one that `etcdctl ls
/// /app/` sends. It does not allow requests for `/app` without the trailing slash.
#[test]
fn v2_wildcard_permission_covers_a_directory_path_with_a_trailing_slash() {
    let servers = V2ServerPair::start();
    for key in ["app/x", "app/sub/y", "other"] {
        servers.send_ok(&format!("PUT /v2/keys/{key}"), "value=1");
    }
    servers.set_up_auth(&[
        ("u", &["/app/*"], &["/app/*"]),
        ("r", &["/app/*"], &[]),
        ("exact", &["/app/"], &[]),
    ]);
    assert_statuses(
        &servers,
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
    let (_, response) = std::thread::scope(|scope| {
        let watch = "GET /v2/keys/app/?wait=true&recursive=true";
        let waiting = scope.spawn(|| servers.send_as("u:pw", watch, ""));
        std::thread::sleep(std::time::Duration::from_millis(500));
        servers.send_ok_as("u:pw", "PUT /v2/keys/app/new", "value=1");
        waiting.join().unwrap()
    });
    assert_eq!(response["node"]["key"], "/app/new");
}

#[test]
fn v2_root_user_has_all_permissions() {
    let servers = V2ServerPair::start();
    servers.set_up_auth(&[]);
    restrict_guests(&servers, &[]);
    assert_statuses(
        &servers,
        &[
            ("root:pw", "PUT /v2/keys/foo", 201),
            ("root:pw", "GET /v2/keys?recursive=true", 200),
            ("root:pw", "GET /v2/auth/users", 200),
            ("root:pw", "DELETE /v2/keys/foo", 200),
        ],
    );
}

#[test]
fn v2_permission_matches_one_key_unless_its_pattern_has_a_wildcard() {
    let servers = V2ServerPair::start();
    for key in ["foo", "foobar", "dir/x"] {
        servers.send_ok(&format!("PUT /v2/keys/{key}"), "value=1");
    }
    servers.set_up_auth(&[("exact", &["/foo"], &[]), ("star", &["/foo*"], &[])]);
    assert_statuses(
        &servers,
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
fn v2_caller_with_wrong_credentials_is_denied_all_access() {
    let servers = V2ServerPair::start();
    servers.send_ok("PUT /v2/keys/foo", "value=1");
    servers.set_up_auth(&[("u", &["*"], &["*"])]);
    // Guests may access every key, but a caller with wrong credentials is not treated as a guest.
    for credentials in ["u:wrong", "u:", "nobody:pw"] {
        assert_statuses(
            &servers,
            &[
                (credentials, "GET /v2/keys/foo", 401),
                (credentials, "GET /v2/keys/foo?recursive=true", 401),
                (credentials, "PUT /v2/keys/foo", 401),
                (credentials, "GET /v2/auth/users", 401),
            ],
        );
    }
}

#[test]
fn v2_credentials_with_empty_user_name_are_rejected() {
    let servers = V2ServerPair::start();
    servers.set_up_auth(&[]);
    for header in [basic_auth("", "pw"), basic_auth("", "")] {
        let response = http_request(servers.address(), "GET /v2/keys", &[&header], "");
        assert_eq!(response.status, 401, "{response:?}");
    }
}

#[test]
fn v2_anonymous_caller_has_permissions_of_guest_role() {
    let servers = V2ServerPair::start();
    for key in ["foo", "bar"] {
        servers.send_ok(&format!("PUT /v2/keys/{key}"), "value=1");
    }
    servers.set_up_auth(&[]);
    assert_statuses(
        &servers,
        &[("", "GET /v2/keys/bar", 200), ("", "PUT /v2/keys/bar", 200)],
    );
    restrict_guests(&servers, &["/foo*"]);
    assert_statuses(
        &servers,
        &[
            ("", "GET /v2/keys/foo", 200),
            ("", "GET /v2/keys/foo?recursive=true", 200),
            ("", "PUT /v2/keys/foo", 401),
            ("", "GET /v2/keys/bar", 401),
            ("", "GET /v2/auth/users", 401),
        ],
    );
    // Without the guest role, an anonymous caller has no access.
    servers.send_ok_as("root:pw", "DELETE /v2/auth/roles/guest", "");
    assert_statuses(&servers, &[("", "GET /v2/keys/foo", 401)]);
}

#[test]
fn v2_request_is_allowed_if_any_role_of_the_user_permits_it() {
    let servers = V2ServerPair::start();
    servers.send_ok("PUT /v2/keys/foo", "value=1");
    servers.set_up_auth(&[("one", &["/x"], &[]), ("two", &["/foo"], &[])]);
    let user = r#"{"user":"u","password":"pw","roles":["none","one","two"]}"#;
    servers.send_ok_as("root:pw", "PUT /v2/auth/users/u", user);
    assert_statuses(
        &servers,
        &[
            ("u:pw", "GET /v2/keys/foo", 200),
            ("u:pw", "GET /v2/keys/bar", 401),
        ],
    );
}

#[test]
fn v2_request_with_malformed_authorization_header_gets_no_guest_access() {
    let servers = V2ServerPair::start();
    servers.send_ok("PUT /v2/keys/foo", "value=1");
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
            servers
                .send_with_headers("GET /v2/keys/foo", &[header], "")
                .0,
            200,
            "{header}"
        );
    }
    servers.set_up_auth(&[]);
    for header in headers {
        assert_eq!(
            servers
                .send_with_headers("GET /v2/keys/foo", &[header], "")
                .0,
            401,
            "{header}"
        );
    }
    assert_eq!(
        servers
            .send_with_headers("GET /v2/keys/foo", &["Authorization:"], "")
            .0,
        200
    );
}

#[test]
fn v2_basic_auth_requires_exact_user_name_and_password() {
    let servers = V2ServerPair::start();
    servers.send_ok("PUT /v2/keys/foo", "value=1");
    servers.set_up_auth(&[("u", &["/foo"], &[])]);
    restrict_guests(&servers, &[]);
    assert_statuses(
        &servers,
        &[
            ("u:pw", "GET /v2/keys/foo", 200),
            ("u:PW", "GET /v2/keys/foo", 401),
            ("u:", "GET /v2/keys/foo", 401),
            ("v:pw", "GET /v2/keys/foo", 401),
            ("", "GET /v2/keys/foo", 401),
        ],
    );
    let spelled = basic_auth("u", "pw").replace("Basic", "bAsIc");
    assert_eq!(
        servers
            .send_with_headers("GET /v2/keys/foo", &[&spelled], "")
            .0,
        200
    );
}

#[test]
fn v2_member_discovery_and_stats_endpoints_need_no_credentials() {
    let servers = V2ServerPair::start();
    servers.set_up_auth(&[]);
    restrict_guests(&servers, &[]);
    for request_line in [
        "GET /v2/members",
        "GET /v2/members/leader",
        "GET /v2/machines",
        "GET /v2/stats/self",
        "GET /v2/stats/leader",
        "GET /v2/stats/store",
        "GET /v2/auth/enable",
    ] {
        let responses = servers.send_without_comparing(request_line, &[], "");
        for (status, response) in &responses {
            assert_eq!(*status, 200, "{request_line}: {response}");
        }
        let fields = |value: &serde_json::Value| -> Vec<String> {
            let fields = value.as_object().into_iter().flatten();
            fields.map(|(name, _)| name.clone()).collect()
        };
        for (_, response) in responses.iter().skip(1) {
            for field in fields(&responses[0].1) {
                assert!(
                    response.get(&field).is_some(),
                    "{request_line}: etcd has no {field}"
                );
            }
        }
    }
}

/// A v2 user is identified by the common name (CN) of the client's own certificate. The CN of an issuer in the
/// certificate chain does not identify a user.
#[test]
fn v2_user_is_identified_by_common_name_of_client_certificate() {
    let certificate = format!("{TLS_DIR}/member.crt");
    let mut flags = tls_flags(Path::new(&certificate));
    flags.extend(["--enable-v2", "--bcrypt-cost=4"].map(ToOwned::to_owned));
    let cluster = GatehouseCluster::start_tls(1, &flags);
    let url = format!("{}/v2", cluster.members[0].client_url());
    let status_of = |name: &str, method: &str, path: &str, body: &str| {
        let authority = format!("{TLS_DIR}/ca.crt");
        // Root has no certificate with its name, so it logs in with a password.
        let (name, login): (_, &[&str]) = match name {
            "root" => ("nameless", &["-u", "root:pw"]),
            name => (name, &[]),
        };
        let [own, key] = ["crt", "key"].map(|kind| format!("{TLS_DIR}/{name}.{kind}"));
        let keys = ["--cacert", &authority, "--cert", &own, "--key", &key];
        let url = format!("{url}/{path}");
        let request = ["-X", method, "-d", body, "-w", "%{http_code}", &url];
        let response = curl(&[&keys[..], login, &request].concat());
        response[response.len() - 3..].to_owned()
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
        assert_eq!(status_of("nameless", "PUT", path, body), status, "{path}");
    }
    for (name, path, status) in [
        ("alice", "keys/hers", "201"),
        ("alice", "keys/others", "401"),
        // The guest role still allows every key at this point.
        ("nameless", "keys/others", "201"),
        ("alice", "auth/enable", "401"),
        ("nameless", "auth/enable", "401"),
    ] {
        assert_eq!(status_of(name, "PUT", path, ""), status, "{name} {path}");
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
        assert_eq!(status_of(name, method, path, body), status, "{name} {path}");
    }
}
