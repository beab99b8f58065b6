//! Generates plans without faults in which random callers send random v2 requests, valid and invalid, about a few keys,
//! directories, users and roles.

use super::workload::{anonymous_step, password_id, put};
use crate::fuzz::steps::{ANY_MEMBER, new_client};
use crate::plan::{ClientSpec, Plan, PlanStep, RandomRange};
use crate::rng::Rng;
use gatehouse_judge::record::{Op, V2Ask};
use gatehouse_judge::text::Text;
use std::collections::BTreeSet;

/// Fraction of the plans of the `v2` profile that this module generates.
pub(in crate::fuzz) const PLAN_SHARE: f64 = 0.35;

/// Paths that no other path is below. They never become directories.
const LEAF_PATHS: [&str; 3] = ["/a/b/c", "/a/d", "/ab"];
/// Paths that can become keys or directories, and the root directory, which is the empty path.
const INNER_PATHS: [&str; 4] = ["/a", "/a", "/a/b", ""];
const USERS: [&str; 3] = ["root", "alice", "bob"];
/// Role names. `root` sorts last, because the server appends it to the roles of the user `root`, and counts the sorting
/// of a list as a change.
const ROLES: [&str; 6] = ["editor", "editor", "reader", "reader", "guest", "root"];

/// Fills the empty `plan` with a set-up and clients.
pub(in crate::fuzz) fn plan(mut plan: Plan, rng: &mut Rng) -> Plan {
    // With `--v2-auth=receiver`, responses are linearizable only if no member lags and no calls overlap.
    let by_receiver = rng.chance(0.35);
    plan.cluster.v2_checked_by_receiver = by_receiver;
    plan.cluster.tls = rng.chance(0.25);
    if by_receiver || rng.chance(0.5) {
        plan.cluster.members = 1;
        plan.cluster.drift_ppm.truncate(1);
    }
    let clients = if by_receiver { 1 } else { rng.between(1, 3) };
    let calls = if plan.cluster.members == 1 { 150 } else { 60 };
    let mut generator = V2RequestGenerator {
        rng,
        value_counter: 0,
        by_receiver,
    };
    plan.setup = generator.setup();
    for number in 1..=clients {
        let steps = (0..calls / clients).map(|_| generator.step()).collect();
        let certificate = plan.cluster.tls.then(|| generator.rng.one_of(&USERS));
        plan.clients.push(ClientSpec {
            certificate: certificate.map(str::to_owned),
            ..new_client(&format!("client-{number}"), ANY_MEMBER, steps)
        });
    }
    plan
}

struct V2RequestGenerator<'r> {
    rng: &'r mut Rng,
    /// Number of puts so far, which makes every value unique.
    value_counter: u64,
    /// Whether the members run with `--v2-auth=receiver`.
    by_receiver: bool,
}

impl V2RequestGenerator<'_> {
    /// Returns steps that write a key and, in most plans, create users and roles and enable auth.
    fn setup(&mut self) -> Vec<PlanStep> {
        let mut requests = vec![put(self.rng.one_of(&LEAF_PATHS), &mut self.value_counter)];
        if self.rng.chance(0.7) {
            for role in ["editor", "reader", "guest"] {
                requests.push(V2Ask::Role {
                    role: role.into(),
                    read: self.sorted_list(4, Self::pattern),
                    write: self.sorted_list(4, Self::pattern),
                });
            }
            requests.extend(USERS.map(|user| self.put_user(user, 1)));
            requests.push(V2Ask::Enable {});
        }
        requests.into_iter().map(anonymous_step).collect()
    }

    fn step(&mut self) -> PlanStep {
        let is_about_keys = self.rng.chance(0.5);
        let user = match self.rng.chance(if is_about_keys { 0.1 } else { 0.8 }) {
            true => "root",
            false => self.rng.one_of(&["alice", "alice", "bob", "bob", ""]),
        };
        let request = match (is_about_keys, self.rng.between(1, 9)) {
            (true, _) => self.key_request(user),
            (false, 1..=4) => self.user_request(),
            (false, 5..=8) => self.role_request(),
            (false, _) if self.rng.chance(0.7) => V2Ask::Enable {},
            (false, _) => V2Ask::Disable {},
        };
        let is_watch = request.is_watch();
        let password = match user {
            "" => Text::default(),
            user => password_id(user, self.password_number()),
        };
        let user = user.into();
        let mut step = PlanStep::plain(Op::V2 {
            user,
            password,
            ask: request,
        });
        step.when.after_ms = Some(RandomRange { low: 0, high: 10 });
        step.when.timeout_ms = Some(if is_watch { 200 } else { 7_000 });
        step
    }

    fn key_request(&mut self, user: &str) -> V2Ask {
        let kind = self.rng.between(1, 12);
        let recursive = self.rng.chance(0.4);
        // With `--v2-auth=receiver`, a listing also shows the keys that the caller may not read, as in etcd.
        let is_restricted_get = self.by_receiver && user != "root" && kind > 7;
        let path = match is_restricted_get {
            true => self.rng.one_of(&LEAF_PATHS),
            false => self.path(),
        };
        let key = match path.is_empty() || self.rng.chance(0.35) {
            true => Text::from(format!("{path}/")),
            false => Text::from(path),
        };
        match kind {
            1..=4 => put(&key, &mut self.value_counter),
            5 | 6 => V2Ask::Delete { key, recursive },
            7 if recursive => V2Ask::WatchRecursive { key },
            7 => V2Ask::Watch { key },
            12 if !recursive => V2Ask::WatchHistory { key },
            _ if recursive => V2Ask::GetRecursive { key },
            _ => V2Ask::Get {
                key,
                quorum: kind == 8,
            },
        }
    }

    fn user_request(&mut self) -> V2Ask {
        let user = self.rng.one_of(&USERS);
        let name = user.into();
        match self.rng.between(1, 12) {
            // A new password of `root` would end the administration for the rest of the plan.
            1..=4 if user == "root" => self.put_user(user, 1),
            1..=4 => {
                let number = self.password_number();
                self.put_user(user, number)
            }
            5 => V2Ask::UserDelete { name },
            6 => V2Ask::UserGet { name },
            7 => V2Ask::UserList {},
            _ => V2Ask::UserUpdate {
                name,
                grant: self.sorted_list(1, Self::role),
                revoke: self.sorted_list(1, Self::role),
            },
        }
    }

    fn role_request(&mut self) -> V2Ask {
        let role = self.role();
        match self.rng.between(1, 12) {
            1..=3 => V2Ask::Role {
                role,
                read: self.sorted_list(4, Self::any_pattern),
                write: self.sorted_list(4, Self::any_pattern),
            },
            4 => V2Ask::RoleDelete { role },
            5 => V2Ask::RoleGet { role },
            6 => V2Ask::RoleList {},
            _ => V2Ask::RoleUpdate {
                role,
                grant_read: self.sorted_list(2, Self::any_pattern),
                grant_write: self.sorted_list(2, Self::any_pattern),
                revoke_read: self.sorted_list(2, Self::any_pattern),
                revoke_write: self.sorted_list(2, Self::any_pattern),
            },
        }
    }

    fn put_user(&mut self, user: &str, password_number: u64) -> V2Ask {
        V2Ask::User {
            name: user.into(),
            password: password_id(user, password_number),
            roles: self.sorted_list(2, Self::role),
        }
    }

    fn password_number(&mut self) -> u64 {
        if self.rng.chance(0.93) { 1 } else { 2 }
    }

    fn role(&mut self) -> Text {
        self.rng.one_of(&ROLES).into()
    }

    fn path(&mut self) -> &'static str {
        match self.rng.chance(0.5) {
            true => self.rng.one_of(&LEAF_PATHS),
            false => self.rng.one_of(&INNER_PATHS),
        }
    }

    /// Returns a pattern that is not empty.
    fn pattern(&mut self) -> Text {
        let path = self.path();
        match self.rng.one_of(&["", "", "*", "/*", "/*", "/", "*/b"]) {
            "" if path.is_empty() => "/".into(),
            suffix => format!("{path}{suffix}").into(),
        }
    }

    /// Returns a pattern that is sometimes empty, and therefore invalid.
    fn any_pattern(&mut self) -> Text {
        match self.rng.chance(0.03) {
            true => Text::default(),
            false => self.pattern(),
        }
    }

    /// Returns up to `length_max` different items in ascending order.
    fn sorted_list(&mut self, length_max: u64, item: fn(&mut Self) -> Text) -> Vec<Text> {
        let length = self.rng.between(0, length_max);
        let items: BTreeSet<Text> = (0..length).map(|_| item(self)).collect();
        items.into_iter().collect()
    }
}
