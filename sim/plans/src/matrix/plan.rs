//! Builds the plan of a cell. Root's client `admin` makes the change, `alice` makes the calls, and `bob` is a bystander.
//! [`labels`] tie their steps and the faults together.

use super::calls::Kind;
use super::changes::{ChangeKind, TOKENS_PER_USER};
use super::{Cell, Credential, MatrixCall, Phase, Staleness, State, Transport, v2};
use crate::fuzz::FuzzProfile;
use crate::fuzz::base::{empty_plan, liveness};
use crate::fuzz::ops::{add_role, add_user, change_password, grant_role};
use crate::fuzz::steps::{LEADER, exactly, new_client, together};
use crate::fuzz::twins::{APP, Twins};
use crate::plan::{
    AuditLevel, ClusterSpec, DelayWindow, ExtraCheck, HeldAt, Hold, JwtConfig,
    JwtKeyRotationSchedule, MaxStaleness, NetworkSpec, Plan, PlanStep, RandomRange,
};
use crate::rng::{Rng, RngPurpose};
use gatehouse_judge::record::{CallStage, Op};

/// The labels of a cell's steps, in the order in which the steps happen.
pub mod labels {
    /// Root's first login.
    pub const ROOT: &str = "root";
    /// alice gets a credential that the change affects.
    pub const TOKEN: &str = "token";
    /// The keys, leases and users for her calls exist.
    pub const PREPARED: &str = "prepared";
    /// A member restarts or joins before the calls.
    pub const START: &str = "start";
    /// Root reads at the member that has restarted or joined.
    pub const SERVING: &str = "serving";
    /// The call, made before the change. Each other call of the cell has this label, a hyphen and its name.
    pub const WARM: &str = "warm";
    /// alice has made all calls that precede the change.
    pub const READY: &str = "ready";
    /// A request with her credential at the leader, just before the change.
    pub const BEFORE: &str = "before";
    /// The member is up to date, calls that come first are checked or open, and the faults begin.
    pub const BEGIN: &str = "begin";
    /// A login that the survivor of a forced cluster lacks.
    pub const LOST: &str = "lost";
    /// The last step of the change.
    pub const CHANGE: &str = "change";
    /// The same request just after the change.
    pub const AFTER: &str = "after";
    /// Root's login after the change.
    pub const ROOT_AGAIN: &str = "root-again";
    /// The member may start or resume.
    pub const CHANGED: &str = "changed";
    /// The member is in its state, and the calls begin or continue.
    pub const DONE: &str = "done";
    /// The call. The others are labelled as for [`WARM`].
    pub const CALL: &str = "call";
    /// A probe that follows the calls on their connection, so its response shows that they have arrived.
    pub const ARRIVED: &str = "arrived";
    /// The member has made the change visible, and a response in chunks continues.
    pub const VISIBLE: &str = "visible";
    /// All calls have returned.
    pub const ANSWERED: &str = "answered";
    /// The member has caught up.
    pub const SETTLED: &str = "settled";
    /// The member serves again after any further restart.
    pub const RECOVERED: &str = "recovered";
}

/// Lifetime of a token in a cell in which it expires. An unused simple token can last two lifetimes.
const JWT_TTL_S: u64 = 3;
const SIMPLE_TTL_MS: u64 = 1_500;

/// Time after which such a token has expired, and a rotation of the keys has ended.
pub(super) const EXPIRY_MS: u64 = 3_600;

/// Time in which the clients get their tokens, before the keys begin to rotate.
const ROTATION_DELAY_MS: u64 = 600;

/// etcd adds a member only after its members have been connected for five seconds.
const ETCD_HEALTHY_MS: u64 = 5_100;

/// Several times the size of the data of a cell.
const QUOTA_BYTES: u16 = 40_000;

/// Everything that the parts of a cell's plan depend on.
pub(super) struct CellPlanner {
    pub(super) cell: Cell,
    pub(super) calls: Vec<&'static MatrixCall>,
    /// The role that gives alice access.
    pub(super) role: &'static str,
    pub(super) is_for_etcd: bool,
    pub(super) twins: Twins,
}

impl Cell {
    /// Returns the cell's plan, which is valid unless the cell is [impossible](Cell::why_impossible).
    pub fn plan(&self) -> Plan {
        CellPlanner::new(*self, false).plan()
    }

    /// Returns the plan without Gatehouse's tuning, audit log and maintenance roles. It still needs something that etcd
    /// lacks, unless the cell [suits etcd](Cell::suits_etcd).
    pub fn plan_for_etcd(&self) -> Plan {
        CellPlanner::new(*self, true).plan()
    }

    /// Returns the label of `call` in the round that has the label `round`.
    pub fn label(&self, round: &str, call: &MatrixCall) -> String {
        match call == self.call {
            true => round.to_owned(),
            false => format!("{round}-{}", call.name),
        }
    }

    pub(super) fn rng(&self, purpose: &str) -> Rng {
        Rng::new(0, RngPurpose::Plan(0))
            .named(&self.name())
            .named(purpose)
    }
}

impl CellPlanner {
    fn new(cell: Cell, is_for_etcd: bool) -> CellPlanner {
        let (mut calls, role) = (cell.calls(), cell.call.role());
        // Only some releases of etcd have RangeStream, and all drop one of two concurrent changes of the members.
        calls.retain(|&it| {
            let is_second_change =
                it.changes_members() && (cell.call.changes_members() || it.name == "promote-voter");
            let suits =
                it.rpc != "RangeStream" && !is_second_change && cell.with_call(it).suits_etcd();
            !is_for_etcd || it == cell.call || suits
        });
        let mut twins = Twins::draw(is_for_etcd, &mut cell.rng("twins"));
        if cell.call.name == "leases" {
            twins.remove_foreign_leases();
        }
        let role = if is_for_etcd && role.contains(':') {
            "root"
        } else {
            role
        };
        CellPlanner {
            cell,
            calls,
            role,
            is_for_etcd,
            twins,
        }
    }

    fn plan(&self) -> Plan {
        let [call, change, state, phase, ..] = self.cell.values();
        let network = NetworkSpec {
            latency_ms: RandomRange { low: 1, high: 4 },
            ..NetworkSpec::default()
        };
        let mut plan = Plan {
            name: self.cell.name(),
            why: format!(
                "The call {call} meets the change {change} in the state {state} and the phase {phase}."
            ),
            seeds: Vec::new(),
            liveness: Some(liveness()),
            setup: self.setup(),
            faults: self.faults(),
            ..empty_plan(FuzzProfile::Auth, 0, self.cluster(), network)
        };
        (plan.race.from, plan.race.until) = match self.cell.has_call_first() {
            true => (
                Some(labels::CALL.to_owned()),
                Some(labels::CHANGE.to_owned()),
            ),
            false => (
                Some(labels::CHANGE.to_owned()),
                Some(labels::CALL.to_owned()),
            ),
        };
        plan.race.holds = self.holds();
        let mut admin = new_client("admin", LEADER, self.admin_steps());
        admin.retry = true;
        plan.clients = vec![
            admin,
            new_client("alice", self.member(), self.caller_steps()),
        ];
        plan.clients.extend(
            self.bystander_steps()
                .map(|steps| new_client("bob", self.member(), steps)),
        );
        for (client, user) in plan.clients.iter_mut().zip(["alice", "alice", "bob"]) {
            client.certificate =
                (self.cell.credential == Credential::Certificate).then(|| user.to_owned());
        }
        if self.cell.change.kind == ChangeKind::TokenExpired && self.jwt().is_none() {
            plan.tokens.ttl_ms = SIMPLE_TTL_MS;
        }
        if self.cell.change.kind == ChangeKind::TokenEvicted {
            // Root has two tokens, and the other two users have one each. The table is full after the change.
            let per_user = u64::from(TOKENS_PER_USER);
            (plan.tokens.per_user_max, plan.tokens.total_max) = (per_user, per_user + 4);
        }
        if !self.is_for_etcd {
            self.vary(&mut plan);
        } else if plan.cluster.spares > 0 {
            for client in &mut plan.clients {
                client.steps[0].when.after_ms = Some(exactly(ETCD_HEALTHY_MS));
            }
        }
        if self.cell.call.is_v2() {
            v2::translate(&mut plan);
        }
        plan
    }

    pub(super) fn starts_without_auth(&self) -> bool {
        self.cell.change.kind == ChangeKind::AuthEnabled
    }

    /// Whether the members have `--v2-auth=receiver`. With the bound, even they must know the change.
    pub(super) fn is_checked_by_receiver(&self) -> bool {
        let cell = &self.cell;
        let is_bounded = cell.staleness == Staleness::Bounded && cell.state == State::CutOff;
        cell.call.is_v2() && self.role == APP && is_bounded && cell.phase == Phase::After
    }

    pub(super) fn is_json(&self) -> bool {
        self.cell.transport == Transport::Json && !self.cell.call.is_v2()
    }

    pub(super) fn jwt(&self) -> Option<JwtConfig> {
        let (kind, credential) = (self.cell.change.kind, self.cell.credential);
        let ms = |it| RandomRange { low: it, high: it };
        let key_files = match (kind, credential) {
            (ChangeKind::KeyRemoved, _) => Some(JwtKeyRotationSchedule {
                after_ms: ms(ROTATION_DELAY_MS),
                ..Default::default()
            }),
            // A new key, and a file that is invalid for a moment, must change nothing.
            (_, Credential::ProviderToken) => Some(JwtKeyRotationSchedule {
                keep_old_ms: ms(60_000),
                half_written_percent: self.cell.rng("keys").one_of(&[0, 50]),
                ..Default::default()
            }),
            _ => None,
        };
        matches!(credential, Credential::Jwt | Credential::ProviderToken).then(|| JwtConfig {
            method: if key_files.is_some() {
                "EdDSA"
            } else {
                "HS256"
            }
            .to_owned(),
            ttl_s: if kind == ChangeKind::TokenExpired {
                JWT_TTL_S
            } else {
                300
            },
            key_files,
            ..JwtConfig::default()
        })
    }

    /// Returns a put that exceeds the quota, for a member that lacks a revocation. It must raise no alarm.
    pub(super) fn oversized_put(&self) -> Option<PlanStep> {
        let (cell, change) = (&self.cell, self.cell.change);
        let is_revoked = matches!(
            change.kind,
            ChangeKind::RoleRevoked | ChangeKind::RoleDeleted | ChangeKind::UserDeleted
        ) && !change.is_undone;
        let applies = is_revoked
            && self.role == APP
            && self.has_token()
            && !self.is_for_etcd
            && matches!(cell.state, State::Lagging | State::Distant);
        let put = || {
            PlanStep::plain(Op::put("b/k", "x".repeat(QUOTA_BYTES.into())))
                .with_token_of(labels::TOKEN)
        };
        applies.then(put)
    }

    fn cluster(&self) -> ClusterSpec {
        let needs_learner = matches!(
            self.cell.call.name,
            "member-add" | "member-remove" | "member-promote"
        );
        let mut cluster = ClusterSpec {
            spares: if needs_learner {
                2
            } else {
                u64::from(self.cell.state == State::Joined)
            },
            tls: self.cell.credential == Credential::Certificate,
            signed_tokens: self.jwt(),
            max_staleness_ms: match self.cell.staleness {
                Staleness::Default => None,
                Staleness::Bounded => Some(MaxStaleness::Ms(100)),
                Staleness::Unbounded => Some(MaxStaleness::Off),
            },
            ..ClusterSpec::default()
        };
        self.configure_state(&mut cluster);
        cluster
    }

    /// Sets what only Gatehouse has. The cell's name seeds the settings that no axis decides.
    fn vary(&self, plan: &mut Plan) {
        let (cell, rng) = (&self.cell, &mut self.cell.rng("settings"));
        let is_slow = cell.state == State::CutOff && rng.chance(0.3)
            || (cell.state, cell.staleness) == (State::Distant, Staleness::Default);
        let has_chunks =
            cell.phase == Phase::Open && self.calls.iter().any(|it| it.rpc == "RangeStream");
        #[rustfmt::skip]
        let tuning = [
            (has_chunks, "range_chunk_bytes", 1),
            // Otherwise the entries would wait on the connection, and arrive one by one.
            (self.catches_up_at_once(), "inflight_appends", 1),
            // The member then starts from its store, and not from its log.
            (cell.state == State::Restarted && rng.chance(0.7), "journal_records", 1),
            // The member catches up one entry at a time.
            (is_slow, "inflight_appends", 1),
            (is_slow, "append_bytes", 1),
            (rng.chance(0.5), "role_row_permissions", 2),
            (rng.chance(if cell.state == State::Lagging { 0.7 } else { 0.2 }), "watch_queue_changes", 1),
        ];
        let tuning = tuning.into_iter().filter(|it| it.0);
        plan.tuning
            .extend(tuning.map(|(_, name, value)| (name.to_owned(), value)));
        plan.cluster.audit = rng.chance(0.25).then_some(AuditLevel::Reads);
        for (name, share, chance) in [
            ("check-to-read", 0.25, 1.0),
            (DelayWindow::PREEMPTION, 0.1, 0.1),
        ] {
            let (name, ms) = (name.to_owned(), RandomRange { low: 0, high: 5 });
            plan.windows
                .extend(rng.chance(share).then_some(DelayWindow {
                    name,
                    member: None,
                    ms,
                    chance,
                }));
        }
        plan.cluster.quota_bytes = self.oversized_put().map(|_| QUOTA_BYTES.into());
        plan.cluster.v2_checked_by_receiver = self.is_checked_by_receiver();
        if cell.credential == Credential::SimpleToken && !self.is_json() && rng.chance(0.05) {
            // Without `--client-cert-auth`, a certificate names nobody.
            (plan.cluster.tls, plan.cluster.ignores_certificate_names) = (true, true);
            plan.clients[1].certificate = Some("root".to_owned());
        }
        // A restore must keep the users and roles, and end every token.
        if cell.call.rpc == "Snapshot" && matches!(cell.state, State::Leader | State::Follower) {
            plan.checks.push(ExtraCheck::Backups);
        }
    }

    fn setup(&self) -> Vec<PlanStep> {
        let (kind, is_v2) = (self.cell.change.kind, self.cell.call.is_v2());
        let has_alice = kind != ChangeKind::NewUser;
        let has_role = has_alice
            && !matches!(
                kind,
                ChangeKind::RoleGranted | ChangeKind::AuthEnabled | ChangeKind::AuthDisabled
            );
        let had_password = has_alice && self.cell.rng("password").chance(0.5);
        let first = [
            (true, add_user("root")),
            (
                has_alice,
                if had_password {
                    Op::UserAdd {
                        user: "alice".into(),
                        password: "alice-0".into(),
                    }
                } else {
                    add_user("alice")
                },
            ),
            // Otherwise the v2 API would create this role, and give it all keys.
            (is_v2, add_role("guest")),
            (![APP, "root"].contains(&self.role), add_role(self.role)),
        ];
        let kept = Vec::from_iter(
            self.twins
                .kept_roles()
                .take(if is_v2 { 1 } else { usize::MAX }),
        );
        let second = (kept
            .into_iter()
            .map(|role| (has_alice, grant_role("alice", role))))
        .chain([
            (has_role, grant_role("alice", self.role)),
            (!is_v2, grant_role("root", "root")),
        ])
        .chain([(had_password, change_password("alice", "alice-1"))]);
        let chosen = |ops: Vec<(bool, Op)>| {
            together(
                ops.into_iter()
                    .filter(|it| it.0)
                    .map(|it| PlanStep::plain(it.1)),
            )
        };
        let twins = if is_v2 {
            v2::setup()
        } else {
            self.twins.setup()
        };
        let enable = vec![(!self.starts_without_auth(), Op::AuthEnable {})];
        [
            self.state_setup(),
            chosen(first.into()),
            twins,
            chosen(second.collect()),
            chosen(enable),
        ]
        .concat()
    }

    fn holds(&self) -> Vec<Hold> {
        let (cell, rng) = (&self.cell, &mut self.cell.rng("holds"));
        let hold = |step: &str, at, until: &str, is| Hold {
            step: step.to_owned(),
            at,
            until: until.to_owned(),
            is,
            member_of: None,
        };
        let mut holds = Vec::new();
        for call in self.calls.iter().filter(|_| cell.has_call_first()) {
            let (label, points) = (&cell.label(labels::CALL, call), call.hold_points());
            let (stage, wait) = match (cell.phase, call.kind) {
                (Phase::Held, _) => (
                    CallStage::Checked,
                    Some((
                        rng.one_of(if *call == cell.call {
                            &points[..1]
                        } else {
                            &points
                        }),
                        labels::DONE,
                    )),
                ),
                (_, Kind::Chunks(at)) => (CallStage::Streaming, Some((at, labels::VISIBLE))),
                _ if call.is_v2() => (CallStage::Checked, None),
                (_, Kind::Waiter) => (CallStage::Committed, None),
                _ => (CallStage::Answered, None),
            };
            holds.push(hold(labels::BEGIN, HeldAt::Arrival, label, stage));
            holds.extend(wait.map(|(at, until)| hold(label, at, until, CallStage::Answered)));
        }
        holds
    }
}
