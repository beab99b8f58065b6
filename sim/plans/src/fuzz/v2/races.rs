//! Adds races over the v2 API. A user loses a permission, and tries to use it while the member that serves the request
//! may not have seen the change yet. Random calls rarely produce this overlap.

use super::workload::{
    ENABLE_AUTH_LABEL, GUEST_DELETED_LABEL, anonymous_step, password_id, put, set_password, step_as,
};
use crate::fuzz::steps::{LEADER, new_client, set_delay};
use crate::plan::{
    ClientSpec, DelayWindow, Fault, FaultKind, FaultTime, LinkDirection, MemberRole,
    MemberSelector, PlanStep, RandomRange,
};
use crate::rng::Rng;
use gatehouse_judge::record::V2Ask;
use gatehouse_judge::text::Text;

/// The key that the racing v2 requests read, write or watch. All races use this one key.
const KEY: &str = "/a";

/// The kind of race between a v2 request and a change of permissions.
#[derive(Clone, Copy)]
enum V2PermissionRace {
    /// The user's permission is revoked, and the user then sends a request to a member that is cut off from its peers.
    LaggingMember,
    /// Tests that a member reads a user's roles and the roles' permissions from one consistent state.
    ///
    /// While the member verifies the user's password, an admin revokes a role from the user and then adds a permission
    /// to that role. The user never has that permission, so the request must be denied. A member that combines the old
    /// roles with the new permissions would allow it.
    TornPermissionRead,
    /// Tests that a revocation is not lost. One admin revokes a permission from a role, while another admin
    /// concurrently grants a different permission to the same role.
    LostRevocation,
    /// The permission is revoked while the user has a watch open.
    OpenWatch,
}

/// Builder that adds one race to a test plan: a request of etcd's v2 API races with a change of permissions. The
/// builder borrows the parts of the plan that it extends.
pub(in crate::fuzz) struct V2PermissionRaceBuilder<'p> {
    pub(in crate::fuzz) setup: &'p mut Vec<PlanStep>,
    pub(in crate::fuzz) clients: &'p mut Vec<ClientSpec>,
    pub(in crate::fuzz) faults: &'p mut Vec<Fault>,
    pub(in crate::fuzz) windows: &'p mut Vec<DelayWindow>,
    /// Number of members in the cluster.
    pub(in crate::fuzz) members: u64,
    /// Whether auth is enabled from the start.
    pub(in crate::fuzz) auth_enabled: bool,
}

impl V2PermissionRaceBuilder<'_> {
    /// Adds one randomly chosen race to the plan, together with the users, roles and clients that the race needs.
    pub(in crate::fuzz) fn add_race(mut self, value_counter: &mut u64, rng: &mut Rng) {
        let role = |role: &str, patterns: Vec<Text>| {
            anonymous_step(V2Ask::Role {
                role: role.into(),
                read: patterns.clone(),
                write: patterns,
            })
        };
        let user = |name: &str, role: &str| {
            anonymous_step(V2Ask::User {
                name: name.into(),
                password: password_id(name, 1),
                roles: vec![role.into()],
            })
        };
        let accounts = [
            role("open", vec![KEY.into()]),
            role("shut", Vec::new()),
            user("dave", "open"),
            user("erin", "shut"),
        ];
        self.setup.splice(0..0, accounts);
        if !self.auth_enabled {
            return self.auth_enabled_during_partition(value_counter, rng);
        }
        let kinds = [
            V2PermissionRace::LaggingMember,
            V2PermissionRace::TornPermissionRead,
            V2PermissionRace::LostRevocation,
            V2PermissionRace::OpenWatch,
        ];
        match rng.one_of(&kinds) {
            V2PermissionRace::LaggingMember => self.lagging_member(value_counter, rng),
            V2PermissionRace::TornPermissionRead => self.torn_permission_read(rng),
            V2PermissionRace::LostRevocation => self.lost_revocation(rng),
            V2PermissionRace::OpenWatch => self.open_watch(value_counter, rng),
        }
    }

    fn auth_enabled_during_partition(&mut self, value_counter: &mut u64, rng: &mut Rng) {
        self.cut_off(ENABLE_AUTH_LABEL, rng);
        let mut attempt = anonymous_step(put(KEY, value_counter));
        attempt.when.wait_for = Some(GUEST_DELETED_LABEL.to_owned());
        self.client(
            "guest",
            named(MemberRole::LastFollower),
            vec![with_random_pause(attempt, rng)],
        );
    }

    fn lagging_member(&mut self, value_counter: &mut u64, rng: &mut Rng) {
        let (name, role): (Text, Text) = ("dave".into(), "open".into());
        let revocation = match rng.between(1, 5) {
            1 => V2Ask::Revoke { name, role },
            2 => V2Ask::RoleDelete { role },
            3 => V2Ask::UserDelete { name },
            4 => V2Ask::Forbid {
                role,
                pattern: KEY.into(),
            },
            _ => set_password("dave", 2),
        };
        let mut revoke = step_as("root", 1, revocation);
        revoke.when.label = Some("taken".to_owned());
        self.client("taker", LEADER, vec![with_random_pause(revoke, rng)]);
        self.cut_off("taken", rng);
        let request = match rng.between(1, 3) {
            1 => put(KEY, value_counter),
            other => get(other == 2),
        };
        let mut attempt = step_as("dave", 1, request);
        attempt.when.wait_for = Some("taken".to_owned());
        self.client(
            "asker",
            named(MemberRole::LastFollower),
            vec![with_random_pause(attempt, rng)],
        );
    }

    fn torn_permission_read(&mut self, rng: &mut Rng) {
        self.add_delay_window("password-checked-to-proposed");
        let mut attempt = step_as("erin", 1, get(false));
        attempt.when.label = Some("asked".to_owned());
        self.client(
            "asker",
            MemberSelector::One(1),
            vec![with_random_pause(attempt, rng)],
        );
        let (name, role): (Text, Text) = ("erin".into(), "shut".into());
        let pattern = KEY.into();
        let mut revoke = step_as(
            "root",
            1,
            V2Ask::Revoke {
                name,
                role: role.clone(),
            },
        );
        revoke.when.wait_for_start = Some("asked".to_owned());
        revoke.when.after_ms = Some(RandomRange { low: 5, high: 60 });
        let grant = step_as("root", 1, V2Ask::Allow { role, pattern });
        self.client("taker", self.second_member(), vec![revoke, grant]);
    }

    fn lost_revocation(&mut self, rng: &mut Rng) {
        self.add_delay_window("token-resolved-to-proposed");
        let role: Text = "open".into();
        let allowance = V2Ask::Allow {
            role: role.clone(),
            pattern: "/given".into(),
        };
        let mut grant = step_as("root", 1, allowance);
        grant.when.label = Some("given".to_owned());
        self.client(
            "giver",
            MemberSelector::One(1),
            vec![with_random_pause(grant, rng)],
        );
        let pattern = KEY.into();
        let mut revoke = step_as("root", 1, V2Ask::Forbid { role, pattern });
        revoke.when.wait_for_start = Some("given".to_owned());
        revoke.when.after_ms = Some(RandomRange { low: 0, high: 200 });
        revoke.when.label = Some("taken".to_owned());
        self.client("taker", self.second_member(), vec![revoke]);
        let mut attempt = step_as("dave", 1, get(true));
        attempt.when.wait_for = Some("given".to_owned());
        let mut wait = step_as("root", 1, get(true));
        wait.when.wait_for = Some("taken".to_owned());
        // Use the member that handled the revocation, which must have applied it.
        self.client("asker", self.second_member(), vec![wait, attempt]);
    }

    fn open_watch(&mut self, value_counter: &mut u64, rng: &mut Rng) {
        let mut watch = step_as("dave", 1, V2Ask::Watch { key: KEY.into() });
        watch.when.label = Some("watching".to_owned());
        watch.when.timeout_ms = Some(5_000);
        self.client("watcher", MemberSelector::default(), vec![watch]);
        let (name, role) = ("dave".into(), "open".into());
        let mut revoke = step_as("root", 1, V2Ask::Revoke { name, role });
        revoke.when.wait_for_start = Some("watching".to_owned());
        let write = step_as("root", 1, put(KEY, value_counter));
        let steps = vec![with_random_pause(revoke, rng), write];
        self.client("taker", MemberSelector::default(), steps);
    }

    fn second_member(&self) -> MemberSelector {
        MemberSelector::One(self.members.min(2))
    }

    fn client(&mut self, name: &str, member: MemberSelector, steps: Vec<PlanStep>) {
        self.clients.push(new_client(name, member, steps));
    }

    /// Adds a fault that cuts a follower off from its peers as soon as the step labelled `label` is sent.
    fn cut_off(&mut self, label: &str, rng: &mut Rng) {
        if self.members == 1 {
            return;
        }
        self.faults.push(Fault {
            kind: FaultKind::CutOff {
                member: named(MemberRole::LastFollower),
                direction: LinkDirection::default(),
            },
            when: FaultTime {
                wait_for_start: Some(label.to_owned()),
                for_ms: Some(RandomRange {
                    low: 1_000,
                    high: 1_000 + rng.between(0, 2_500),
                }),
                ..FaultTime::default()
            },
        });
    }

    /// Makes member 1 pause whenever it reaches a named point in the server's code. `name` identifies the point. Any
    /// earlier delay of the plan at that point is replaced, so no other member pauses there.
    fn add_delay_window(&mut self, name: &str) {
        set_delay(
            self.windows,
            name,
            Some(1),
            RandomRange {
                low: 300,
                high: 900,
            },
        );
    }
}

fn with_random_pause(mut step: PlanStep, rng: &mut Rng) -> PlanStep {
    let high = rng.one_of(&[50, 400, 1_500]);
    step.when.after_ms = Some(RandomRange { low: 0, high });
    step.when.timeout_ms = Some(7_000);
    step
}

fn named(name: MemberRole) -> MemberSelector {
    MemberSelector::Named(name)
}

fn get(quorum: bool) -> V2Ask {
    V2Ask::Get {
        key: KEY.into(),
        quorum,
    }
}
