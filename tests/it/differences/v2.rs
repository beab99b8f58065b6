//! Checks for the rows of `docs/differences.md` about etcd's v2 API. Each check starts with auth enabled, and chooses
//! the permissions of the user `u` and of the role `guest`.

use super::Row;
use crate::http::ask::{Answer, ask};
use crate::v2::both::{FORM, basic};
use serde_json::{Value, json};

/// Flag that both servers are started with.
pub(super) const FLAG: &str = "--enable-v2";

/// Builds a `Row` from a function that takes the server's address and uses only HTTP.
macro_rules! row {
    ($id:literal, $shows:expr) => {
        Row {
            id: $id,
            shows: |guarded| {
                let shows: fn(&str) -> String = $shows;
                Box::pin(async move { shows(&guarded.address) })
            },
            explains: None,
        }
    };
}

pub(super) static ROWS: &[Row] = &[
    row!("v2-directory", |at| {
        let at = V2::begin(at, (&["/v2-directory", "/v2-directory/a"], &[]), &[]);
        at.root("PUT /v2/keys/v2-directory/a", "value=1");
        at.root("PUT /v2/keys/v2-directory/b", "value=1");
        let shown = at.user("GET /v2/keys/v2-directory", "").json();
        let nodes = shown["node"]["nodes"].as_array().unwrap().len();
        format!("{nodes} of 2 keys")
    }),
    row!("v2-previous", |at| {
        let at = V2::begin(at, (&[], &["/v2-previous"]), &[]);
        at.root("PUT /v2/keys/v2-previous", "value=secret");
        let shown = at.user("PUT /v2/keys/v2-previous", "value=new").json();
        match &shown["prevNode"]["value"] {
            Value::Null => "no value",
            _ => "the value",
        }
        .to_owned()
    }),
    row!("v2-compare", |at| {
        let at = V2::begin(at, (&[], &["/v2-compare"]), &[]);
        at.root("PUT /v2/keys/v2-compare", "value=secret");
        let refused = at.user("PUT /v2/keys/v2-compare", "value=x&prevValue=guess");
        refused.json()["cause"].as_str().unwrap().to_owned()
    }),
    row!("v2-slash", |at| {
        let at = V2::begin(at, (&["/v2-slash/*"], &["/v2-slash/*"]), &[]);
        at.root("PUT /v2/keys/v2-slash", "value=1");
        let asked = ["GET", "PUT", "DELETE"].map(|method| {
            let what = format!("{method} /v2/keys/v2-slash/");
            at.user(&what, "value=2").status.to_string()
        });
        asked.join(", ")
    }),
    row!("v2-slash-behind", |at| {
        let at = V2::begin(at, (&["/v2-slash-behind"], &[]), &[]);
        at.root("PUT /v2/keys/v2-slash-behind", "value=1");
        status(&at.user("GET /v2/keys/v2-slash-behind/", ""))
    }),
    row!("v2-guest", |at| {
        let at = V2::begin(at, (&[], &[]), &["/v2-guest"]);
        at.root("PUT /v2/keys/v2-guest/a", "value=1");
        let what = "GET /v2/keys/v2-guest?recursive=true";
        status(&ask(&at.address, what, &[], ""))
    }),
    row!("v2-root-key", |at| {
        let at = V2::begin(at, (&["/*"], &[]), &[]);
        status(&at.user("GET /v2/keys", ""))
    }),
    row!("v2-empty-pattern", |at| {
        let at = V2::begin(at, (&[], &[]), &[]);
        let role = json!({ "role": "e", "permissions": { "kv": { "read": [""] } } });
        at.root("DELETE /v2/auth/roles/e", "");
        status(&at.root("PUT /v2/auth/roles/e", &role.to_string()))
    }),
    row!("v2-empty-grant", |at| {
        let at = V2::begin(at, (&[], &[]), &[]);
        at.root("DELETE /v2/auth/roles/g", "");
        let role = r#"{"role":"g","grant":{"kv":{"read":[],"write":[]}}}"#;
        let made = at.root("PUT /v2/auth/roles/g", role).json();
        match &made["grant"] {
            Value::Null => "no grant",
            _ => "a grant of nothing",
        }
        .to_owned()
    }),
    row!("v2-hidden-user", |at| {
        let at = V2::begin(at, (&[], &[]), &[]);
        at.root("PUT /v2/auth/users/_h", r#"{"user":"_h","password":"pw"}"#);
        let users = at.root("GET /v2/auth/users", "").body;
        let listed = if users.contains("_h") {
            "listed"
        } else {
            "not listed"
        };
        listed.to_owned()
    }),
    row!("v2-members", |at| {
        let at = V2::begin(at, (&[], &[]), &[]);
        status(&at.root("POST /v2/members", "{}"))
    }),
    row!("v2-long-password", |at| {
        let at = V2::begin(at, (&[], &[]), &[]);
        let user = json!({ "user": "long", "password": "x".repeat(73) });
        at.root("DELETE /v2/auth/users/long", "");
        status(&at.root("PUT /v2/auth/users/long", &user.to_string()))
    }),
];

fn status(answer: &Answer) -> String {
    answer.status.to_string()
}

struct V2 {
    address: String,
}

impl V2 {
    /// Enables v2 auth with a user `u` that has the given read and write patterns, and a guest role with the read
    /// patterns `guests`.
    fn begin(address: &str, (read, write): (&[&str], &[&str]), guests: &[&str]) -> V2 {
        let v2 = V2 {
            address: address.to_owned(),
        };
        v2.root("DELETE /v2/auth/enable", "");
        v2.root(
            "PUT /v2/auth/users/root",
            r#"{"user":"root","password":"pw"}"#,
        );
        for (name, read, write) in [("r", read, write), ("guest", guests, &[][..])] {
            v2.root(&format!("DELETE /v2/auth/roles/{name}"), "");
            let kv = json!({ "read": read, "write": write });
            let role = json!({ "role": name, "permissions": { "kv": kv } });
            let made = v2.root(&format!("PUT /v2/auth/roles/{name}"), &role.to_string());
            assert_eq!(made.status, 201, "{made:?}");
        }
        v2.root(
            "PUT /v2/auth/users/u",
            r#"{"user":"u","password":"pw","roles":["r"]}"#,
        );
        assert_eq!(v2.root("PUT /v2/auth/enable", "").status, 200);
        v2
    }

    fn root(&self, what: &str, body: &str) -> Answer {
        ask(&self.address, what, &[FORM, &basic("root", "pw")], body)
    }

    fn user(&self, what: &str, body: &str) -> Answer {
        ask(&self.address, what, &[FORM, &basic("u", "pw")], body)
    }
}
