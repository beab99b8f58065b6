//! Generates *shapes*: requests whose decision depends on one item, in every place that a request has for it. Each shape is
//! followed by a twin that differs in one respect, so that a remembered or shared decision shows.

use super::callers::OTHER_SESSIONS;
use super::{APP, LEASES, LONG_KEYS, OWN_LEASES, Twins};
use crate::fuzz::choices::WeightedChoices;
use crate::fuzz::ops::{
    add_role, add_user, change_password, grant_permission, grant_role, plain_watch,
    revoke_permission, revoke_role,
};
use crate::plan::PlanStep;
use crate::rng::Rng;
use gatehouse_judge::has_duplicate_key;
use gatehouse_judge::record::{Compare, CompareTargetValue, GetOptions, GrantKind, Op};

type Target = (&'static str, &'static str);

/// Keys and ranges, in families that look alike.
#[rustfmt::skip]
const TARGETS: [&[Target]; 10] = [
    &[("b/k", ""), ("B/k", ""), ("b/m", ""), ("b/p", ""), ("c/k", "")],
    &[("b/k", ""), ("b/k", "b0"), ("b/k", "b1"), ("b/k", "b1\0"), ("b/k", "d0"), ("b/k", "\0")],
    &[("b/m", "b/p"), ("b/m", "b/q"), ("b/l", "b/p"), ("b0", "b1"), ("b0", ""), ("b1", "")],
    &[("d/k", ""), ("d0", ""), ("d", ""), ("d/x", "d0"), ("d/x", "d0\0"), ("d/x", "e0"), ("d/k", "\0")],
    &[("e/k", ""), ("e/", "e0"), ("r/k", ""), ("w/k", ""), ("r/a", "r/l"), ("w/a", "w/l")],
    &[("r/k", ""), ("r/w", ""), ("r0", ""), ("r/k", "r0\0"), ("r/k", "r1"), ("w/k", ""), ("w/k", "w/l"), ("w/m", "w1")],
    &[(LONG_KEYS[0], ""), (LONG_KEYS[1], ""), (LONG_KEYS[0], LONG_KEYS[1])],
    &[("p/1", ""), ("p/1\0", ""), ("p/1", "p/1\0"), ("p/1", "p/2"), ("p/10", ""), ("p/3", "")],
    &[("y", ""), ("y", "\0"), ("x", "\0"), ("y", "z"), ("\0", "\0"), ("a/", "b0"), ("a", "b0")],
    // Empty ranges.
    &[("d/k", "d/k"), ("c/k", "c/k"), ("c/k", "b/k"), ("d/k", "c/k")],
];

/// Names of locks and elections. alice may read only some of the keys under the last.
const QUEUES: [&str; 7] = ["b/q", "d/q", "c/q", "r/q", "w/q", "e/q", "p"];

/// The way in which a shape uses its key, range or lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Use {
    Get,
    SerializableGet,
    Put,
    LeasedPut,
    Delete,
    Compare,
    /// The uses from here on cannot be part of a transaction.
    Watch,
    Lease,
    Queue,
    Administration,
}

/// The requests that a plan can have.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mix {
    /// Weight of the calls on users, roles and members. The others have 30 together.
    pub(crate) administration: u64,
    /// Whether auth stays on, so that a call that would harm the plan is certain to be denied.
    pub(crate) is_auth_on: bool,
    /// Whether the caller may hold `root` or a maintenance role.
    pub(crate) may_be_privileged: bool,
    /// A member makes only a few backups at a time.
    pub(crate) has_backups: bool,
    pub(crate) has_queues: bool,
    pub(crate) has_range_stream: bool,
    /// Whether other callers than the client's own user make some of the calls.
    pub(crate) has_sessions: bool,
}

#[derive(Clone, Copy, Debug)]
struct Shape {
    usage: Use,
    family: &'static [Target],
    target: Target,
    lease: i64,
    /// Selects among the options of the use, such as `prev_kv`.
    option: u64,
    /// Seed of the transaction around the item, or `None` for a request of its own.
    place: Option<u64>,
    session: Option<&'static str>,
}

impl Twins {
    /// Returns `pairs` shapes, each followed by its twin.
    pub(crate) fn shapes(&self, pairs: usize, mix: Mix, rng: &mut Rng) -> Vec<PlanStep> {
        let mut steps = Vec::new();
        for _ in 0..pairs {
            let first = self.draw_shape(mix, rng);
            let (other, mut twin) = (self.draw_shape(mix, rng), first);
            match (rng.between(1, 8), first.usage) {
                (1..=4, Use::Lease | Use::LeasedPut) => twin.lease = other.lease,
                (1..=4, _) => twin.target = rng.one_of(first.family),
                (5, _) => twin.option = other.option,
                (6, _) => twin.usage = other.usage,
                _ if mix.has_sessions => twin.session = first.session.xor(Some(other_session(rng))),
                _ => twin.place = other.place,
            }
            steps.extend([first, twin].map(|it| self.step(it, mix)));
        }
        steps
    }

    /// Returns `count` watches that listen for `for_ms`.
    pub(crate) fn open_watches(
        count: usize,
        for_ms: u64,
        mix: Mix,
        rng: &mut Rng,
    ) -> Vec<PlanStep> {
        #[rustfmt::skip]
        let targets = [
            ("b/k", ""), ("b/k", ""), ("b/m", ""), ("b/k", "b1"), ("b/m", "b/q"), ("b/m", "b/p"), ("d/k", ""), ("e/k", ""), ("p/1", ""),
        ];
        let watch = |_| {
            let (key, end) = rng.one_of(&targets);
            let mut watch = plain_watch(key, end, for_ms);
            (watch.options.prev_kv, watch.options.twin) = (rng.chance(0.3), rng.chance(0.2));
            let mut step = PlanStep::plain(Op::Watch(watch));
            let is_other = mix.has_sessions && rng.chance(0.3);
            step.when.session = is_other.then(|| other_session(rng).to_owned());
            step
        };
        (0..count).map(watch).collect()
    }

    fn draw_shape(&self, mix: Mix, rng: &mut Rng) -> Shape {
        let uses = [
            (4, Use::Get),
            (4, Use::SerializableGet),
            (4, Use::Put),
            (3, Use::LeasedPut),
            (4, Use::Delete),
            (3, Use::Compare),
            (3, Use::Watch),
            (3, Use::Lease),
            (2 * u64::from(mix.has_queues), Use::Queue),
            (mix.administration, Use::Administration),
        ];
        let family = rng.one_of(&TARGETS);
        Shape {
            usage: WeightedChoices::all_of(&uses).choose(rng),
            family,
            target: rng.one_of(family),
            lease: rng.one_of(&self.leases).0,
            option: rng.draw(),
            place: rng.chance(0.55).then(|| rng.draw()),
            session: (mix.has_sessions && rng.chance(0.15)).then(|| other_session(rng)),
        }
    }

    fn step(&self, shape: Shape, mix: Mix) -> PlanStep {
        let rng = &mut Rng::new(shape.option, crate::rng::RngPurpose::Plan(0));
        let is_root = shape.session == Some("root") || mix.may_be_privileged;
        let is_denied = mix.is_auth_on && !is_root;
        let op = match shape.usage {
            Use::Watch => watch(shape.target, rng),
            Use::Lease => lease_call(shape.lease, is_denied, rng),
            Use::Queue => queue_call(shape, rng),
            Use::Administration => self.administration(mix, is_denied, rng),
            Use::Compare => in_transaction(shape, None),
            _ => match (
                key_call(shape, mix.has_range_stream && shape.place.is_none(), rng),
                shape.place,
            ) {
                (op, None) => op,
                (op, Some(_)) => in_transaction(shape, Some(op)),
            },
        };
        let mut step = PlanStep::plain(op);
        step.when.session = shape.session.map(str::to_owned);
        step
    }

    /// Returns a call that changes nothing, or else one that the caller `is_denied`.
    fn administration(&self, mix: Mix, is_denied: bool, rng: &mut Rng) -> Op {
        let user = rng.one_of(&["alice", "bob", "root", self.user]);
        let role = rng.one_of(&[APP, "app2", "App", "root"]);
        let mut ops = vec![
            Op::UserGet { user: user.into() },
            Op::UserGet { user: user.into() },
            Op::RoleGet { role: role.into() },
            Op::RoleGet { role: role.into() },
            Op::UserList {},
            Op::RoleList {},
            Op::Status {},
            Op::Alarms {},
            Op::MemberList {
                serializable: rng.chance(0.5),
            },
            Op::HashKv {},
            Op::Hash {},
            Op::AlarmDisarm { of: 2 },
            Op::Compact { revision: 1 },
        ];
        ops.extend(mix.has_backups.then_some(Op::Snapshot {}));
        if mix.is_auth_on {
            // Not even root may do this.
            let root = || "root".into();
            ops.extend([
                Op::UserDelete { user: root() },
                Op::RoleDelete { role: root() },
                revoke_role("root", "root"),
            ]);
        }
        if is_denied {
            ops.extend([
                add_user("eve"),
                add_role("eve"),
                change_password(user, "eve-1"),
                grant_role(user, role),
                revoke_role(user, role),
                grant_permission(role, GrantKind::Read, "c/k", ""),
                revoke_permission(role, "d/", "d0"),
                Op::UserDelete { user: user.into() },
                Op::RoleDelete { role: role.into() },
                Op::AuthDisable {},
                Op::AuthEnable {},
                Op::AlarmRaise { of: 2 },
                Op::Defragment {},
                Op::MemberRemove { old: 2 },
                Op::MemberPromote { new: 2 },
                Op::MemberUpdate {
                    of: 2,
                    second_url: 9,
                },
            ]);
        }
        rng.pick(&ops).cloned().unwrap_or(Op::Status {})
    }
}

fn other_session(rng: &mut Rng) -> &'static str {
    WeightedChoices::all_of(&OTHER_SESSIONS.map(|(name, weight)| (weight, name))).choose(rng)
}

fn key_call(shape: Shape, may_stream: bool, rng: &mut Rng) -> Op {
    let (key, end) = shape.target;
    let written = if key < "b/" && key != "B/k" {
        "b/k"
    } else {
        key
    };
    let mut op = match shape.usage {
        Use::Put => Op::put(written, "s"),
        Use::LeasedPut => Op::leased_put(rng.one_of(&[written, "d/k", "w/k"]), "s", shape.lease),
        Use::Delete => Op::delete(written, end),
        _ => Op::get(key, end, 0),
    };
    match &mut op {
        Op::Put {
            prev_kv,
            value,
            lease,
            options,
            ..
        } => {
            *prev_kv = rng.chance(0.5);
            (options.ignore_value, options.ignore_lease) =
                (rng.chance(0.15), *lease == 0 && rng.chance(0.15));
            *value = if options.ignore_value { "" } else { "s" }.into();
        }
        Op::Delete { prev_kv, .. } => *prev_kv = rng.chance(0.6),
        Op::Get {
            serializable,
            limit,
            revision,
            count_only,
            in_parts,
            options,
            ..
        } => {
            *serializable = shape.usage == Use::SerializableGet;
            match rng.between(1, 8) {
                1 => *limit = 1,
                2 => *revision = 3,
                3 => *count_only = true,
                4 => *in_parts = may_stream,
                5 => options.insert(Box::<GetOptions>::default()).keys_only = true,
                _ => {}
            }
        }
        _ => {}
    }
    op
}

fn watch((key, end): Target, rng: &mut Rng) -> Op {
    let is_empty = end > "\0" && end <= key;
    let mut watch = plain_watch(key, if is_empty { "" } else { end }, 5);
    watch.start_revision = rng.one_of(&[0, 0, 2]);
    watch.options.prev_kv = rng.chance(0.2);
    (watch.options.no_put, watch.options.no_delete) = (rng.chance(0.15), rng.chance(0.15));
    Op::Watch(watch)
}

fn lease_call(lease: i64, is_denied: bool, rng: &mut Rng) -> Op {
    // alice may revoke a lease whose keys she can only write.
    let is_foreign = lease > LEASES[OWN_LEASES - 1].0 && lease != 16;
    match rng.between(1, 8) {
        1 => Op::Leases {},
        2 | 3 if is_foreign && is_denied => Op::LeaseRevoke { lease },
        2..=5 => Op::LeaseKeepAlive { lease },
        _ => Op::LeaseTimeToLive {
            lease,
            keys: rng.chance(0.85),
        },
    }
}

/// Returns a call on a lock or an election for which nobody else waits.
fn queue_call(shape: Shape, rng: &mut Rng) -> Op {
    let position = shape.family.iter().position(|it| *it == shape.target);
    let queue =
        QUEUES[(position.unwrap_or(0) + usize::from(shape.option.to_le_bytes()[0])) % QUEUES.len()];
    let (lease, value, elected) = (shape.lease, "s".into(), 0);
    let (name, own) = (
        queue.into(),
        format!("{queue}/{lease}-{}", shape.option % 10_000).into(),
    );
    match rng.between(1, 7) {
        1 => Op::Lock { name: own, lease },
        2 => Op::Campaign {
            name: own,
            lease,
            value,
        },
        3 => Op::Unlock { name, lease },
        4 => Op::Proclaim {
            name,
            lease,
            value,
            elected,
        },
        5 => Op::Resign {
            name,
            lease,
            elected,
        },
        6 => Op::Observe { name, for_ms: 30 },
        _ => Op::Leader { name },
    }
}

/// Puts `item`, or else a comparison of the shape's target, among items that alice may always use: first, last or between
/// them, in the branch that runs or in the other, and up to two levels deep.
fn in_transaction(shape: Shape, item: Option<Op>) -> Op {
    let rng = &mut Rng::new(
        shape.place.unwrap_or(shape.option),
        crate::rng::RngPurpose::Plan(1),
    );
    let is_local = shape.usage == Use::SerializableGet || item.is_none() && rng.chance(0.3);
    let compare = |(key, end): Target, operand| Compare {
        range_end: end.into(),
        ..Compare::equals(key, operand)
    };
    let mut subject = item;
    for _ in 0..rng.one_of(&[1, 1, 1, 2, 2, 3]) {
        let mut compares = Vec::from_iter((0..rng.between(0, 2)).map(|_| {
            let key = rng.one_of(&["d/k", "d/none", "r/k"]);
            compare((key, ""), CompareTargetValue::Version(0))
        }));
        let mut branches = [(); 2].map(|()| {
            Vec::from_iter((0..rng.one_of(&[0, 0, 1, 2])).map(|_| neighbour(shape, is_local, rng)))
        });
        let (branch, place) = (
            usize::from(rng.chance(0.5)),
            usize::from(rng.draw().to_le_bytes()[0]),
        );
        let mut plain = [Vec::new(), Vec::new()];
        match subject {
            Some(op) => {
                plain[branch].push(op.clone());
                branches[branch].insert(place % (branches[branch].len() + 1), op);
            }
            None => {
                use CompareTargetValue::{CreateRevision, Lease, ModRevision, Value, Version};
                let operands = [
                    Value("0".into()),
                    Version(0),
                    ModRevision(3),
                    CreateRevision(0),
                    Lease(0),
                ];
                let operand = rng.pick(&operands).cloned().unwrap_or(Version(0));
                compares.insert(place % (compares.len() + 1), compare(shape.target, operand));
            }
        }
        let txn = |[success, failure]: [Vec<Op>; 2]| Op::Txn {
            compare: compares.clone(),
            success,
            failure,
        };
        subject = Some(txn(branches))
            .filter(|it| !has_duplicate_key(it))
            .or_else(|| Some(txn(plain)));
    }
    subject.unwrap_or(Op::Status {})
}

/// Returns an operation beside the item of `shape`. It may use the item's first key, or another lease.
fn neighbour(shape: Shape, is_local: bool, rng: &mut Rng) -> Op {
    let (key, own) = (shape.target.0, format!("d/{}", rng.between(1, 9)));
    let mut op = match rng.between(1, if is_local { 3 } else { 7 }) {
        1 | 2 => Op::get("d/k", "", 0),
        3 => Op::get(key, "", 0),
        4 => Op::put(own, "n"),
        5 => Op::delete(own, ""),
        _ => Op::leased_put(own, "n", LEASES[1].0),
    };
    if let Op::Get { serializable, .. } = &mut op {
        *serializable = is_local;
    }
    op
}
