//! Sends each v2 request to Gatehouse and, if it is installed, to Debian's `etcd --enable-v2`, and asserts equal
//! responses.
//!
//! The two stores start at different indexes, so indexes are compared relative to each store's index at the start of
//! the test.

use crate::etcd::{EtcdCluster, EtcdVersion};
use crate::harness::GatehouseCluster;
use crate::transport::http::client::{HttpResponse, http_request};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use std::thread;

/// One server under test (Gatehouse or etcd), with the index that its v2 store had at the start of the test.
struct V2ServerUnderTest {
    name: &'static str,
    address: String,
    base_index: u64,
}

/// A Gatehouse server and an etcd server that receive the same v2 API requests, so that a test can compare their
/// responses. If etcd is not installed, only the Gatehouse server runs.
pub(super) struct V2ServerPair {
    servers: Vec<V2ServerUnderTest>,
    /// Server processes, which are killed on drop.
    _running: (GatehouseCluster, Option<EtcdCluster>),
}

/// Returns the header line for HTTP Basic authentication.
pub(crate) fn basic_auth(user: &str, password: &str) -> String {
    let encoded = BASE64_STANDARD.encode(format!("{user}:{password}"));
    format!("Authorization: Basic {encoded}")
}

pub(crate) const FORM: &str = "Content-Type: application/x-www-form-urlencoded";

impl V2ServerPair {
    pub(super) fn start() -> V2ServerPair {
        let cluster = GatehouseCluster::start(1, &["--enable-v2", "--bcrypt-cost=4"]);
        let etcd = EtcdVersion::installed().map(|_| {
            let flags = ["--enable-v2".to_owned()];
            EtcdCluster::start_in(crate::harness::scratch_dir(), 1, &flags)
        });
        let mut servers = vec![("gatehouse", cluster.members[0].address())];
        servers.extend(etcd.iter().map(|etcd| ("etcd", etcd.address())));
        let server = |(name, address): (&'static str, String)| {
            // etcd's first change to users or roles advances the index by more than one, so make it before reading the
            // base index.
            let role = r#"{"role":"first"}"#;
            http_request(&address, "PUT /v2/auth/roles/first", &[], role);
            http_request(&address, "DELETE /v2/auth/roles/first", &[], "");
            let first = http_request(&address, "PUT /v2/keys/first", &[], "").json();
            let base_index = first["node"]["modifiedIndex"].as_u64().unwrap() + 1;
            http_request(&address, "DELETE /v2/keys/first", &[], "");
            V2ServerUnderTest {
                name,
                address,
                base_index,
            }
        };
        V2ServerPair {
            servers: servers.into_iter().map(server).collect(),
            _running: (cluster, etcd),
        }
    }

    /// Returns the client address of Gatehouse.
    pub(super) fn address(&self) -> &str {
        &self.servers[0].address
    }

    /// Returns the client addresses of both servers, Gatehouse first.
    pub(super) fn addresses(&self) -> impl Iterator<Item = &str> {
        self.servers.iter().map(|server| server.address.as_str())
    }

    /// Sends an HTTP request with the URL-encoded body `form` to both Gatehouse and etcd, and asserts that their
    /// responses are equal. Returns the status and body of the response. A response body that is not JSON is returned
    /// as a JSON string.
    ///
    /// Placeholders in the request are replaced with each server's own v2 store index. For example, `#3` becomes the
    /// index of the third change made in this test.
    pub(super) fn send(&self, request_line: &str, form: &str) -> (u16, Value) {
        self.send_with_headers(request_line, &[FORM], form)
    }

    /// Sends an HTTP request with a URL-encoded body to both Gatehouse and etcd, and asserts that their responses are
    /// equal. `credentials` is `user:password` for HTTP Basic authentication. If it is empty, no credentials are sent.
    pub(super) fn send_as(
        &self,
        credentials: &str,
        request_line: &str,
        body: &str,
    ) -> (u16, Value) {
        let credentials = match credentials.split_once(':') {
            Some((user, password)) => basic_auth(user, password),
            None => "X-Nobody: yes".to_owned(),
        };
        self.send_with_headers(request_line, &[FORM, &credentials], body)
    }

    pub(super) fn send_with_headers(
        &self,
        request_line: &str,
        headers: &[&str],
        body: &str,
    ) -> (u16, Value) {
        let response = |server: &V2ServerUnderTest| {
            let numbered = |text: &str| expand_indexes(text, server.base_index);
            // Index placeholders are expanded in the request line and the body, but not in headers.
            let response = http_request(
                &server.address,
                &numbered(request_line),
                headers,
                &numbered(body),
            );
            server.normalise(&response)
        };
        // Send to both servers concurrently, because a watch blocks until the test makes its next change.
        let responses: Vec<_> = thread::scope(|scope| {
            let threads = self
                .servers
                .iter()
                .map(|server| scope.spawn(|| response(server)));
            let threads: Vec<_> = threads.collect();
            threads
                .into_iter()
                .map(|threads| threads.join().unwrap())
                .collect()
        });
        for (server, other) in self.servers.iter().zip(&responses).skip(1) {
            assert_eq!(
                responses[0], *other,
                "{request_line} {body}: the responses of gatehouse (left) and {} (right) differ",
                server.name
            );
        }
        let (status, _, body) = responses.into_iter().next().unwrap();
        (status, body)
    }

    /// Sends the same request to Gatehouse and to etcd, and returns their responses in that order. Does not assert that
    /// the responses are equal.
    pub(super) fn send_without_comparing(
        &self,
        request_line: &str,
        headers: &[&str],
        body: &str,
    ) -> Vec<(u16, Value)> {
        let response = |server: &V2ServerUnderTest| {
            let response = http_request(&server.address, request_line, headers, body);
            let (status, _, body) = server.normalise(&response);
            (status, body)
        };
        self.servers.iter().map(response).collect()
    }

    /// Sends a request without credentials to both Gatehouse and etcd, and asserts that it succeeds.
    pub(super) fn send_ok(&self, request_line: &str, body: &str) {
        self.send_ok_as("", request_line, body);
    }

    pub(super) fn send_ok_as(&self, credentials: &str, request_line: &str, body: &str) {
        let (status, response) = self.send_as(credentials, request_line, body);
        assert!(status < 300, "{request_line} {body}: {status} {response}");
    }

    /// Creates the v2 user `root` and the users in `users`, and then enables v2 auth. Every user has the password `pw`.
    ///
    /// Each element of `users` holds a name, the key patterns that the user may read, and the key patterns that the
    /// user may write. These permissions are granted through a role with the same name as the user.
    pub(super) fn set_up_auth(&self, users: &[(&str, &[&str], &[&str])]) {
        for (name, read, write) in users {
            let kv = json!({ "read": read, "write": write });
            let role = json!({ "role": name, "permissions": { "kv": kv } });
            self.send_ok(&format!("PUT /v2/auth/roles/{name}"), &role.to_string());
            let user = json!({ "user": name, "password": "pw", "roles": [name] });
            self.send_ok(&format!("PUT /v2/auth/users/{name}"), &user.to_string());
        }
        let root = r#"{"user":"root","password":"pw"}"#;
        self.send_ok("PUT /v2/auth/users/root", root);
        self.send_ok("PUT /v2/auth/enable", "");
    }
}

/// Replaces each placeholder `#N` in `text` with the v2 store index of the Nth change made in this test. `base` is the
/// index at the start of the test.
fn expand_indexes(text: &str, base: u64) -> String {
    let mut parts = text.split('#');
    let mut expanded = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let digits = part.bytes().take_while(u8::is_ascii_digit).count();
        let (number, rest) = part.split_at(digits);
        expanded += &format!("{}{rest}", number.parse::<u64>().unwrap() + base);
    }
    expanded
}

impl V2ServerUnderTest {
    /// Returns the parts of a response that must be equal on Gatehouse and etcd: the status, the names of the relevant
    /// headers, and the body.
    ///
    /// The two servers start a test at different v2 store indexes. Each index in the body is therefore rewritten
    /// relative to the index that this server had at the start of the test.
    fn normalise(&self, response: &HttpResponse) -> (u16, Vec<String>, Value) {
        let known = ["x-etcd-", "x-raft-", "content-type", "allow", "location"];
        let names = response.headers.iter().map(|line| line.to_lowercase());
        let names = names.filter(|line| known.iter().any(|known| line.starts_with(known)));
        let mut names: Vec<String> = names
            .map(|line| line.split(':').next().unwrap_or_default().to_owned())
            .collect();
        names.sort();
        let mut body =
            serde_json::from_str(&response.body).unwrap_or_else(|_| json!(response.body));
        self.rebase_indexes(&mut body, "");
        (response.status, names, body)
    }

    fn rebase_indexes(&self, value: &mut Value, field: &str) {
        match value {
            Value::Object(fields) => {
                // The expiration time has nanosecond precision, so it always differs between the servers.
                fields.remove("expiration");
                for (name, value) in fields {
                    self.rebase_indexes(value, name);
                }
            }
            Value::Array(values) => {
                values
                    .iter_mut()
                    .for_each(|value| self.rebase_indexes(value, field));
            }
            Value::Number(number) if field.to_lowercase().ends_with("index") => {
                let number = number.as_u64().unwrap();
                *value = json!(number.saturating_sub(self.base_index));
            }
            Value::String(text) if ["key", "cause"].contains(&field) => {
                *text = self.rebase_text(text)
            }
            _ => {}
        }
    }

    /// Replaces each v2 store index in `text` with a placeholder `#N`, where N is the distance from the store's index
    /// at the start of the test. Store indexes occur in the key names that the server generates, and in the error text
    /// of a failed compare-and-swap.
    fn rebase_text(&self, text: &str) -> String {
        let mut parts = Vec::new();
        for part in text.split_inclusive(['/', ' ', ']', '[']) {
            let digits = part.trim_end_matches(['/', ' ', ']', '[']);
            let number = digits
                .parse::<u64>()
                .ok()
                .filter(|number| *number >= self.base_index);
            parts.push(match number {
                Some(number) => part.replace(digits, &format!("#{}", number - self.base_index)),
                None => part.to_owned(),
            });
        }
        parts.concat()
    }
}
