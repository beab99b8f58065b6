//! One attempt to mirror. It starts with connections to both clusters and runs until the first error.

use super::change::{Batch, Change};
use super::leases::Leases;
use super::pages::Pages;
use super::position::{Position, is_position, marks};
use super::progress::{Progress, Stage};
use super::remote::Remote;
use super::target::{Target, one};
use super::trouble::Trouble;
use crate::args::commands::mirror::Mirror;
use bytes::Bytes;
use gatehouse::pb::etcdserverpb as pb;

/// State of one mirror attempt: the two cluster clients, the settings, the position and the leases.
pub(super) struct Session<'a> {
    pub(super) from: &'a Remote,
    pub(super) to: &'a Remote,
    pub(super) settings: &'a Mirror,
    /// Start and exclusive end of the key range that is copied.
    pub(super) range: (Bytes, Bytes),
    pub(super) target: Target<'a>,
    pub(super) leases: &'a mut Leases,
    pub(super) progress: &'a mut Progress,
}

impl Session<'_> {
    /// Resumes from the stored position, or starts with a full copy, and then follows the source until an error occurs.
    pub(super) async fn run(&mut self) -> Result<(), Trouble> {
        let mut position = self.begin().await?;
        loop {
            let copied = match position {
                Some(position) => self.resume(position).await,
                None => self.copy().await,
            };
            let followed = match copied {
                Ok(position) => self.follow(position).await,
                Err(trouble) => Err(trouble),
            };
            match followed {
                // The missed changes are compacted, so compare all keys to find the differences.
                Err(Trouble::Compacted) => position = None,
                ended => return ended,
            }
        }
    }

    /// Returns the stored position if the mirror can resume from it, or `None` if a full copy is needed. Fails if a
    /// full copy would need `--overwrite`.
    async fn begin(&mut self) -> Result<Option<Position>, Trouble> {
        let (cluster, newest) = self.newest().await?;
        let Some(position) = self.target.position() else {
            if !self.settings.overwrite {
                self.expect_nothing().await?;
            }
            return Ok(None);
        };
        let is_of_this = position.cluster == cluster
            && position.revision <= newest
            && self.has_passed(position).await?;
        let was_reversed = is_of_this && self.was_reversed(position).await?;
        if is_of_this && !was_reversed {
            return Ok((!position.unfinished).then_some(position));
        }
        if self.settings.overwrite {
            return Ok(None);
        }
        let text = if was_reversed {
            "its keys have been copied to --from since, and may have changed here after that; --overwrite makes them equal to those of --from"
        } else {
            "the copy there is of another cluster, or of an earlier state of this one; --overwrite begins anew"
        };
        Err(Trouble::Lasting(self.to.says(text)))
    }

    /// Whether the source's writes at the revision of `position` match the stored fingerprint. They differ if the
    /// source was restored from a backup.
    async fn has_passed(&self, position: Position) -> Result<bool, Trouble> {
        if position.marks == 0 {
            return Ok(true);
        }
        match self.marks_of(position.revision).await {
            Ok(marks) => Ok(marks == position.marks),
            // The revision is compacted and cannot be compared, but later changes may still be available.
            Err(Trouble::Compacted) => Ok(true),
            Err(trouble) => Err(trouble),
        }
    }

    /// Computes the fingerprint ([`marks`]) of the keys that the source wrote at `revision`.
    async fn marks_of(&self, revision: i64) -> Result<u64, Trouble> {
        let written = pb::RangeRequest {
            min_mod_revision: revision,
            max_mod_revision: revision,
            ..self.all(revision, true)
        };
        let mut written = self.from.range(written).await?.kvs;
        written.retain(|kv| !is_position(&kv.key, &self.settings.position));
        Ok(marks(&written))
    }

    /// Whether a mirror has run in the opposite direction, from the destination to the source, since `position`.
    async fn was_reversed(&self, position: Position) -> Result<bool, Trouble> {
        let key = one(&self.settings.position);
        let found = match self.from.range(key.clone()).await {
            Ok(found) => found.kvs.into_iter().next(),
            // A user that may not read the position key cannot have mirrored anything to the source.
            Err(Trouble::Lasting(_)) => None,
            Err(trouble) => return Err(trouble),
        };
        let Some(theirs) = found.filter(|kv| kv.mod_revision > position.revision) else {
            return Ok(false);
        };
        let target = self.to.range(key).await?.header.unwrap_or_default();
        let copied = Position::read(&theirs.value, &self.settings.prefix);
        Ok(copied.is_some_and(|copied| copied.cluster == target.cluster_id))
    }

    /// Returns the source's cluster id and current revision.
    pub(super) async fn newest(&self) -> Result<(u64, i64), Trouble> {
        let any = pb::RangeRequest {
            key: self.range.0.clone(),
            count_only: true,
            ..Default::default()
        };
        let header = self.from.range(any).await?.header.unwrap_or_default();
        Ok((header.cluster_id, header.revision))
    }

    /// Returns an error if the destination already has keys in the mirrored range, which a copy would overwrite.
    async fn expect_nothing(&self) -> Result<(), Trouble> {
        let mut there = Pages::new(self.to, self.all(0, true), &self.settings.position);
        match there.look().await? {
            None => Ok(()),
            Some(_) => {
                let text = "there are such keys already; --overwrite makes them equal, and deletes those that --from has not";
                Err(Trouble::Lasting(self.to.says(text)))
            }
        }
    }

    /// Builds a request for the whole mirrored range at `revision`, where 0 means the latest revision.
    fn all(&self, revision: i64, keys_only: bool) -> pb::RangeRequest {
        let (key, range_end) = self.range.clone();
        pb::RangeRequest {
            key,
            range_end,
            revision,
            keys_only,
            ..Default::default()
        }
    }

    /// Compares all keys of both clusters and makes the destination equal to the source at one revision.
    async fn copy(&mut self) -> Result<Position, Trouble> {
        let (cluster, revision) = self.newest().await?;
        let mut position = Position {
            cluster,
            revision,
            unfinished: true,
            marks: self.marks_of(revision).await?,
        };
        let is_new = self.target.position().is_none();
        self.bring(Vec::new(), position).await?;
        if let Err(trouble) = self.target.is_not(self.from).await {
            if is_new {
                self.target.forget().await?;
            }
            return Err(trouble);
        }
        let except = &self.settings.position;
        let mut theirs = Pages::new(self.from, self.all(revision, false), except);
        let mut ours = Pages::new(self.to, self.all(0, false), except);
        let mut batch = Batch::new(self.settings.max_txn_ops);
        let mut compared = 0;
        loop {
            let change = match (theirs.look().await?, ours.look().await?) {
                (None, None) => break,
                (Some(their), Some(our)) if their.key == our.key => {
                    self.leases.hangs(&their.key, their.lease);
                    let is_equal = (&their.value, their.lease) == (&our.value, our.lease);
                    ours.pass();
                    theirs.pass().filter(|_| !is_equal).map(Change::Put)
                }
                (Some(their), our) if our.is_none_or(|our| their.key < our.key) => {
                    theirs.pass().map(Change::Put)
                }
                _ => ours.pass().map(|kv| Change::Delete(kv.key)),
            };
            compared += 1;
            if let Some(change) = change {
                let change = vec![change];
                if !batch.has_room(&change) {
                    self.bring(batch.take(), position).await?;
                }
                batch.add(change);
            }
            if compared % 1000 == 0 {
                self.progress.reached(Stage::Copying(compared));
                self.keep_leases(position).await?;
            }
        }
        position.unfinished = false;
        self.bring(batch.take(), position).await?;
        self.progress.reached(Stage::Copying(compared));
        self.leases.complete = true;
        self.resume(position).await
    }

    /// Renews all leases and restores the keys whose leases expired in the destination while the mirror was not
    /// running.
    async fn resume(&mut self, position: Position) -> Result<Position, Trouble> {
        if !self.leases.complete {
            let all = self.all(position.revision, true);
            let mut keys = Pages::new(self.from, all, &self.settings.position);
            while let Some(kv) = keys.look().await? {
                self.leases.hangs(&kv.key, kv.lease);
                keys.pass();
            }
            self.leases.complete = true;
        }
        let ended = self.leases.renew(self.to, true).await?;
        self.bring_back(ended, position).await?;
        Ok(position)
    }

    /// Renews the leases that are due, and restores the keys of any that have expired in the destination.
    pub(super) async fn keep_leases(&mut self, position: Position) -> Result<(), Trouble> {
        let ended = self.leases.renew(self.to, false).await?;
        self.bring_back(ended, position).await
    }

    /// Writes `keys` to the destination again, with the values that they had in the source at `position`.
    async fn bring_back(&mut self, keys: Vec<Bytes>, position: Position) -> Result<(), Trouble> {
        for key in keys {
            let range = pb::RangeRequest {
                key,
                revision: position.revision,
                ..Default::default()
            };
            let found = self.from.range(range).await?.kvs;
            let changes = found.into_iter().map(Change::Put).collect();
            self.bring(changes, position).await?;
        }
        Ok(())
    }

    /// Applies `changes` and the new `position` to the destination, after granting the leases that the changes need.
    pub(super) async fn bring(
        &mut self,
        changes: Vec<Change>,
        position: Position,
    ) -> Result<(), Trouble> {
        self.leases.grant(self.from, self.to, &changes).await?;
        // Track the leases before the write, because a write with an unknown outcome may still be applied and its keys
        // must stay alive.
        for change in &changes {
            self.leases.hangs(change.key(), change.lease());
        }
        let many = changes.len();
        self.target.write(changes, position).await?;
        self.progress.brought(many);
        Ok(())
    }
}
