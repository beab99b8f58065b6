//! Generates calls from the whole v3 API for plans that run on real clusters. The generator ignores which user will
//! make a call. Each kind of call is therefore made both by users who have permission for it and by users who do not.

use super::admin::AdminCallGenerator;
use super::key_value::KeyValueCallGenerator;
use crate::fuzz::choices::WeightedChoices;
use crate::fuzz::initial_state::{KEYS, RANGES};
use crate::rng::Rng;
use gatehouse_judge::record::{Op, WatchOptions};

/// The lease IDs that the calls use.
pub(in crate::fuzz) const LEASES: [i64; 4] = [1, 2, 3, 4];

/// TTL of every generated lease, in seconds. It is longer than any plan runs, because on a real cluster the clients
/// cannot observe the moment at which a lease expires.
pub(in crate::fuzz) const LEASE_TTL_S: i64 = 600;

/// Name of the lock that the generated calls use. Its keys begin with `a/`, which lies in the key ranges of the
/// generated permissions.
const LOCK: &str = "a";
/// Name of the election that the generated calls use. Its keys begin with `b/`, which lies in the key ranges of the
/// generated permissions.
const ELECTION: &str = "b";

/// The kind of a generated v3 API call. Some kinds, such as `Lock`, produce a short sequence of calls.
#[derive(Clone, Copy)]
enum V3ApiCallKind {
    KeyValue,
    Put,
    /// A single key-value operation, nested inside one to three transactions. The permission check for that operation
    /// alone decides whether the whole call is allowed.
    Wrapped,
    Watch,
    Lease,
    Lock,
    Election,
    ClusterInfo,
    Auth,
    Maintenance,
    Membership,
}

const KIND_WEIGHTS: [(u64, V3ApiCallKind); 11] = [
    (4, V3ApiCallKind::KeyValue),
    (4, V3ApiCallKind::Put),
    (6, V3ApiCallKind::Wrapped),
    (3, V3ApiCallKind::Watch),
    (6, V3ApiCallKind::Lease),
    (1, V3ApiCallKind::Lock),
    (1, V3ApiCallKind::Election),
    (1, V3ApiCallKind::ClusterInfo),
    (1, V3ApiCallKind::Auth),
    (2, V3ApiCallKind::Maintenance),
    (1, V3ApiCallKind::Membership),
];

/// Generator of random calls from the whole v3 API, for one test plan. Each generator picks a random subset of the
/// kinds of calls when it is created, and produces only those kinds.
pub(in crate::fuzz) struct V3ApiCallGenerator {
    kinds: WeightedChoices<V3ApiCallKind>,
    key_value: KeyValueCallGenerator,
    admin: AdminCallGenerator,
    /// Member number of a machine that is not in the cluster. Generated calls such as MemberRemove target this machine
    /// instead of a real member, so that they leave the cluster unchanged.
    spare: u64,
    proclaimed_values: u64,
}

impl V3ApiCallGenerator {
    pub(in crate::fuzz) fn new(spare: u64, rng: &mut Rng) -> V3ApiCallGenerator {
        V3ApiCallGenerator {
            kinds: WeightedChoices::random_subset(&KIND_WEIGHTS, rng),
            key_value: KeyValueCallGenerator::new(rng),
            admin: AdminCallGenerator::new(rng),
            spare,
            proclaimed_values: 0,
        }
    }

    /// Generates one call, or a few calls that belong together.
    pub(in crate::fuzz) fn generate(&mut self, rng: &mut Rng) -> Vec<Op> {
        vec![match self.kinds.choose(rng) {
            V3ApiCallKind::KeyValue => self.key_value.generate(rng),
            V3ApiCallKind::Put => self.put(rng),
            V3ApiCallKind::Wrapped => self.wrapped(rng),
            V3ApiCallKind::Watch => watch(rng),
            V3ApiCallKind::Lease => lease_call(rng),
            V3ApiCallKind::Lock => return lock_calls(rng),
            V3ApiCallKind::Election => return self.election_calls(rng),
            V3ApiCallKind::ClusterInfo => cluster_info(rng),
            V3ApiCallKind::Auth => return self.auth_calls(rng),
            V3ApiCallKind::Maintenance => self.maintenance(rng),
            V3ApiCallKind::Membership => self.membership(rng),
        }]
    }

    /// Generates one random admin action on users or roles, and returns the calls that perform it.
    pub(in crate::fuzz) fn auth_calls(&self, rng: &mut Rng) -> Vec<Op> {
        self.admin.generate(rng)
    }

    /// Generates a put whose value is unique within the plan. Some puts attach their key to a lease.
    pub(in crate::fuzz) fn put(&mut self, rng: &mut Rng) -> Op {
        let mut put = self.key_value.put(rng);
        if let Op::Put { lease, .. } = &mut put
            && rng.chance(0.4)
        {
            *lease = rng.one_of(&LEASES);
        }
        put
    }

    fn wrapped(&mut self, rng: &mut Rng) -> Op {
        let mut op = if rng.chance(0.6) {
            self.put(rng)
        } else {
            self.key_value.generate(rng)
        };
        if let Op::Get { in_parts, .. } = &mut op {
            *in_parts = false;
        }
        for _ in 0..rng.one_of(&[1, 1, 1, 2, 2, 3]) {
            let (success, failure) = match rng.chance(0.85) {
                true => (vec![op], Vec::new()),
                false => (Vec::new(), vec![op]),
            };
            op = Op::Txn {
                compare: Vec::new(),
                success,
                failure,
            };
        }
        op
    }

    fn election_calls(&mut self, rng: &mut Rng) -> Vec<Op> {
        let (name, lease, elected) = (|| ELECTION.into(), rng.one_of(&LEASES), 0);
        let mut value = || {
            self.proclaimed_values += 1;
            format!("e{}", self.proclaimed_values).into()
        };
        let mut calls = vec![
            Op::Campaign {
                name: name(),
                lease,
                value: value(),
            },
            Op::Proclaim {
                name: name(),
                lease,
                value: value(),
                elected,
            },
            Op::Leader { name: name() },
            Op::Observe {
                name: name(),
                for_ms: 20,
            },
        ];
        calls.retain(|_| rng.chance(0.5));
        calls.push(Op::Resign {
            name: name(),
            lease,
            elected,
        });
        calls
    }

    fn maintenance(&self, rng: &mut Rng) -> Op {
        match rng.between(1, 10) {
            1..=3 => Op::Compact {
                revision: rng.between_i64(2, 12),
            },
            4 | 5 => Op::AlarmDisarm { of: self.spare },
            6 => Op::MoveLeader { to: self.spare },
            7 => Op::Hash {},
            8 => Op::HashKv {},
            9 => Op::Snapshot {},
            _ => Op::Defragment {},
        }
    }

    fn membership(&self, rng: &mut Rng) -> Op {
        match rng.between(1, 3) {
            1 => Op::MemberAdd {
                new: self.spare,
                learner: true,
            },
            2 => Op::MemberPromote { new: self.spare },
            _ => Op::MemberRemove { old: self.spare },
        }
    }
}

/// Generates a watch on a key, a range, or all keys from some key onwards.
fn watch(rng: &mut Rng) -> Op {
    let (key, range_end) = match rng.between(1, 4) {
        1 => (rng.one_of(&KEYS), ""),
        2 => (rng.one_of(&KEYS), "\0"),
        _ => rng.one_of(&RANGES),
    };
    let (key, range_end) = (key.into(), range_end.into());
    let start_revision = if rng.chance(0.5) {
        rng.between_i64(2, 10)
    } else {
        0
    };
    let for_ms = rng.between(20, 100);
    let options = WatchOptions {
        no_put: rng.chance(0.05),
        no_delete: rng.chance(0.1),
        prev_kv: rng.chance(0.3),
        ..WatchOptions::default()
    };
    if options == WatchOptions::default() {
        return Op::Watch {
            key,
            range_end,
            start_revision,
            for_ms,
        };
    }
    Op::WatchWith {
        key,
        range_end,
        start_revision,
        for_ms,
        options,
    }
}

fn lease_call(rng: &mut Rng) -> Op {
    let lease = rng.one_of(&LEASES);
    match rng.between(1, 10) {
        1 | 2 => Op::LeaseGrant {
            lease,
            ttl: LEASE_TTL_S,
        },
        3 => Op::LeaseRevoke { lease },
        4 | 5 => Op::LeaseKeepAlive { lease },
        6 => Op::Leases {},
        _ => Op::LeaseTimeToLive {
            lease,
            keys: rng.chance(0.8),
        },
    }
}

fn lock_calls(rng: &mut Rng) -> Vec<Op> {
    let (name, lease) = (|| LOCK.into(), rng.one_of(&LEASES));
    let mut calls = vec![Op::Lock {
        name: name(),
        lease,
    }];
    if rng.chance(0.85) {
        calls.push(Op::Unlock {
            name: name(),
            lease,
        });
    }
    calls
}

fn cluster_info(rng: &mut Rng) -> Op {
    match rng.between(1, 3) {
        1 => Op::Status {},
        2 => Op::Alarms {},
        _ => Op::MemberList {
            serializable: rng.chance(0.5),
        },
    }
}
