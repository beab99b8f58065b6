//! Range reads with filters and sorting, and the lookup of the key that holds a lock or leads an election.

use super::Keyspace;
use crate::record::{GetOptions, Op, Reply, ReturnedKeyValue, SortBy};
use crate::text::Text;

impl Keyspace {
    /// Executes a range read, and returns its response. The response header is not
    /// filled in. The response's `count` is the number of keys in the whole range, before the filters and the limit are
    /// applied.
    pub(in crate::model) fn get(&self, op: &Op) -> Reply {
        let Op::Get {
            key,
            range_end,
            limit,
            revision,
            count_only,
            options,
            ..
        } = op
        else {
            return Reply::default();
        };
        let (has_details, options) = (
            options.is_some(),
            options.as_deref().copied().unwrap_or_default(),
        );
        let at = if *revision > 0 { *revision } else { i64::MAX };
        let found = self.pairs(key, range_end, at);
        let count = i64::try_from(found.len()).unwrap_or(i64::MAX);
        let mut kvs = found;
        kvs.retain(|pair| !count_only && is_wanted(&options, pair));
        kvs.sort_by(|a, b| {
            let (a, b) = if options.descending { (b, a) } else { (a, b) };
            match options.sort_by {
                SortBy::Key => a.key.cmp(&b.key),
                SortBy::Version => a.version.cmp(&b.version),
                SortBy::CreateRevision => a.create_revision.cmp(&b.create_revision),
                SortBy::ModRevision => a.mod_revision.cmp(&b.mod_revision),
                SortBy::Value => a.value.cmp(&b.value),
            }
        });
        let wanted = kvs.len();
        if let Ok(most @ 1..) = usize::try_from(*limit) {
            kvs.truncate(most);
        }
        let mut kvs = Vec::from_iter(kvs.into_iter().cloned());
        if options.keys_only {
            kvs.iter_mut().for_each(|pair| pair.value = Text::default());
        }
        let current = kvs.iter().filter(|_| has_details && *revision == 0);
        Reply {
            leases: current.map(|pair| self.leases.of(&pair.key)).collect(),
            more: has_details && kvs.len() < wanted,
            kvs,
            count,
            ..Reply::default()
        }
    }

    /// Returns the key-value pair of the client that currently owns `name`. If `name` is a lock, the owner is the
    /// lock's holder. If `name` is an election of etcd's Election service, the owner is its leader.
    ///
    /// The owner's key is the oldest of the keys that start with `<name>/`.
    pub(crate) fn holder(&self, name: &str) -> Option<&ReturnedKeyValue> {
        self.holder_at(name, i64::MAX)
    }

    /// Returns the key-value pair of the client that owned `name` at `revision`. If `name` is a lock, the owner is the
    /// lock's holder. If `name` is an election of etcd's Election service, the owner is its leader.
    pub(crate) fn holder_at(&self, name: &str, revision: i64) -> Option<&ReturnedKeyValue> {
        let queue = self.pairs(&format!("{name}/"), &format!("{name}0"), revision);
        queue.into_iter().min_by_key(|pair| pair.create_revision)
    }
}

fn is_wanted(options: &GetOptions, pair: &ReturnedKeyValue) -> bool {
    let is_above = |revision: i64, highest: i64| highest != 0 && revision > highest;
    pair.mod_revision >= options.min_mod_revision
        && pair.create_revision >= options.min_create_revision
        && !is_above(pair.mod_revision, options.max_mod_revision)
        && !is_above(pair.create_revision, options.max_create_revision)
}
