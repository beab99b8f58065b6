//! Sends each v2 request to Gatehouse and, if it is installed, to Debian's `etcd --enable-v2`, and asserts equal
//! responses.
//!
//! The two stores start at different indexes, so indexes are compared relative to each store's index at the start of
//! the test.

use crate::etcd::{Etcd, Version};
use crate::harness::Cluster;
use crate::http::ask::{Answer, ask};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use std::thread;

/// Server under test, with its store index at the start of the test.
struct Server {
    name: &'static str,
    address: String,
    base: u64,
}

/// Gatehouse member and, if etcd is installed, an etcd member, whose v2 responses are compared.
pub(super) struct Both {
    servers: Vec<Server>,
    /// Server processes, which are killed on drop.
    _running: (Cluster, Option<Etcd>),
}

/// Returns the header line for HTTP Basic authentication.
pub(crate) fn basic(user: &str, password: &str) -> String {
    let encoded = BASE64_STANDARD.encode(format!("{user}:{password}"));
    format!("Authorization: Basic {encoded}")
}

pub(crate) const FORM: &str = "Content-Type: application/x-www-form-urlencoded";

impl Both {
    pub(super) fn start() -> Both {
        let cluster = Cluster::start(1, &["--enable-v2", "--bcrypt-cost=4"]);
        let etcd = Version::installed().map(|_| {
            let flags = ["--enable-v2".to_owned()];
            Etcd::start_in(crate::harness::scratch(), 1, &flags)
        });
        let mut servers = vec![("gatehouse", cluster.members[0].address())];
        servers.extend(etcd.iter().map(|etcd| ("etcd", etcd.address())));
        let server = |(name, address): (&'static str, String)| {
            // etcd's first change to users or roles advances the index by more than one, so make it before reading the
            // base index.
            let role = r#"{"role":"first"}"#;
            ask(&address, "PUT /v2/auth/roles/first", &[], role);
            ask(&address, "DELETE /v2/auth/roles/first", &[], "");
            let first = ask(&address, "PUT /v2/keys/first", &[], "").json();
            let base = first["node"]["modifiedIndex"].as_u64().unwrap() + 1;
            ask(&address, "DELETE /v2/keys/first", &[], "");
            Server {
                name,
                address,
                base,
            }
        };
        Both {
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

    /// Sends a form request to both servers, asserts equal responses, and returns the status and body. A body that is
    /// not JSON is returned as a JSON string.
    ///
    /// In the request, `#3` stands for the index of the test's third change.
    pub(super) fn says(&self, what: &str, form: &str) -> (u16, Value) {
        self.answers(what, &[FORM], form)
    }

    /// Sends a form request to both servers and asserts equal responses, with Basic credentials given as
    /// `user:password`. An empty string sends no credentials.
    pub(super) fn says_to(&self, who: &str, what: &str, body: &str) -> (u16, Value) {
        let who = match who.split_once(':') {
            Some((user, password)) => basic(user, password),
            None => "X-Nobody: yes".to_owned(),
        };
        self.answers(what, &[FORM, &who], body)
    }

    pub(super) fn answers(&self, what: &str, headers: &[&str], body: &str) -> (u16, Value) {
        let answer = |server: &Server| {
            let numbered = |text: &str| numbered(text, server.base);
            // Index placeholders are expanded in the request line and the body, but not in headers.
            let answer = ask(&server.address, &numbered(what), headers, &numbered(body));
            server.compared(&answer)
        };
        // Send to both servers concurrently, because a watch blocks until the test makes its next change.
        let answers: Vec<_> = thread::scope(|scope| {
            let asked = self
                .servers
                .iter()
                .map(|server| scope.spawn(|| answer(server)));
            let asked: Vec<_> = asked.collect();
            asked
                .into_iter()
                .map(|asked| asked.join().unwrap())
                .collect()
        });
        for (server, other) in self.servers.iter().zip(&answers).skip(1) {
            assert_eq!(
                answers[0], *other,
                "{what} {body}: gatehouse, then {}",
                server.name
            );
        }
        let (status, _, body) = answers.into_iter().next().unwrap();
        (status, body)
    }

    /// Sends a request to each server and returns the responses, Gatehouse first, without asserting that they are
    /// equal.
    pub(super) fn answers_apart(
        &self,
        what: &str,
        headers: &[&str],
        body: &str,
    ) -> Vec<(u16, Value)> {
        let answer = |server: &Server| {
            let answer = ask(&server.address, what, headers, body);
            let (status, _, body) = server.compared(&answer);
            (status, body)
        };
        self.servers.iter().map(answer).collect()
    }

    /// Sends a request without credentials to both servers, and asserts that it succeeds.
    pub(super) fn does(&self, what: &str, body: &str) {
        self.does_as("", what, body);
    }

    pub(super) fn does_as(&self, who: &str, what: &str, body: &str) {
        let (status, answer) = self.says_to(who, what, body);
        assert!(status < 300, "{what} {body}: {status} {answer}");
    }

    /// Creates the given users and `root`, all with the password `pw`, and enables auth. Each user is given as (name,
    /// read patterns, write patterns) and gets a role of the same name.
    pub(super) fn guard(&self, users: &[(&str, &[&str], &[&str])]) {
        for (name, read, write) in users {
            let kv = json!({ "read": read, "write": write });
            let role = json!({ "role": name, "permissions": { "kv": kv } });
            self.does(&format!("PUT /v2/auth/roles/{name}"), &role.to_string());
            let user = json!({ "user": name, "password": "pw", "roles": [name] });
            self.does(&format!("PUT /v2/auth/users/{name}"), &user.to_string());
        }
        let root = r#"{"user":"root","password":"pw"}"#;
        self.does("PUT /v2/auth/users/root", root);
        self.does("PUT /v2/auth/enable", "");
    }
}

/// Replaces each placeholder such as `#3` with the absolute index of the test's third change.
fn numbered(text: &str, base: u64) -> String {
    let mut parts = text.split('#');
    let mut whole = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let digits = part.bytes().take_while(u8::is_ascii_digit).count();
        let (number, rest) = part.split_at(digits);
        whole += &format!("{}{rest}", number.parse::<u64>().unwrap() + base);
    }
    whole
}

impl Server {
    /// Returns the parts of a response that must match between servers: the status, the names of the relevant headers,
    /// and the body with relative indexes.
    fn compared(&self, answer: &Answer) -> (u16, Vec<String>, Value) {
        let known = ["x-etcd-", "x-raft-", "content-type", "allow", "location"];
        let names = answer.headers.iter().map(|line| line.to_lowercase());
        let names = names.filter(|line| known.iter().any(|known| line.starts_with(known)));
        let mut names: Vec<String> = names
            .map(|line| line.split(':').next().unwrap_or_default().to_owned())
            .collect();
        names.sort();
        let mut body = serde_json::from_str(&answer.body).unwrap_or_else(|_| json!(answer.body));
        self.count_from_base(&mut body, "");
        (answer.status, names, body)
    }

    fn count_from_base(&self, value: &mut Value, field: &str) {
        match value {
            Value::Object(fields) => {
                // The expiration time has nanosecond precision, so it always differs between the servers.
                fields.remove("expiration");
                for (name, value) in fields {
                    self.count_from_base(value, name);
                }
            }
            Value::Array(values) => {
                values
                    .iter_mut()
                    .for_each(|value| self.count_from_base(value, field));
            }
            Value::Number(number) if field.to_lowercase().ends_with("index") => {
                let number = number.as_u64().unwrap();
                *value = json!(number.saturating_sub(self.base));
            }
            Value::String(text) if ["key", "cause"].contains(&field) => *text = self.relative(text),
            _ => {}
        }
    }

    /// Replaces absolute indexes in key names and in the causes of failed comparisons with `#N` placeholders.
    fn relative(&self, text: &str) -> String {
        let mut parts = Vec::new();
        for part in text.split_inclusive(['/', ' ', ']', '[']) {
            let digits = part.trim_end_matches(['/', ' ', ']', '[']);
            let number = digits
                .parse::<u64>()
                .ok()
                .filter(|number| *number >= self.base);
            parts.push(match number {
                Some(number) => part.replace(digits, &format!("#{}", number - self.base)),
                None => part.to_owned(),
            });
        }
        parts.concat()
    }
}
