//! The last part of the sequence of the v2 API: a user with few permissions reads and watches, while `root` writes and
//! takes these permissions away. Every request must have exactly its audit record.

use super::checked::{Checked, expect};
use super::client::read_body;
use super::cluster::SequenceCluster;
use super::v2::{
    Responses, compare, compare_body, current_index, query, random_path, random_write,
};
use super::v2_model::V2Model;
use crate::support::session::Session;
use base64::Engine as _;
use gatehouse::config::V2PermissionCheckMode;
use gatehouse::pb::etcdserverpb::{AlarmType::Corrupt, alarm_request::AlarmAction};
use gatehouse_plans::rng::Rng;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::timeout;
use tonic::body::Body;

const DENIED: &str = "permission denied";
const WRONG_PASSWORD: &str = "authentication failed";

/// Longer than the latency of the network, and shorter than the comparison of a password.
const PATIENCE: Duration = Duration::from_millis(25);

/// The paths that the user requests. Its patterns are `/a/*` and `/ab`.
const TARGETS: [&str; 6] = ["/a/", "/a/", "/a/a", "/ab", "/a", "/_h"];

struct OpenWatch {
    body: Body,
    target: &'static str,
    is_recursive: bool,
    next_index: u64,
}

struct AccessSequence<'a> {
    model: &'a mut V2Model,
    guest: Session,
    root: Session,
    checks_at_apply: bool,
    password: String,
    has_role: bool,
    watches: Vec<OpenWatch>,
    /// The call, user, decision and index of each record that the audit log must have.
    audited: Vec<String>,
    /// Numbers of successful and of failed reads.
    reads: [u64; 2],
}

/// Runs at a member with v2 authentication, whose guests may read `/secret/*` and write everything.
pub(super) async fn run(
    cluster: &mut SequenceCluster,
    model: &mut V2Model,
    rng: &mut Rng,
) -> Checked {
    cluster.step("add a user who may read /a/* and /ab, and write /a/*");
    let guest = cluster.members[0].connect();
    let root = with_password(&guest, "root", "root");
    let changes = [
        json!({ "role": "guest", "revoke": { "kv": { "write": ["*"] } } }),
        json!({ "role": "reader", "permissions": { "kv": { "read": ["/a/*", "/ab"], "write": ["/a/*"] } } }),
    ];
    root.put_json("/v2/auth/roles/guest", &changes[0]).await?;
    root.put_json("/v2/auth/roles/reader", &changes[1]).await?;
    let user = json!({ "user": "user", "password": "p", "roles": ["reader"] });
    root.put_json("/v2/auth/users/user", &user).await?;
    model.index = current_index(&guest).await?;
    let earlier_records = read_records(cluster).await.len();
    let mut it = AccessSequence {
        reads: statistics(&guest, ["getsSuccess", "getsFail"]).await?,
        checks_at_apply: cluster.members[0].extras.http.v2 == Some(V2PermissionCheckMode::Apply),
        password: "p".to_owned(),
        has_role: true,
        watches: Vec::new(),
        audited: Vec::new(),
        model,
        guest,
        root,
    };
    for _ in 0..30 {
        match rng.between(1, 21) {
            1..=8 => it.write(cluster, rng).await?,
            9..=15 => it.read_or_watch(cluster, rng).await?,
            16 | 17 => it.change_user(cluster, rng).await?,
            18 => it.request_during_alarm(cluster, rng).await?,
            19 => it.give_up(cluster).await?,
            _ => it.send_other_request(cluster, rng).await?,
        }
    }
    cluster.step("read the statistics and the audit log");
    expect(
        "the numbers of reads, failed reads and watches",
        statistics(&it.guest, ["getsSuccess", "getsFail", "watchers"]).await?,
        [it.reads[0], it.reads[1], it.watches.len() as u64],
    )?;
    // The record of a watch's end and that of the change which caused it may be in any order.
    let mut records = read_records(cluster).await.split_off(earlier_records);
    records.sort();
    it.audited.sort();
    expect("the list of audit records", records, it.audited)
}

impl AccessSequence<'_> {
    /// Expects the record of a request that has just ended.
    async fn add_record(&mut self, call: &str, user: &str, decision: &str) -> Checked {
        let index = self.applied_index().await?;
        self.audited
            .push(format!("{index} {call} {user} {decision}"));
        Ok(())
    }

    async fn applied_index(&mut self) -> Checked<u64> {
        Ok(self.guest.member_status().await?.raft_applied_index)
    }

    async fn write(&mut self, cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
        let mut write = random_write(random_path(rng), self.model, rng);
        write.ttl = write.ttl.map(|_| 1_000_000);
        let (method, mut target) = (write.method, query(&write));
        // `docs/differences.md`: the pattern allows `/app/` "unless `/app` is a plain key, or the write would make it a
        // plain key".
        let is_of_user = write.path == "/a" && self.has_role && rng.chance(0.6);
        let is_plain_key = self.model.is_plain_key("/a");
        if is_of_user {
            target.insert(write.path.len(), '/');
        }
        let call = format!("V2{}{}", &method[..1], method[1..].to_lowercase());
        cluster.step(format_args!("{method} {target}"));
        if is_of_user && (is_plain_key || method == "PUT" && !write.is_directory) {
            let user = with_password(&self.guest, "user", &self.password);
            let (status, _) = user.http(method, &format!("/v2/keys{target}")).await?;
            expect("the status", status, 401)?;
            return self.add_record(&call, "user", DENIED).await;
        }
        if rng.chance(0.15) {
            let index = self.applied_index().await?;
            let sent = self.guest.http(method, &format!("/v2/keys{target}")).await;
            expect(
                "the status of a guest's write, and the last index",
                (sent?.0, self.applied_index().await?),
                (401, index),
            )?;
            return self.add_record(&call, "", DENIED).await;
        }
        let expected = self.model.write(&write).map(|event| vec![event]);
        let user = if is_of_user { "user" } else { "root" };
        self.send_permitted(&call, user, (method, &target), expected)
            .await?;
        for watch in &mut self.watches {
            let path = watch.target.trim_end_matches('/');
            let mut events = self.model.watch(path, watch.is_recursive, watch.next_index);
            watch.next_index = self.model.index + 1;
            // `docs/differences.md`: the watch of `/app/` "reports no change of such a key".
            let is_plain = |node: &Value| node["key"] == "/a" && node["dir"] != true;
            for events in events.iter_mut().filter(|_| watch.target == "/a/") {
                events.retain(|event| !is_plain(&event["node"]) && !is_plain(&event["prevNode"]));
            }
            compare_body(&read_body(&mut watch.body).await.0, events)?;
        }
        Ok(())
    }

    async fn send_permitted(
        &mut self,
        call: &str,
        user: &str,
        request: (&str, &str),
        expected: Responses,
    ) -> Checked {
        let decision = if expected.is_ok() {
            "allowed"
        } else {
            "failed"
        };
        let session = match user {
            "root" => self.root.clone(),
            _ => with_password(&self.guest, user, &self.password),
        };
        compare(&session, request, expected).await?;
        self.add_record(call, user, decision).await
    }

    async fn read_or_watch(&mut self, cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
        let (target, is_watch) = (rng.one_of(&TARGETS), rng.chance(0.5));
        let (path, is_recursive) = (
            target.trim_end_matches('/'),
            target != "/ab" && rng.chance(0.6),
        );
        let request =
            format!("{target}?recursive={is_recursive}&wait={is_watch}&stream={is_watch}");
        let password = rng.chance(0.9).then(|| self.password.clone());
        let call = if is_watch { "V2Watch" } else { "V2Get" };
        cluster.step(format_args!(
            "GET {request}; right password: {}",
            password.is_some()
        ));
        let is_plain_key = self.model.is_plain_key(path);
        let is_permitted = self.has_role
            && !["/a", "/_h"].contains(&target)
            && (is_watch || target != "/a/" || !is_plain_key);
        if is_watch || !is_permitted || password.is_none() {
            let (status, decision) = match password {
                None => (401, WRONG_PASSWORD),
                Some(_) if is_permitted => (200, "allowed"),
                Some(_) => (401, DENIED),
            };
            let session = with_password(&self.guest, "user", &password.unwrap_or("?".to_owned()));
            let uri = format!("/v2/keys{request}");
            let (actual, body) = session.open("GET", &uri, Body::empty()).await?;
            expect("the status", actual, status)?;
            self.watches.extend((status == 200).then_some(OpenWatch {
                body,
                target,
                is_recursive,
                next_index: self.model.index + 1,
            }));
            // With `apply`, the state machine rejects such a read, after the permission on the directory has been checked.
            let is_counted = self.checks_at_apply && self.has_role && target == "/a/";
            self.reads[1] += u64::from(is_counted && decision == DENIED);
            return self.add_record(call, "user", decision).await;
        }
        let mut expected = self.model.read(path, is_recursive);
        // `docs/differences.md`: "its listing shows only the keys that other patterns cover". `docs/differences.md` lists etcd's
        // full listing, which `receiver` keeps.
        for listing in expected.iter_mut().filter(|_| target == "/ab") {
            if let Some(node) = listing["node"]
                .as_object_mut()
                .filter(|_| self.checks_at_apply)
            {
                node.remove("nodes");
            }
        }
        self.reads[usize::from(expected.is_err())] += 1;
        let expected = expected.map(|listing| vec![listing]);
        self.send_permitted(call, "user", ("GET", &request), expected)
            .await
    }

    /// `docs/differences.md`: with `apply`, "A watch is cancelled when its user loses the permission."
    async fn change_user(&mut self, cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
        let (change, denial) = if self.has_role && rng.chance(0.6) {
            self.password += "!";
            let change = json!({ "user": "user", "password": self.password });
            (change, WRONG_PASSWORD)
        } else {
            self.has_role = !self.has_role;
            let field = if self.has_role { "grant" } else { "revoke" };
            (json!({ "user": "user", field: ["reader"] }), DENIED)
        };
        cluster.step(format_args!(
            "change the user; it has its role: {}",
            self.has_role
        ));
        self.root.put_json("/v2/auth/users/user", &change).await?;
        self.model.index += 1;
        self.add_record("V2UserPut", "root", "allowed").await?;
        for mut watch in std::mem::take(&mut self.watches) {
            expect(
                "what a watch sends, and whether it ends",
                read_body(&mut watch.body).await,
                (String::new(), self.checks_at_apply),
            )?;
            match self.checks_at_apply {
                true => self.add_record("V2Watch", "user", denial).await?,
                false => self.watches.push(watch),
            }
        }
        Ok(())
    }

    /// Gives up while the member compares a password. The record must still name the user.
    async fn give_up(&mut self, cluster: &mut SequenceCluster) -> Checked {
        cluster.step("give up during the check of the password");
        let session = with_password(&self.guest, "user", "?");
        let read = timeout(PATIENCE, session.http("GET", "/v2/keys/ab")).await;
        expect("the response", read.ok(), None)?;
        self.audited.push("null V2Get user unknown".to_owned());
        Ok(())
    }

    /// `docs/running.md`: the cluster "raises the alarm `CORRUPT` and rejects calls for data".
    async fn request_during_alarm(
        &mut self,
        cluster: &mut SequenceCluster,
        rng: &mut Rng,
    ) -> Checked {
        let (method, target, call) = rng.one_of(&[
            ("GET", "/v2/keys/a", "V2Get"),
            ("GET", "/v2/keys/a?wait=true", "V2Watch"),
            ("PUT", "/v2/keys/a?value=1", "V2Put"),
        ]);
        cluster.step(format_args!("{method} {target} during the alarm CORRUPT"));
        self.guest.set_alarm(Corrupt, AlarmAction::Activate).await?;
        let (_, body) = self.root.http(method, target).await?;
        if !body.contains("corrupt") {
            return Err(format!("the response is `{body}`"));
        }
        self.add_record(call, "root", "failed").await?;
        self.guest.set_alarm(Corrupt, AlarmAction::Deactivate).await
    }

    /// Sends a request below `/v2/auth` that changes nothing. Only an administrator may learn what is wrong with it.
    async fn send_other_request(
        &mut self,
        cluster: &mut SequenceCluster,
        rng: &mut Rng,
    ) -> Checked {
        let (method, path, status) = rng.one_of(&[
            ("GET", "enable", 200),
            ("GET", "users/user", 200),
            ("GET", "users/nobody", 404),
            ("GET", "roles", 200),
            ("PUT", "users/user", 400),
            ("PUT", "roles/reader", 400),
        ]);
        let (user, password) = rng.one_of(&[("root", "root"), ("user", &self.password)]);
        cluster.step(format_args!("{method} {path} as {user}, without a body"));
        let session = with_password(&self.guest, user, password);
        let (user, status, decision) = match (path, user, status) {
            ("enable", ..) => ("", 200, "allowed"),
            (_, "user", _) => (user, 401, DENIED),
            (.., 200) => (user, 200, "allowed"),
            _ => (user, status, "failed"),
        };
        let (actual, _) = session.http(method, &format!("/v2/auth/{path}")).await?;
        expect("the status", actual, status)?;
        let call = match (method, path) {
            ("GET", _) => "V2AuthGet",
            (_, "users/user") => "V2UserPut",
            _ => "V2RolePut",
        };
        self.add_record(call, user, decision).await
    }
}

fn with_password(session: &Session, user: &str, password: &str) -> Session {
    let encoded = base64::engine::general_purpose::STANDARD.encode(format!("{user}:{password}"));
    Session {
        token: Some(format!("Basic {encoded}")),
        ..session.clone()
    }
}

async fn statistics<const N: usize>(session: &Session, names: [&str; N]) -> Checked<[u64; N]> {
    let (_, page) = session.http("GET", "/v2/stats/store").await?;
    let page: Value = serde_json::from_str(&page).unwrap_or_default();
    Ok(names.map(|name| page[name].as_u64().unwrap_or(u64::MAX)))
}

/// Returns the records of the v2 calls so far, in the form of [`AccessSequence::audited`].
async fn read_records(cluster: &SequenceCluster) -> Vec<String> {
    let records = cluster.members[0].audit_records().await.into_iter();
    let describe = |record: Value| {
        let text = |field: &str| record[field].as_str().unwrap_or_default();
        let decision = match text("decision") {
            "denied" => text("reason").split(',').next().unwrap_or_default(),
            decision => decision,
        };
        let (index, call, user) = (&record["index"], text("call"), text("user"));
        format!("{index} {call} {user} {decision}")
    };
    let calls = records.filter(|record| record["protocol"] == "v2");
    calls.map(describe).collect()
}
