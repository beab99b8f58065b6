//! Workload topics that are a weighted mix of calls, made by root and by users with different permissions.

use super::accounts::{oddity, question, regrant};
use super::requests::{LEASES, Requests, lease_call};
use super::stage::{ANONYMOUS, Stage, after};
use crate::chance::Rng;
use crate::fuzz::admin_calls::AdminCalls;
use crate::fuzz::cast::{ORDINARY, login_as};
use crate::fuzz::menu::Menu;
use crate::fuzz::pollers::watch_with_progress;
use crate::plan::Members;
use gatehouse_judge::record::{Grant, GrantKind, Op};

use Kind::{
    Admin, Compact, Delete, Get, Glance, Lease, Login, Oddity, Put, Question, Regrant, Txn,
};

/// Time without faults after which the checker requires that pending effects, such as watch events, have happened, in
/// milliseconds.
const OVERDUE_MS: u64 = 2_300;

/// The kind of a call in a workload's mix.
#[derive(Clone, Copy)]
enum Kind {
    Put,
    Get,
    Delete,
    Txn,
    Compact,
    Glance,
    Lease,
    Login,
    Admin,
    Regrant,
    Question,
    Oddity,
}

/// Generates the calls of one focused plan.
struct Workload {
    requests: Requests,
    admin: AdminCalls,
}

impl Workload {
    /// Creates a generator in which the given fraction of the puts has a lease.
    fn new(leased: f64, rng: &mut Rng) -> Workload {
        Workload {
            requests: Requests::new(leased, rng),
            admin: AdminCalls::new(rng),
        }
    }

    /// Adds a client that makes `count` calls from `mix`. Root uses only up-to-date members, so that the lagging member
    /// has changes to miss.
    fn add(
        &mut self,
        stage: &mut Stage,
        user: &str,
        count: u64,
        mix: &[(u64, Kind)],
        rng: &mut Rng,
    ) {
        // A single member can serve twice as many calls for the same simulation cost.
        let count = if stage.plan.cluster.members == 1 {
            2 * count
        } else {
            count
        };
        let menu = Menu::all_of(mix);
        let ops = (0..count)
            .flat_map(|_| self.draw(menu.draw(rng), user, rng))
            .collect();
        let member = if user == "root" {
            stage.ahead()
        } else {
            stage.somewhere(rng)
        };
        stage.client(user, member, ops).retry = user == "root" || rng.chance(0.6);
    }

    /// Adds clients for two users who are not admins, and sometimes an anonymous client.
    fn users(&mut self, stage: &mut Stage, count: u64, mix: &[(u64, Kind)], rng: &mut Rng) {
        // Dave has no other role, so he can either only read or only write.
        let (role, kind) = (
            || "half".into(),
            rng.one_of(&[GrantKind::Read, GrantKind::Write]),
        );
        let grant = Grant {
            kind,
            key: "a".into(),
            range_end: "d".into(),
        };
        stage.prepare(Op::RoleAdd { role: role() });
        stage.prepare(Op::GrantPermission {
            role: role(),
            grant,
        });
        stage.prepare(Op::GrantRole {
            user: "dave".into(),
            role: role(),
        });
        for user in ["alice", rng.one_of(&["bob", "dave", "dave"])] {
            self.add(stage, user, count, mix, rng);
        }
        if rng.chance(0.3) {
            self.add(stage, ANONYMOUS, count / 2, mix, rng);
        }
    }

    fn draw(&mut self, kind: Kind, user: &str, rng: &mut Rng) -> Vec<Op> {
        let requests = &mut self.requests;
        vec![match kind {
            Put => requests.put(rng),
            Get => requests.get(true, rng),
            Delete => Requests::delete(rng),
            Txn => requests.txn(2, rng),
            Compact => requests.compact(rng),
            Glance => requests.watch(30, rng),
            Lease => lease_call(rng),
            Login => login_as(user),
            Question => question(rng),
            Admin => return self.admin.draw(rng),
            Regrant => return regrant(rng),
            Oddity => return oddity(rng),
        }]
    }
}

fn grant_leases(stage: &mut Stage, ttl: i64) {
    for lease in LEASES.into_iter().skip(1) {
        stage.prepare(Op::LeaseGrant { lease, ttl });
    }
}

/// Adds reads, writes and transactions, interleaved with compactions.
pub(super) fn keys(stage: &mut Stage, rng: &mut Rng) {
    grant_leases(stage, 60);
    let mut workload = Workload::new(0.2, rng);
    let mix = [
        (8, Put),
        (8, Get),
        (2, Delete),
        (8, Txn),
        (2, Compact),
        (1, Glance),
    ];
    workload.add(stage, "root", 30, &mix, rng);
    workload.add(stage, "boss", 10, &[(3, Get), (1, Regrant)], rng);
    workload.users(stage, 12, &mix, rng);
}

/// Adds changes to users and roles, made by admins and attempted by users without permission.
pub(super) fn accounts(stage: &mut Stage, rng: &mut Rng) {
    if rng.chance(0.5) {
        stage.prepare(Op::RoleAdd {
            role: "root".into(),
        });
    }
    let mut workload = Workload::new(0.0, rng);
    let mix = [(4, Admin), (3, Regrant), (3, Question), (3, Oddity)];
    workload.add(stage, "root", 16, &mix, rng);
    workload.add(stage, "boss", 6, &mix, rng);
    let mix = [
        (3, Put),
        (4, Get),
        (1, Delete),
        (3, Question),
        (2, Admin),
        (1, Oddity),
        (1, Login),
    ];
    workload.users(stage, 14, &mix, rng);
}

/// Adds leases that are shared by users with different permissions and expire during the run.
pub(super) fn leases(stage: &mut Stage, rng: &mut Rng) {
    grant_leases(stage, rng.number(1, 2));
    let mut workload = Workload::new(0.7, rng);
    let mix = [
        (7, Put),
        (2, Get),
        (1, Delete),
        (2, Txn),
        (10, Lease),
        (1, Regrant),
    ];
    workload.add(stage, "root", 22, &mix, rng);
    workload.users(stage, 13, &mix, rng);
    // No other client uses this lease, and its renewals race with its expiry.
    let lease = 9;
    let keeper = stage.client("root", stage.ahead(), Vec::new());
    keeper
        .steps
        .push(after(0, 1_000, Op::LeaseGrant { lease, ttl: 1 }));
    for _ in 0..rng.between(0, 2) {
        keeper
            .steps
            .push(after(950, 1_060, Op::LeaseKeepAlive { lease }));
    }
    if rng.chance(0.6) {
        // These leases are never renewed, and the run continues until they must have expired.
        let grants = (10..15).map(|lease| Op::LeaseGrant { lease, ttl: 2 });
        let witness = stage.client("root", stage.ahead(), grants.collect());
        let end = 3_000 + OVERDUE_MS;
        witness.steps.push(after(end, end, Op::Leases {}));
    }
}

/// Adds watches that stay open during writes, permission changes and compactions.
pub(super) fn watches(stage: &mut Stage, rng: &mut Rng) {
    grant_leases(stage, rng.number(1, 3));
    let mut workload = Workload::new(0.15, rng);
    let mix = [
        (10, Put),
        (3, Delete),
        (3, Txn),
        (rng.between(0, 2), Compact),
    ];
    let first = stage.plan.clients.len();
    workload.add(stage, "root", 24, &mix, rng);
    workload.add(
        stage,
        "root",
        rng.between(1, 4),
        &[(2, Admin), (1, Regrant)],
        rng,
    );
    workload.add(stage, "boss", 6, &[(1, Glance)], rng);
    let is_calm = stage.plan.faults.is_empty();
    let for_ms = stage.lasts_ms
        + if is_calm || rng.chance(0.6) {
            2 * OVERDUE_MS + 500
        } else {
            800
        };
    for user in ["root", "boss", "alice", "alice", rng.one_of(&ORDINARY)] {
        let watch = after(0, 400, workload.requests.watch(for_ms, rng));
        let watcher = stage.client(user, stage.somewhere(rng), Vec::new());
        watcher.steps.push(watch);
    }
    // This client moves from member to member, and resumes its watch each time.
    let everywhere = Members::Rotate((1..=stage.plan.cluster.members).collect());
    let mut resumed = after(0, 20, watch_with_progress(stage.lasts_ms / 5));
    (resumed.when.resume, resumed.when.repeat) = (true, Some(6));
    stage
        .client("root", everywhere, Vec::new())
        .steps
        .push(resumed);
    // The checker requires an event only if there was also no fault for a while before it, so start these clients late.
    for client in stage.plan.clients[first..].iter_mut().filter(|_| is_calm) {
        client.steps[0] = after(OVERDUE_MS, OVERDUE_MS, client.steps[0].op.clone());
    }
}

/// Adds reads of every kind that closely follow writes on other members, to detect stale reads.
pub(super) fn freshness(stage: &mut Stage, rng: &mut Rng) {
    let mut workload = Workload::new(0.0, rng);
    for _ in 0..2 {
        workload.add(stage, "root", 14, &[(10, Put), (1, Regrant)], rng);
    }
    for _ in 0..3 {
        let mix = [(5, Get), (2, Txn), (3, Question), (2, Lease), (1, Put)];
        workload.add(stage, "boss", 14, &mix, rng);
    }
}
