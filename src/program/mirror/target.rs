//! Writes to the destination cluster. Each transaction also updates the mirror's position.

use super::change::Change;
use super::position::{Position, unmoved};
use super::remote::Remote;
use super::trouble::Trouble;
use gatehouse::pb::etcdserverpb as pb;
use pb::request_op::Request;

/// The destination cluster of a mirror, with the position that was last read from or written to it.
pub(super) struct Target<'a> {
    remote: &'a Remote,
    /// Key that stores the mirror's position.
    key: &'a str,
    prefix: &'a str,
    /// Destination revision at which the position was last written, or 0 if there is no position.
    moved: i64,
    position: Option<Position>,
}

impl<'a> Target<'a> {
    /// Reads the position that earlier attempts stored in the destination.
    pub(super) async fn open(
        remote: &'a Remote,
        key: &'a str,
        prefix: &'a str,
    ) -> Result<Target<'a>, Trouble> {
        let found = remote.range(one(key)).await?;
        let found = found.kvs.into_iter().next();
        let position = match &found {
            None => None,
            Some(kv) => {
                let foreign = || {
                    let text = format!("the key {key} is not the position of this copy");
                    Trouble::Lasting(remote.says(&text))
                };
                Some(Position::read(&kv.value, prefix).ok_or_else(foreign)?)
            }
        };
        Ok(Target {
            remote,
            key,
            prefix,
            moved: found.map_or(0, |kv| kv.mod_revision),
            position,
        })
    }

    /// Returns the stored position, or `None` if there is none.
    pub(super) fn position(&self) -> Option<Position> {
        self.position
    }

    /// Applies `changes` and stores `position` in one transaction. Fails if the position key has changed since this
    /// attempt last saw it.
    pub(super) async fn write(
        &mut self,
        changes: Vec<Change>,
        position: Position,
    ) -> Result<(), Trouble> {
        let moved = Request::RequestPut(pb::PutRequest {
            key: self.key.to_owned().into(),
            value: position.written(self.prefix).into(),
            ..Default::default()
        });
        let moved = pb::RequestOp {
            request: Some(moved),
        };
        let changes = changes.into_iter().map(Change::operation);
        let txn = pb::TxnRequest {
            compare: vec![unmoved(self.key, self.moved)],
            success: changes.chain([moved]).collect(),
            ..Default::default()
        };
        let answer = self.remote.txn(txn).await?;
        if !answer.succeeded {
            // A transaction of an abandoned attempt may have been applied late. The next attempt reads the position
            // that it wrote.
            let text = "the position has moved meanwhile; does another mirror copy the same keys?";
            return Err(Trouble::Passing(self.remote.says(text)));
        }
        self.moved = answer.header.unwrap_or_default().revision;
        self.position = Some(position);
        Ok(())
    }

    /// Whether `value` is the position that this attempt last wrote.
    fn wrote(&self, value: &[u8]) -> bool {
        let position = self.position;
        position.is_some_and(|position| position.written(self.prefix).as_bytes() == value)
    }

    /// Deletes the position key, to clean up after a mirror that could not start.
    pub(super) async fn forget(&self) -> Result<(), Trouble> {
        let delete = Request::RequestDeleteRange(pb::DeleteRangeRequest {
            key: self.key.to_owned().into(),
            ..Default::default()
        });
        let delete = pb::RequestOp {
            request: Some(delete),
        };
        let txn = pb::TxnRequest {
            compare: vec![unmoved(self.key, self.moved)],
            success: vec![delete],
            ..Default::default()
        };
        self.remote.txn(txn).await.map(drop)
    }

    /// Returns an error if `source` is the same cluster as the destination, because a mirror onto itself would never
    /// finish.
    pub(super) async fn is_not(&self, source: &Remote) -> Result<(), Trouble> {
        let found = match source.range(one(self.key)).await {
            Ok(found) => found.kvs.into_iter().next(),
            // The key is writable in the destination, so a cluster that denies reading it is a different one.
            Err(Trouble::Lasting(_)) => None,
            Err(trouble) => return Err(trouble),
        };
        match found {
            Some(kv) if kv.mod_revision == self.moved && self.wrote(&kv.value) => {
                let text = "--from and --to lead to the same cluster";
                Err(Trouble::Lasting(text.to_owned()))
            }
            _ => Ok(()),
        }
    }
}

/// Builds a range request for a single key.
pub(super) fn one(key: &str) -> pb::RangeRequest {
    pb::RangeRequest {
        key: key.to_owned().into(),
        ..Default::default()
    }
}
