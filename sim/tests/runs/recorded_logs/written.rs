//! The logs that are written by hand, because the matrix and the scenarios lack their entries.

use gatehouse::state::v2::{KeyWrite, V2WriteConditions, V2WriteMethod};
use gatehouse::state::*;

/// The name of a log, its number of members, its first cluster version, and the operations that the cluster proposes.
pub(super) type WrittenLog = (&'static str, u64, Version, Vec<Op>);

pub(super) fn all() -> [WrittenLog; 7] {
    let restored = vec![
        Op::SkipRevisions(1 << 40),
        Op::SkipRevisions(1 << 41),
        Op::Compact(2),
    ];
    [
        ("flags", 3, Version::OLDEST, flags()),
        ("restored", 1, Version::CURRENT, restored),
        ("rejections", 1, Version::CURRENT, rejections()),
        ("transactions", 1, Version::CURRENT, transactions()),
        ("costly", 1, Version::CURRENT, costly_transactions()),
        ("many-roles", 1, Version::CURRENT, many_roles()),
        ("v2-writes", 1, Version::CURRENT, v2_writes()),
    ]
}

/// Entries that need a flag or a request which plans do not have.
#[rustfmt::skip]
fn flags() -> Vec<Op> {
    let write = KeyWrite::new(V2WriteMethod::Put, v2::Path::new("/a").unwrap());
    let corrupt = |active| Op::Member(MemberOp::Alarm(AlarmChange { id: 1, alarm: Alarm::Corrupt, active }));
    let operations = [
        Op::LeaseGrant(LeaseGrant { id: 1, ttl: 600 }), Op::LeaseCheckpoint(vec![(1, 300), (2, 300)]), Op::LeaseRenew(1),
        v2_op(v2::Op::Write(KeyWrite { expires: Some(2), ..write })), v2_op(v2::Op::Expire(1)), v2_op(v2::Op::Expire(2)),
        Op::Member(add_member(4, false)), unchecked(add_member(5, false)), unchecked(add_member(6, true)),
        unchecked(MemberOp::Promote(6)), unchecked(MemberOp::Remove(2)),
        corrupt(true), Op::LeaseRevoke(1), corrupt(false), Op::LeaseRevoke(1),
    ];
    [&[Op::ClusterVersion(Version::CURRENT)], &enable_auth()[..], &operations].concat()
}

#[rustfmt::skip]
fn rejections() -> Vec<Op> {
    let grant = |ttl| Op::LeaseGrant(LeaseGrant { id: 1, ttl });
    let login = Op::Authenticate(Authenticate {
        user: "nobody".into(), epoch: 0, kind: TokenKind::Simple, prefix_hash: [0; 32], limits: TokenLimits::default(),
    });
    vec![
        login.clone(), add_user("root"), Op::AuthEnable, Op::UserGrantRole("root".into(), "root".into()), Op::AuthEnable, login,
        Op::UserAdd(UserAdd { name: "u".into(), password: PasswordHash("hash".into()), no_password: false }),
        Op::UserChangePassword("u".into(), PasswordHash("gatehouse: malformed hash".into())),
        Op::RoleAdd("".into()), Op::RoleAdd("r".into()), Op::RoleGrantPermission("r".into(), None),
        grant(i64::MAX), grant(600), grant(600),
        Op::Member(MemberOp::Remove(9)), unchecked(add_member(1, false)), unchecked(MemberOp::Remove(1)),
    ]
}

/// Every comparison, and every option of a read. One user may read only the first key, and another both.
#[rustfmt::skip]
fn transactions() -> Vec<Op> {
    use CompareOperator::{Equal, Greater, Less, NotEqual};
    let put = |key: &'static str, lease| Op::Put(Put { key: key.into(), value: format!("{lease}").into(), lease, ..Put::default() });
    let grant = |id| Op::LeaseGrant(LeaseGrant { id, ttl: 600 });
    let (one, both) = (range("a", ""), range("a", "c"));
    let mut operations = [&enable_auth()[..], &[add_user("one"), add_user("both")],
        &give("one", "one", one.clone()), &give("both", "both", both.clone()),
        &[grant(2), grant(3), put("a", 2), put("b", 3), put("b", 3)]].concat();
    for number in 1..=3 {
        let operands = [CompareOperand::Version(number - 1), CompareOperand::Create(number), CompareOperand::Mod(number),
            CompareOperand::Value(number.to_string().into()), CompareOperand::Lease(number)];
        for operand in operands {
            for relation in [Equal, Greater, Less, NotEqual] {
                operations.extend([&one, &both].map(|range| Op::Txn(Txn {
                    compares: vec![Compare { range: range.clone(), relation, operand: operand.clone() }], ..Txn::default()
                })));
            }
        }
    }
    let all = || Range { range: both.clone(), ..Range::default() };
    let filters = [(3, 0), (0, 2)].into_iter()
        .flat_map(|bounds| [Range { mod_revision: bounds, ..all() }, Range { create_revision: bounds, ..all() }]);
    let targets = [SortTarget::Key, SortTarget::Version, SortTarget::Create, SortTarget::Mod, SortTarget::Value];
    let sorted = targets.map(|target| Range { sort: Some((target, SortOrder::Descend)), limit: 1, ..all() });
    let others = [Range { count_only: true, ..all() }, Range { keys_only: true, ..all() }, Range { revision: 2, ..all() }];
    let reads = filters.chain(sorted).chain(others);
    operations.extend(reads.map(|read| Op::Txn(Txn { success: vec![TxnOp::Range(read)], ..Txn::default() })));
    operations
}

/// The last transaction that may be applied, and the first that loads too much. Each key counts 256 bytes beside its own.
#[rustfmt::skip]
fn costly_transactions() -> Vec<Op> {
    let put = |number: u16| TxnOp::Put(Put { key: format!("{number:03}").into(), ..Put::default() });
    let compare = Compare { range: range("0", ":"), relation: CompareOperator::Greater, operand: CompareOperand::Version(0) };
    let comparing = |times| Op::Txn(Txn { compares: vec![compare.clone(); times], ..Txn::default() });
    vec![Op::Txn(Txn { success: (0..1_000).map(put).collect(), ..Txn::default() }), comparing(1_036), comparing(1_037)]
}

/// A user gains and loses so many roles that the state merges their keys, and the digest no longer lists them.
fn many_roles() -> Vec<Op> {
    let name = |number: u8| format!("{number:02}");
    let put = |number| {
        Op::Put(Put {
            key: name(number).into(),
            ..Put::default()
        })
    };
    let mut operations = [&enable_auth()[..], &[add_user("u")]].concat();
    for number in 0..66 {
        operations.extend(give("u", &name(number), range(&name(number), "")));
    }
    for number in 0..65 {
        operations.push(Op::UserRevokeRole("u".into(), name(number).into()));
        if number % 16 == 0 {
            operations.extend([put(number), put(number + 1)]);
        }
    }
    operations
}

/// Each method with each option and condition, for a key and a directory.
#[rustfmt::skip]
fn v2_writes() -> Vec<Op> {
    let write = |method, path| KeyWrite { value: "v".into(), ..KeyWrite::new(method, v2::Path::new(path).unwrap()) };
    let changes: [fn(&mut KeyWrite); 9] = [
        |_| (), |it| it.directory = true, |it| it.recursive = true, |it| (it.refresh, it.expires) = (true, Some(9)),
        |it| it.conditions.exists = Some(true), |it| it.conditions.exists = Some(false),
        |it| it.conditions.value = "v".into(), |it| it.conditions.value = "other".into(),
        |it| it.conditions = V2WriteConditions { index: 1, ..V2WriteConditions::default() },
    ];
    let mut writes = Vec::new();
    for method in [V2WriteMethod::Put, V2WriteMethod::Post, V2WriteMethod::Delete] {
        for change in changes {
            let mut changed = ["/d/k", "/d"].map(|path| write(method, path));
            changed.iter_mut().for_each(change);
            let reset = KeyWrite { recursive: true, ..write(V2WriteMethod::Delete, "/d") };
            writes.extend([reset, write(V2WriteMethod::Put, "/d/k")].into_iter().chain(changed));
        }
    }
    Vec::from_iter(writes.into_iter().map(|write| v2_op(v2::Op::Write(write))))
}

fn enable_auth() -> [Op; 3] {
    let grant = Op::UserGrantRole("root".into(), "root".into());
    [add_user("root"), grant, Op::AuthEnable]
}

fn add_user(name: &str) -> Op {
    Op::UserAdd(UserAdd {
        name: name.into(),
        password: PasswordHash::default(),
        no_password: true,
    })
}

/// Gives `user` a new role that may read and write `range`.
fn give(user: &str, role: &str, range: KeyAndRangeEnd) -> [Op; 3] {
    let kind = PermissionKind::ReadWrite;
    [
        Op::RoleAdd(role.into()),
        Op::RoleGrantPermission(role.into(), Some(Permission { kind, range })),
        Op::UserGrantRole(user.into(), role.into()),
    ]
}

fn range(key: &str, range_end: &str) -> KeyAndRangeEnd {
    KeyAndRangeEnd {
        key: key.to_owned().into(),
        range_end: range_end.to_owned().into(),
    }
}

fn add_member(id: u64, learner: bool) -> MemberOp {
    MemberOp::Add(MemberAdd {
        id,
        peer_urls: vec![format!("http://n{id}")],
        learner,
    })
}

fn unchecked(op: MemberOp) -> Op {
    Op::Member(MemberOp::Unchecked(Box::new(op)))
}

fn v2_op(op: v2::Op) -> Op {
    let caller = v2::Caller::Guest;
    Op::V2(Box::new(v2::Command { caller, op }))
}
