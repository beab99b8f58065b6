//! Generates a sequence of calls from a seed. The same seed and the same responses yield the same calls.
//!
//! The generator uses the responses to track passwords, grants, revisions and whether auth is enabled, so that most
//! calls succeed.

use super::administration::permission;
use super::data;
use super::request::{NormalisedResponse, Request};
use super::step::{CallerCredential, DifferentialStep};
use crate::rng::Rng;
use gatehouse::pb::etcdserverpb as pb;
use std::collections::{BTreeMap, VecDeque};

/// Users that are added at the start of a run, in addition to root.
pub(super) const FIRST_USERS: [&str; 4] = ["alice", "bob", "carol", "dave"];
pub(super) const FIRST_ROLES: [&str; 3] = ["reader", "writer", "wide"];
const FIRST_GRANTS: [(&str, i32, &str, &str); 3] = [
    ("reader", 0, "a", "\0"),
    ("writer", 1, "a", "c"),
    ("wide", 2, "\0", "\0"),
];
pub(super) const PASSWORDS: [&str; 4] = ["one", "two", "with:colon", "ünïcode"];

/// Generates the random calls that the differential test sends for one seed.
pub(super) struct RandomCallGenerator {
    pub(super) rng: Rng,
    /// Calls that are waiting to be sent. The generator produces no new random call until this queue is empty.
    pub(super) queue: VecDeque<DifferentialStep>,
    /// Current password of each user, by user name. Users without a password are absent.
    pub(super) passwords: BTreeMap<String, String>,
    auth_on: bool,
    /// Permissions that the test has granted so far, each stored as the request that would revoke it. Some of these
    /// permissions may no longer exist.
    pub(super) granted: Vec<pb::AuthRoleRevokePermissionRequest>,
    /// The store's current revision and its compaction revision, as last seen in successful calls.
    revisions: data::ReadableRevisionRange,
}

impl RandomCallGenerator {
    pub(super) fn new(seed: u64) -> RandomCallGenerator {
        let mut generator = RandomCallGenerator {
            rng: Rng::new(seed),
            queue: VecDeque::new(),
            passwords: BTreeMap::new(),
            auth_on: false,
            granted: Vec::new(),
            revisions: data::ReadableRevisionRange::default(),
        };
        generator.queue_setup();
        generator
    }

    /// Returns the next call for the differential test to send. Queued calls come first. If the queue is empty, a
    /// random call is generated.
    pub(super) fn next(&mut self) -> DifferentialStep {
        if let Some(step) = self.queue.pop_front() {
            return step;
        }
        if !self.auth_on && self.rng.chance(15) {
            self.queue_auth_enable();
        }
        match self.rng.below(100) {
            0..72 => {
                let caller = self.caller(30);
                let request = data::random_request(&mut self.rng, self.revisions);
                DifferentialStep { caller, request }
            }
            72..92 => self.administration(),
            92..98 => self.login(),
            _ => self.disruptive_step(),
        }
    }

    /// Updates the generator's state after a call that succeeded on both servers.
    pub(super) fn record_success(
        &mut self,
        step: &DifferentialStep,
        response: &NormalisedResponse,
    ) {
        if let Some(revision) = response.revision() {
            self.revisions.revision = self.revisions.revision.max(revision);
        }
        match &step.request {
            Request::AuthEnable(_) => {
                self.auth_on = true;
                self.queue_login("root");
                for user in FIRST_USERS {
                    self.queue_login(user);
                }
            }
            Request::AuthDisable(_) => self.auth_on = false,
            Request::UserAdd(add) if add.options.is_some_and(|options| options.no_password) => {}
            Request::UserAdd(add) => {
                self.passwords
                    .insert(add.name.clone(), add.password.clone());
            }
            Request::UserChangePassword(change) => {
                if let Some(password) = self.passwords.get_mut(&change.name) {
                    password.clone_from(&change.password);
                    self.queue_login(&change.name);
                }
            }
            Request::UserDelete(delete) => {
                self.passwords.remove(&delete.name);
            }
            // Follow the grant with a RoleGet, so that its effect is compared too.
            Request::RoleGrantPermission(grant) => {
                let role = grant.name.clone();
                if let Some(perm) = grant.perm.clone() {
                    self.granted.push(pb::AuthRoleRevokePermissionRequest {
                        role: role.clone(),
                        key: perm.key,
                        range_end: perm.range_end,
                    });
                }
                self.queue_first(pb::AuthRoleGetRequest { role });
            }
            Request::Compact(compact) => self.revisions.compacted = compact.revision,
            _ => {}
        }
    }

    /// Queues the calls that create the initial users, roles and keys, and then enable auth.
    fn queue_setup(&mut self) {
        for user in FIRST_USERS {
            self.queue_user_add(user);
        }
        for (role, kind, key, range_end) in FIRST_GRANTS {
            self.queue(pb::AuthRoleAddRequest { name: role.into() });
            self.queue(permission(role, kind, key.into(), range_end.into()));
            let grant = self.grant(role);
            self.queue(grant);
        }
        for (user, role) in [
            ("alice", "reader"),
            ("alice", "writer"),
            ("bob", "wide"),
            ("carol", "writer"),
        ] {
            self.queue(pb::AuthUserGrantRoleRequest {
                user: user.into(),
                role: role.into(),
            });
        }
        for _ in 0..8 {
            let put = data::put(&mut self.rng);
            self.queue(put);
        }
        self.queue_auth_enable();
    }

    fn queue_auth_enable(&mut self) {
        self.queue_user_add("root");
        self.queue(pb::AuthUserGrantRoleRequest {
            user: "root".into(),
            role: "root".into(),
        });
        self.queue(pb::AuthEnableRequest {});
    }

    fn queue(&mut self, request: impl Into<Request>) {
        self.queue.push_back(DifferentialStep {
            caller: CallerCredential::Anonymous,
            request: request.into(),
        });
    }

    fn queue_user_add(&mut self, user: &str) {
        let password = self.rng.pick(&PASSWORDS);
        self.queue(pb::AuthUserAddRequest {
            name: user.into(),
            password: password.into(),
            ..Default::default()
        });
    }

    fn queue_first(&mut self, request: impl Into<Request>) {
        self.queue.push_front(DifferentialStep {
            caller: CallerCredential::Administrator,
            request: request.into(),
        });
    }

    fn queue_login(&mut self, user: &str) {
        let Some(password) = self.passwords.get(user).cloned() else {
            return;
        };
        self.queue(pb::AuthenticateRequest {
            name: user.into(),
            password,
        });
    }

    /// Picks the credential for the next request at random. `percent` is the probability, in per cent, of picking
    /// `root`.
    pub(super) fn caller(&mut self, percent: usize) -> CallerCredential {
        if self.rng.chance(percent) {
            return CallerCredential::User("root".into());
        }
        match self.rng.below(20) {
            0..7 => CallerCredential::User("alice".into()),
            7..12 => CallerCredential::User("bob".into()),
            12..15 => CallerCredential::User("carol".into()),
            15 => CallerCredential::User("dave".into()),
            16 => CallerCredential::Anonymous,
            17 => CallerCredential::PreviousLogin(self.rng.pick(&["root", "alice", "bob"]).into()),
            _ => CallerCredential::LiteralToken(
                self.rng
                    .pick(&[
                        "",
                        "garbage",
                        "a.b",
                        "aaaaaaaaaaaaaaaa.1",
                        "aaaaaaaaaaaaaaaa.1.1",
                        ".1",
                        "1.",
                    ])
                    .into(),
            ),
        }
    }
}
