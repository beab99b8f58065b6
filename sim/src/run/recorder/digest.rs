//! Checks that the digest covers every stored field (P9). Members could otherwise differ in that field unnoticed.

use gatehouse::state::v2::{Path, V2EventAction, V2NodeContent, V2Row};
use gatehouse::state::{
    Alarm, AppliedEntry, MemberRole, PermissionKind, StateMeta, StoreWrite, digest_of_entry,
};
use std::mem::{Discriminant, discriminant};

/// Returns one copy of `$value` for each change, with the text of the change. A copy is unchanged if it does not match.
macro_rules! changed_copies {
    ($value:expr; $($pattern:pat => [$($change:expr),+],)+) => {
        [$($({
            let mut copy = $value.clone();
            match &mut copy {
                #[allow(unused_variables, reason = "a change uses only one of the pattern's names")]
                $pattern => { let _result = $change; }
                #[allow(unreachable_patterns, reason = "the pattern of a struct always matches")]
                _ => {}
            }
            (stringify!($change), copy)
        },)+)+]
    };
}

/// Changes each field of the first write of each kind in a run, and compares the digests.
#[derive(Default)]
pub(crate) struct DigestCheck {
    checked: Vec<(Discriminant<StoreWrite>, Option<Discriminant<V2Row>>)>,
    pub(crate) first_failure: Option<String>,
}

impl DigestCheck {
    pub(super) fn check(&mut self, entry: &AppliedEntry, meta: &StateMeta) {
        for write in &entry.writes {
            let kind = match write {
                StoreWrite::V2(row) => (discriminant(write), Some(discriminant(row))),
                // A new role has no permission to change.
                StoreWrite::Role(_, Some(grants)) if grants.is_empty() => continue,
                _ => (discriminant(write), None),
            };
            if self.first_failure.is_none() && !self.checked.contains(&kind) {
                self.checked.push(kind);
                self.first_failure = first_unnoticed_change(entry, write, meta).map(|change| {
                    let index = entry.index;
                    format!("the digest of entry {index} stays the same after `{change}`")
                });
            }
        }
    }
}

fn first_unnoticed_change(
    entry: &AppliedEntry,
    write: &StoreWrite,
    meta: &StateMeta,
) -> Option<&'static str> {
    let mut entry = entry.clone();
    let mut digest = |meta: &StateMeta, write: &StoreWrite| {
        entry.writes = vec![write.clone()];
        digest_of_entry(meta, &entry)
    };
    let original = digest(meta, write);
    // `docs/design.md`: "The **digest** is a running XXH3 of the index, outcome and writes of every applied entry."
    // Its other inputs are those below. They lack the compacted revision, and cannot change without a new format.
    let metas = changed_copies! { meta;
        meta => [meta.digest ^= 1, meta.kv_revision ^= 1, meta.auth_enabled ^= true, meta.auth_revision ^= 1,
            meta.generation ^= 1, meta.epoch_floor ^= 1],
    };
    let metas = metas.map(|(change, meta)| (change, meta, write.clone()));
    let writes = changed_writes(write).map(|(change, write)| (change, *meta, write));
    let mut copies = metas.into_iter().chain(writes);
    Some(
        copies
            .find(|(_, meta, write)| digest(meta, write) == original)?
            .0,
    )
}

fn changed_writes(write: &StoreWrite) -> impl Iterator<Item = (&'static str, StoreWrite)> {
    use StoreWrite::{Kv, KvGone, Lease, Member, Role, Token, User, V2};
    let copies = changed_copies! { write;
        Kv(at, _) | KvGone(at) => [at.main ^= 1, at.sub ^= 1],
        Kv(_, kv) => [kv.key = "?".into(), kv.value = "?".into(), kv.create_revision ^= 1, kv.version ^= 1,
            kv.lease ^= 1, kv.tombstone ^= true],
        User(name, _) | V2(V2Row::User(name, _)) => [*name = "?".into()],
        User(_, Some(user)) => [user.password.0 = "?".into(), user.no_password ^= true, user.roles.insert("?".into()),
            user.created_revision ^= 1, user.password_revision ^= 1],
        Role(name, _) | V2(V2Row::Role(name, _)) => [*name = "?".into()],
        Role(_, Some(grants)) => [grants.pop(), grants.first_mut().map(|grant| grant.kind = PermissionKind::Unknown(9)),
            grants.first_mut().map(|grant| grant.range.key = "?".into()),
            grants.first_mut().map(|grant| grant.range.range_end = "?".into())],
        Token(id, _) => [id.index ^= 1, id.prefix_hash[0] ^= 1],
        Token(_, Some(token)) => [token.user = "?".into(), token.epoch ^= 1, token.refresh_count ^= 1,
            token.refresh_index ^= 1],
        Lease(id, _) => [*id ^= 1],
        Lease(_, Some(lease)) => [lease.ttl ^= 1, lease.remaining_ttl ^= 1, lease.renewed_index ^= 1],
        Member(id, member) => [*id ^= 1, member.name.push('?'), member.peer_urls.push("?".into()),
            member.client_urls.push("?".into()), member.role = MemberRole::Removed, member.alarms.insert(Alarm::Corrupt)],
        V2(V2Row::Meta(v2)) => [v2.index ^= 1, v2.auth_enabled ^= true, v2.told_from ^= 1],
        V2(V2Row::Node(path, _)) => [*path = Path::root()],
        V2(V2Row::Node(_, Some(node))) => [node.content = V2NodeContent::Value("?".into()), node.created ^= 1,
            node.modified ^= 1, node.expires = Some(1)],
        V2(V2Row::User(_, Some(user))) => [user.password.0 = "?".into(), user.password_index ^= 1,
            user.roles.get_or_insert_default().push("?".into())],
        V2(V2Row::Role(_, Some(role))) => [role.read.get_or_insert_default().push("?".into()),
            role.write.get_or_insert_default().push("?".into())],
        V2(V2Row::Event(index, Some(event))) => [*index ^= 1, event.action = V2EventAction::Expire,
            event.path = Path::root(), event.node.created ^= 1, event.previous = Some(event.node.clone())],
    };
    copies.into_iter().filter(move |(_, copy)| copy != write)
}
