//! Users, roles, keys and leases in which everything has a *twin*: something that looks alike, but has other rights. A server that
//! confuses the two decides a call wrongly. [`shapes`] generates the requests.
//!
//! alice can lose the role `app`, and always keeps `app2`. bob, the bystander, holds both. A third user has a name like
//! that of alice or root, and holds only `App`.

mod callers;
mod shapes;

pub(crate) use shapes::Mix;

use super::ops::{add_role, add_user, grant_permission, grant_role, plain_put, plain_txn};
use super::steps::together;
use crate::plan::PlanStep;
use crate::rng::Rng;
use gatehouse_judge::record::GrantKind::{self, Read, Readwrite, Write};
use gatehouse_judge::record::Op;

pub(crate) const APP: &str = "app";

/// The main range of [`APP`]. No generated request writes below `b/`.
pub(crate) const APP_RANGE: (&str, &str) = ("a/", "b0");

/// Two keys that differ only after 64 bytes. Only the first is granted.
const LONG_KEYS: [&str; 2] = [
    "long/0123456789/0123456789/0123456789/0123456789/0123456789/0123/1",
    "long/0123456789/0123456789/0123456789/0123456789/0123456789/0123/2",
];

#[rustfmt::skip]
const GRANTS: [(&str, GrantKind, &str, &str); 18] = [
    (APP,    Readwrite, APP_RANGE.0, APP_RANGE.1),
    // The same start as the main range.
    (APP,    Read,      APP_RANGE.0, ""),
    // With `app2`, this allows both.
    (APP,    Read,      "e/", "e0"),
    (APP,    Readwrite, "p/1", ""),
    (APP,    Write,     "p/3", ""),
    // One range lies within the main range, and the next adjoins it.
    ("app2", Readwrite, "b/m", "b/p"),
    ("app2", Readwrite, "b0", "b1"),
    ("app2", Readwrite, "d/", "d0"),
    ("app2", Write,     "e/", "e0"),
    ("app2", Readwrite, LONG_KEYS[0], ""),
    ("app2", Read,      "r/", "r0"),
    // Single keys within that range and next to it.
    ("app2", Write,     "r/w", ""),
    ("app2", Readwrite, "r0", ""),
    ("app2", Write,     "w/", "w0"),
    // Only the first key of some written ranges can be read.
    ("app2", Read,      "w/a", ""),
    ("app2", Read,      "y", "\0"),
    // The gap between the ranges of the other two roles.
    ("App",  Readwrite, "c/", "c0"),
    ("App",  Read,      "b/", "b0"),
];

/// The keys of each lease. alice may always use the first two leases, and the third as long as she holds [`APP`]. Each other
/// one has a key that she may not read or not write: as its only, middle or last key.
const LEASES: [(i64, &[&str]); 8] = [
    (11, &[]),
    (12, &["d/l"]),
    (13, &["a/l", "d/m"]),
    (14, &["b0/l", "c/l", "d/n"]),
    (15, &["d/o", "d0"]),
    (16, &["w/l"]),
    (17, &["r/l"]),
    (18, &["A/l", "d/p"]),
];

/// Number of the [`LEASES`] that every plan has.
const OWN_LEASES: usize = 3;

/// The keys that have a value.
#[rustfmt::skip]
const KEYS: [&str; 13] = [
    "a/k", "b/k", "b/m", "b0", "c/k", "d/k", "e/k", LONG_KEYS[0], LONG_KEYS[1], "p/1", "r/k", "w/k", "y",
];

/// Roles without permissions, whose names look like those that allow more. etcd cannot have the last two.
const IDLE_ROLES: [&str; 7] = [
    "Root",
    "root2",
    "roo",
    "Gatehouse:backup",
    "compact",
    "gatehouse:maintain2",
    "gatehouse:",
];

/// The twins of one plan.
#[derive(Clone, Debug)]
pub(crate) struct Twins {
    /// The name of the third user.
    user: &'static str,
    /// Further roles of alice. Their number decides whether a member merges her roles.
    idle_roles: Vec<&'static str>,
    leases: Vec<(i64, &'static [&'static str])>,
}

impl Twins {
    pub(crate) fn draw(is_for_etcd: bool, rng: &mut Rng) -> Twins {
        let names = &IDLE_ROLES[..IDLE_ROLES.len() - 2 * usize::from(is_for_etcd)];
        let mut idle_roles = Vec::from_iter((0..rng.between(0, 2)).map(|_| rng.one_of(names)));
        idle_roles.dedup();
        let mut leases = Vec::from(&LEASES[..OWN_LEASES]);
        let count = rng.one_of(&[0, 2, 2, 2, 2]);
        leases.extend((0..count).map(|_| rng.one_of(&LEASES[OWN_LEASES..])));
        leases.dedup();
        Twins {
            user: rng.one_of(&["Alice", "alice2", "alic", "Root", "root2"]),
            idle_roles,
            leases,
        }
    }

    /// Leaves only the leases whose keys alice may read.
    pub(crate) fn remove_foreign_leases(&mut self) {
        self.leases.truncate(OWN_LEASES);
    }

    /// Returns the steps that create everything but root and alice, while auth is off.
    pub(crate) fn setup(&self) -> Vec<PlanStep> {
        let roles = [APP, "app2", "App"].into_iter();
        let roles = roles.chain(self.idle_roles.iter().copied()).map(add_role);
        let leases = self.leases.iter();
        let first = (roles.chain(["bob", self.user].map(add_user))).chain(
            leases
                .clone()
                .map(|&(lease, _)| Op::LeaseGrant { lease, ttl: 600 }),
        );
        let leased = leases
            .flat_map(|(lease, keys)| keys.iter().map(|key| Op::leased_put(*key, "0", *lease)));
        let holders = [("bob", APP), ("bob", "app2"), (self.user, "App")];
        let second = (GRANTS.into_iter())
            .map(|(role, kind, key, end)| grant_permission(role, kind, key, end))
            .chain(holders.map(|(user, role)| grant_role(user, role)))
            .chain([plain_txn(leased.collect()), write_all_keys("0")]);
        [
            together(first.map(PlanStep::plain)),
            together(second.map(PlanStep::plain)),
        ]
        .concat()
    }

    /// Returns the roles that alice holds beside the one that she can lose.
    pub(crate) fn kept_roles(&self) -> impl Iterator<Item = &'static str> {
        std::iter::once("app2").chain(self.idle_roles.iter().copied())
    }
}

/// Returns a transaction that gives every key a new value, so that a read from a later state shows.
pub(crate) fn write_all_keys(value: &str) -> Op {
    plain_txn(KEYS.map(|key| plain_put(key, value)).into())
}
