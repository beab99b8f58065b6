//! Checks for the rows of `docs/differences.md` about etcd's v2 API. Each check starts with auth enabled, and chooses
//! the permissions of the user `u` and of the role `guest`.

use super::EtcdDifferenceTest;
use crate::transport::http::client::{HttpResponse, http_request};
use crate::v2::server_pair::{FORM, basic_auth};
use serde_json::{Value, json};

/// Command-line flag with which the v2 checks start both Gatehouse and etcd.
pub(super) const FLAG: &str = "--enable-v2";

/// Builds the `EtcdDifferenceTest` for one row of `docs/differences.md`. The arguments are the row's name and a function
/// that performs the check. That function receives the server's address, and sends only HTTP requests.
macro_rules! row {
    ($id:literal, $run:expr) => {
        EtcdDifferenceTest {
            id: $id,
            run: |fixture| {
                let run: fn(&str) -> String = $run;
                Box::pin(async move { run(&fixture.address) })
            },
            explains: None,
        }
    };
}

pub(super) static ROWS: &[EtcdDifferenceTest] = &[
    row!("v2-directory", |at| {
        let at = V2AuthFixture::reset(at, (&["/v2-directory", "/v2-directory/a"], &[]), &[]);
        at.send_as_root("PUT /v2/keys/v2-directory/a", "value=1");
        at.send_as_root("PUT /v2/keys/v2-directory/b", "value=1");
        let shown = at.send_as_user("GET /v2/keys/v2-directory", "").json();
        let nodes = shown["node"]["nodes"].as_array().unwrap().len();
        format!("{nodes} of 2 keys")
    }),
    row!("v2-previous", |at| {
        let at = V2AuthFixture::reset(at, (&[], &["/v2-previous"]), &[]);
        at.send_as_root("PUT /v2/keys/v2-previous", "value=secret");
        let shown = at
            .send_as_user("PUT /v2/keys/v2-previous", "value=new")
            .json();
        match &shown["prevNode"]["value"] {
            Value::Null => "no value",
            _ => "the value",
        }
        .to_owned()
    }),
    row!("v2-compare", |at| {
        let at = V2AuthFixture::reset(at, (&[], &["/v2-compare"]), &[]);
        at.send_as_root("PUT /v2/keys/v2-compare", "value=secret");
        let refused = at.send_as_user("PUT /v2/keys/v2-compare", "value=x&prevValue=guess");
        refused.json()["cause"].as_str().unwrap().to_owned()
    }),
    row!("v2-slash", |at| {
        let at = V2AuthFixture::reset(at, (&["/v2-slash/*"], &["/v2-slash/*"]), &[]);
        at.send_as_root("PUT /v2/keys/v2-slash", "value=1");
        let asked = ["GET", "PUT", "DELETE"].map(|method| {
            let what = format!("{method} /v2/keys/v2-slash/");
            at.send_as_user(&what, "value=2").status.to_string()
        });
        asked.join(", ")
    }),
    row!("v2-slash-behind", |at| {
        let at = V2AuthFixture::reset(at, (&["/v2-slash-behind"], &[]), &[]);
        at.send_as_root("PUT /v2/keys/v2-slash-behind", "value=1");
        status(&at.send_as_user("GET /v2/keys/v2-slash-behind/", ""))
    }),
    row!("v2-guest", |at| {
        let at = V2AuthFixture::reset(at, (&[], &[]), &["/v2-guest"]);
        at.send_as_root("PUT /v2/keys/v2-guest/a", "value=1");
        let what = "GET /v2/keys/v2-guest?recursive=true";
        status(&http_request(&at.address, what, &[], ""))
    }),
    row!("v2-root-key", |at| {
        let at = V2AuthFixture::reset(at, (&["/*"], &[]), &[]);
        status(&at.send_as_user("GET /v2/keys", ""))
    }),
    row!("v2-empty-pattern", |at| {
        let at = V2AuthFixture::reset(at, (&[], &[]), &[]);
        let role = json!({ "role": "e", "permissions": { "kv": { "read": [""] } } });
        at.send_as_root("DELETE /v2/auth/roles/e", "");
        status(&at.send_as_root("PUT /v2/auth/roles/e", &role.to_string()))
    }),
    row!("v2-empty-grant", |at| {
        let at = V2AuthFixture::reset(at, (&[], &[]), &[]);
        at.send_as_root("DELETE /v2/auth/roles/g", "");
        let role = r#"{"role":"g","grant":{"kv":{"read":[],"write":[]}}}"#;
        let made = at.send_as_root("PUT /v2/auth/roles/g", role).json();
        match &made["grant"] {
            Value::Null => "no grant",
            _ => "an empty grant",
        }
        .to_owned()
    }),
    row!("v2-hidden-user", |at| {
        let at = V2AuthFixture::reset(at, (&[], &[]), &[]);
        at.send_as_root("PUT /v2/auth/users/_h", r#"{"user":"_h","password":"pw"}"#);
        let users = at.send_as_root("GET /v2/auth/users", "").body;
        let listed = if users.contains("_h") {
            "listed"
        } else {
            "not listed"
        };
        listed.to_owned()
    }),
    row!("v2-members", |at| {
        let at = V2AuthFixture::reset(at, (&[], &[]), &[]);
        status(&at.send_as_root("POST /v2/members", "{}"))
    }),
    row!("v2-long-password", |at| {
        let at = V2AuthFixture::reset(at, (&[], &[]), &[]);
        let user = json!({ "user": "long", "password": "x".repeat(73) });
        at.send_as_root("DELETE /v2/auth/users/long", "");
        status(&at.send_as_root("PUT /v2/auth/users/long", &user.to_string()))
    }),
];

fn status(response: &HttpResponse) -> String {
    response.status.to_string()
}

struct V2AuthFixture {
    address: String,
}

impl V2AuthFixture {
    /// Enables v2 auth and creates a user named `u`. That user may read the keys that match the patterns in `read`, and
    /// may write the keys that match the patterns in `write`. The `guest` role may read the keys that match the
    /// patterns in `guests`.
    fn reset(address: &str, (read, write): (&[&str], &[&str]), guests: &[&str]) -> V2AuthFixture {
        let v2 = V2AuthFixture {
            address: address.to_owned(),
        };
        v2.send_as_root("DELETE /v2/auth/enable", "");
        v2.send_as_root(
            "PUT /v2/auth/users/root",
            r#"{"user":"root","password":"pw"}"#,
        );
        for (name, read, write) in [("r", read, write), ("guest", guests, &[][..])] {
            v2.send_as_root(&format!("DELETE /v2/auth/roles/{name}"), "");
            let kv = json!({ "read": read, "write": write });
            let role = json!({ "role": name, "permissions": { "kv": kv } });
            let created = v2.send_as_root(&format!("PUT /v2/auth/roles/{name}"), &role.to_string());
            assert_eq!(created.status, 201, "{created:?}");
        }
        v2.send_as_root("DELETE /v2/auth/users/u", "");
        v2.send_as_root(
            "PUT /v2/auth/users/u",
            r#"{"user":"u","password":"pw","roles":["r"]}"#,
        );
        assert_eq!(v2.send_as_root("PUT /v2/auth/enable", "").status, 200);
        v2
    }

    fn send_as_root(&self, request_line: &str, body: &str) -> HttpResponse {
        http_request(
            &self.address,
            request_line,
            &[FORM, &basic_auth("root", "pw")],
            body,
        )
    }

    fn send_as_user(&self, request_line: &str, body: &str) -> HttpResponse {
        http_request(
            &self.address,
            request_line,
            &[FORM, &basic_auth("u", "pw")],
            body,
        )
    }
}
