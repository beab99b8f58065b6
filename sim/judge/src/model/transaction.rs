//! Executes key-value calls that may write. All changes of one call have the same revision, and later operations in the
//! call see the earlier ones.

use super::keyspace::Keyspace;
use crate::record::{
    Compare, CompareOperatorKind, CompareTargetValue, Op, Reply, ReturnedKeyValue,
};
use crate::text::Text;

/// A key-value call that is being executed against the keyspace.
pub(super) struct KeyspaceTxn<'a> {
    keys: &'a mut Keyspace,
    /// The revision that all writes of this call get.
    revision: i64,
    changed: bool,
}

/// Records which branch a transaction takes, and which branches its nested transactions take.
///
/// `succeeded` is true for the success branch. `inner` has one element for each operation of the taken branch. An
/// element is empty unless its operation is a nested transaction.
#[derive(Default)]
struct ExecutedTxnBranches {
    succeeded: bool,
    inner: Vec<ExecutedTxnBranches>,
}

impl Keyspace {
    /// Starts to execute a key-value call. The call's writes will get the revision that follows the current one.
    pub(super) fn begin(&mut self) -> KeyspaceTxn<'_> {
        let revision = self.revision() + 1;
        KeyspaceTxn {
            keys: self,
            revision,
            changed: false,
        }
    }

    /// Whether all of a transaction's comparisons are true in the current state.
    pub(super) fn holds(&self, compares: &[Compare]) -> bool {
        compares.iter().all(|compare| {
            let pairs = self.pairs(&compare.key, &compare.range_end, i64::MAX);
            if pairs.is_empty() {
                // A missing key has 0 for its version, revisions and lease. It has no value, not even an empty one, so
                // value comparisons fail.
                return !matches!(compare.operand, CompareTargetValue::Value(_))
                    && self.satisfies(&ReturnedKeyValue::default(), compare);
            }
            pairs.iter().all(|pair| self.satisfies(pair, compare))
        })
    }

    fn satisfies(&self, pair: &ReturnedKeyValue, compare: &Compare) -> bool {
        let (relation, operand) = (compare.operator, &compare.operand);
        let order = match operand {
            CompareTargetValue::Value(value) => pair.value.cmp(value),
            CompareTargetValue::Version(version) => pair.version.cmp(version),
            CompareTargetValue::ModRevision(revision) => pair.mod_revision.cmp(revision),
            CompareTargetValue::CreateRevision(revision) => pair.create_revision.cmp(revision),
            CompareTargetValue::Lease(lease) => self.leases.of(&pair.key).cmp(lease),
        };
        match relation {
            CompareOperatorKind::Equals => order.is_eq(),
            CompareOperatorKind::Differs => order.is_ne(),
            CompareOperatorKind::Greater => order.is_gt(),
            CompareOperatorKind::Less => order.is_lt(),
        }
    }

    fn path(&self, op: &Op) -> ExecutedTxnBranches {
        let Op::Txn {
            compare,
            success,
            failure,
        } = op
        else {
            return ExecutedTxnBranches::default();
        };
        let succeeded = self.holds(compare);
        let branch = if succeeded { success } else { failure };
        let inner = branch.iter().map(|op| self.path(op)).collect();
        ExecutedTxnBranches { succeeded, inner }
    }
}

impl KeyspaceTxn<'_> {
    /// Whether the call has written anything.
    pub(super) fn changed(&self) -> bool {
        self.changed
    }

    /// Executes one operation and returns its response. The response header is not filled in.
    ///
    /// If the operation is a transaction, all of its comparisons are evaluated before its first write. This includes
    /// the comparisons of nested transactions. etcd does the same in `compareToPath`, in
    /// `server/etcdserver/txn/txn.go`.
    pub(super) fn run(&mut self, op: &Op) -> Reply {
        let path = self.keys.path(op);
        self.run_on_path(op, &path)
    }

    fn run_on_path(&mut self, op: &Op, path: &ExecutedTxnBranches) -> Reply {
        match op {
            _ if op.is_get() => self.keys.get(op),
            Op::Put {
                key,
                value,
                prev_kv,
                lease,
                options,
            } => {
                let kept = self.keys.pair(key).filter(|_| options.ignore_value);
                let value = kept.map_or(value, |pair| &pair.value).clone();
                let lease = if options.ignore_lease {
                    self.keys.leases.of(key)
                } else {
                    *lease
                };
                let reply = self.put(key, &value, *prev_kv);
                self.keys.leases.attach(key, lease);
                reply
            }
            Op::Delete {
                key,
                range_end,
                prev_kv,
            } => self.delete(key, range_end, *prev_kv),
            Op::Txn {
                success, failure, ..
            } => {
                let succeeded = path.succeeded;
                let branch = if succeeded { success } else { failure };
                let steps = branch.iter().zip(&path.inner);
                let responses = steps.map(|(op, path)| self.run_on_path(op, path)).collect();
                Reply {
                    succeeded: Some(succeeded),
                    responses,
                    ..Reply::default()
                }
            }
            _ => Reply::default(),
        }
    }

    fn put(&mut self, key: &Text, value: &Text, prev_kv: bool) -> Reply {
        let previous = self.keys.pair(key).cloned();
        let pair = ReturnedKeyValue {
            key: key.clone(),
            value: value.clone(),
            create_revision: previous
                .as_ref()
                .map_or(self.revision, |previous| previous.create_revision),
            mod_revision: self.revision,
            version: previous.as_ref().map_or(0, |previous| previous.version) + 1,
        };
        self.keys.write(key, self.revision, Some(pair));
        self.changed = true;
        let kvs = previous.into_iter().filter(|_| prev_kv).collect();
        Reply {
            kvs,
            ..Reply::default()
        }
    }

    pub(super) fn delete(&mut self, key: &str, range_end: &str, prev_kv: bool) -> Reply {
        let found = self.keys.pairs(key, range_end, i64::MAX);
        let deleted: Vec<ReturnedKeyValue> = found.into_iter().cloned().collect();
        for pair in &deleted {
            self.keys.write(&pair.key, self.revision, None);
            self.changed = true;
        }
        let count = i64::try_from(deleted.len()).unwrap_or(i64::MAX);
        let kvs = if prev_kv { deleted } else { Vec::new() };
        Reply {
            kvs,
            count,
            ..Reply::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(key: &str, value: &str) -> Op {
        Op::Put {
            key: key.into(),
            value: value.into(),
            prev_kv: true,
            lease: 0,
            options: Default::default(),
        }
    }

    fn get(key: &str, revision: i64) -> Op {
        Op::Get {
            key: key.into(),
            range_end: Text::default(),
            serializable: false,
            limit: 0,
            revision,
            count_only: false,
            in_parts: false,
            options: None,
        }
    }

    fn delete(key: &str, range_end: &str) -> Op {
        Op::Delete {
            key: key.into(),
            range_end: range_end.into(),
            prev_kv: true,
        }
    }

    fn pair(
        value: &str,
        create_revision: i64,
        mod_revision: i64,
        version: i64,
    ) -> ReturnedKeyValue {
        ReturnedKeyValue {
            key: "a".into(),
            value: value.into(),
            create_revision,
            mod_revision,
            version,
        }
    }

    #[test]
    fn key_versions_and_revisions_are_numbered_as_in_etcd() {
        let mut keys = Keyspace::default();
        assert_eq!(keys.perform(&put("a", "1")).kvs, []);
        assert_eq!(keys.perform(&put("a", "2")).kvs, [pair("1", 2, 2, 1)]);
        assert_eq!(keys.look_up(&get("a", 0)).kvs, [pair("2", 2, 3, 2)]);
        assert_eq!(keys.look_up(&get("a", 2)).kvs, [pair("1", 2, 2, 1)]);
        let deleted = keys.perform(&delete("a", "b"));
        assert_eq!((deleted.count, deleted.revision), (1, 4));
        assert_eq!(
            keys.perform(&delete("a", "b")).revision,
            4,
            "nothing deleted"
        );
        keys.perform(&put("a", "3"));
        assert_eq!(keys.look_up(&get("a", 0)).kvs, [pair("3", 5, 5, 1)]);
        assert_eq!(keys.look_up(&get("a", 4)).kvs, []);
    }

    #[test]
    fn transaction_writes_at_one_revision_and_reads_its_own_writes() {
        let mut keys = Keyspace::default();
        keys.perform(&put("a", "1"));
        let compare = Compare::equals("a", CompareTargetValue::Value("1".into()));
        let txn = Op::Txn {
            compare: vec![compare],
            success: vec![put("a", "2"), get("a", 0), put("b", "2")],
            failure: vec![delete("a", "")],
        };
        let reply = keys.perform(&txn);
        assert_eq!((reply.succeeded, reply.revision), (Some(true), 3));
        assert_eq!(reply.responses[1].kvs, [pair("2", 2, 3, 2)]);
        let reply = keys.perform(&txn);
        assert_eq!((reply.succeeded, reply.revision), (Some(false), 4));
        assert_eq!(reply.responses[0].kvs, [pair("2", 2, 3, 2)]);
    }

    #[test]
    fn comparison_in_a_nested_txn_does_not_see_writes_of_the_outer_txn() {
        let mut keys = Keyspace::default();
        keys.perform(&put("a", "1"));
        let inner = |value: &str| Op::Txn {
            compare: vec![Compare::equals(
                "a",
                CompareTargetValue::Value(value.into()),
            )],
            success: vec![get("a", 0)],
            failure: vec![],
        };
        let txn = Op::Txn {
            compare: vec![],
            success: vec![put("a", "2"), inner("1"), inner("2")],
            failure: vec![],
        };
        let reply = keys.perform(&txn);
        assert_eq!(reply.responses[1].succeeded, Some(true));
        assert_eq!(reply.responses[1].responses[0].kvs, [pair("2", 2, 3, 2)]);
        assert_eq!(reply.responses[2].succeeded, Some(false));
    }

    #[test]
    fn missing_key_has_version_zero_and_no_value() {
        let keys = Keyspace::default();
        let holds = |equals| keys.holds(&[Compare::equals("a", equals)]);
        assert!(holds(CompareTargetValue::Version(0)));
        assert!(holds(CompareTargetValue::ModRevision(0)));
        assert!(holds(CompareTargetValue::CreateRevision(0)));
        assert!(!holds(CompareTargetValue::CreateRevision(1)));
        assert!(!holds(CompareTargetValue::Version(1)));
        assert!(!holds(CompareTargetValue::Value(Text::default())));
    }
}
