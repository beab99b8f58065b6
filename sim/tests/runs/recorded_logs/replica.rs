//! A state machine with the values of its keys, but without raft or a disk.

use super::kinds;
use bytes::Bytes;
use gatehouse::state::*;
use std::collections::{BTreeMap, BTreeSet};
use xxhash_rust::xxh3::xxh3_64;

pub(super) struct Replica {
    state: State,
    values: Values,
    /// Every user that has ever existed.
    users: BTreeSet<UserName>,
}

pub(super) struct Decision {
    /// `ok`, or the reason for the rejection. It is not compared, so an error's text may change.
    pub(super) result: String,
    /// The kind of the rejection.
    pub(super) rejection: Option<&'static str>,
    /// The metadata afterwards. Its digest, which members compare, covers the result and the writes.
    pub(super) meta: StateMeta,
    /// Hash of the state that the digest omits, and of the digests that other callers would have caused.
    rest: u64,
}

impl Replica {
    /// Creates the first state of the simulated cluster for the log `name`.
    pub(super) fn new(name: &str, members: u64, version: Version) -> Replica {
        let member = |id| MemberRecord {
            name: format!("n{id}"),
            peer_urls: vec![format!("http://10.0.0.{id}:2380")],
            ..MemberRecord::default()
        };
        let mut image = PersistedStateRecords::default();
        image
            .members
            .extend((1..=members).map(|id| (id, member(id))));
        image.meta.version = version;
        image.meta.skips_revisions = name == "restored";
        Replica {
            state: State::restore(image),
            values: Values::default(),
            users: BTreeSet::new(),
        }
    }

    /// Applies the next entry. On copies of the state, it also applies the operation for an anonymous caller and for each
    /// user, so that a short log has many more decisions than entries.
    pub(super) fn apply(&mut self, term: u64, command: Option<&Command>) -> Decision {
        let (index, mut rest) = (self.state.meta().applied_index + 1, Vec::new());
        let users = self.users.iter().map(|user| Caller {
            identity: CallerIdentity::User(user.clone(), Credential::Certificate),
            auth_revision: self.state.auth_revision(),
        });
        for caller in users.chain([Caller::ANONYMOUS]) {
            let (mut copy, command) = (self.state.clone(), command.cloned());
            let command = command.map(|it| Command { caller, ..it });
            copy.apply(index, term, command, &self.values).unwrap();
            rest.extend(copy.meta().digest.to_le_bytes());
        }
        let applied = self
            .state
            .apply(index, term, command.cloned(), &self.values);
        let (applied, meta) = (applied.unwrap(), self.state.meta());
        for write in applied.writes {
            match write {
                StoreWrite::Kv(at, record) => self.values.0.extend([(at, record.value)]),
                StoreWrite::User(user, _) => self.users.extend([user]),
                _ => {}
            }
        }
        rest.extend(self.state.auth_hash().to_le_bytes());
        rest.extend(meta.compact_revision.to_le_bytes());
        rest.extend(meta.version.number().to_le_bytes());
        let rejection = applied.result.as_ref().err().map(kinds::rejection);
        let result = match applied.result {
            Ok(ApplyResponse::AuthenticateAgain) => "again".to_owned(),
            Ok(ApplyResponse::V2(Err(rejection))) => rejection.to_string(),
            Ok(_) => "ok".to_owned(),
            Err(rejection) => rejection.to_string(),
        };
        Decision {
            result: result.replace(char::is_control, " "),
            rejection,
            meta,
            rest: xxh3_64(&rest),
        }
    }
}

impl Decision {
    pub(super) fn hashes(&self) -> String {
        format!("{:016x}/{:08x}", self.meta.digest, self.rest >> 32)
    }
}

#[derive(Default)]
struct Values(BTreeMap<KvRevision, Bytes>);

impl KvValueSource for Values {
    fn value(&self, at: KvRevision) -> Result<Bytes, KvValueReadError> {
        Ok(self.0[&at].clone())
    }
}
