//! The table of live simple tokens, indexed by token id, by user and by last refresh. It has no clock: tokens expire
//! only through log entries. Time is represented by log indices instead. If a member remembers when it applied an
//! index, it knows that all tokens last refreshed before that index have been idle at least since then.

use super::super::command::SimpleTokenId;
use super::super::name::UserName;
use super::super::record::TokenRecord;
use imbl::{OrdMap, OrdSet};
use std::collections::BTreeMap;

/// Sort key that orders tokens by their last use. The first field is the log index of the token's last refresh, or of
/// its login if it has never been refreshed. The second field is the token's id.
type RefreshOrderKey = (u64, SimpleTokenId);

/// The table of all live simple tokens. Cloning it is cheap, because clones share their data.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct TokenTable {
    by_key: OrdMap<SimpleTokenId, TokenRecord>,
    /// All tokens, least recently refreshed first. Derived from `by_key`.
    by_refresh: OrdSet<RefreshOrderKey>,
    /// Each user's tokens, least recently refreshed first. Derived from `by_key`. A user without tokens is absent from
    /// the map.
    by_user: OrdMap<UserName, OrdSet<RefreshOrderKey>>,
}

impl TokenTable {
    pub(super) fn restore(tokens: BTreeMap<SimpleTokenId, TokenRecord>) -> TokenTable {
        let mut table = TokenTable::default();
        for (key, record) in tokens {
            table.insert(key, record);
        }
        table
    }

    /// Iterates over all tokens in login order.
    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = (&SimpleTokenId, &TokenRecord)> {
        self.by_key.iter()
    }

    /// Iterates over all tokens, least recently refreshed first.
    pub(super) fn by_refresh(&self) -> impl Iterator<Item = (&SimpleTokenId, &TokenRecord)> {
        self.by_refresh.iter().map(|(_, key)| {
            let record = self.by_key.get(key);
            (
                key,
                record.expect("every token in the expiry index exists in the token table"),
            )
        })
    }

    /// Returns the record of a token, if the token is live.
    pub(super) fn get(&self, key: &SimpleTokenId) -> Option<&TokenRecord> {
        self.by_key.get(key)
    }

    pub(super) fn live_count(&self) -> u64 {
        self.by_key.len() as u64
    }

    /// Returns the number of live tokens of `user`.
    pub(super) fn held_by(&self, user: &UserName) -> u64 {
        self.by_user.get(user).map_or(0, |held| held.len() as u64)
    }

    /// Returns the least recently refreshed token of `user`.
    pub(super) fn longest_unused_of(&self, user: &UserName) -> Option<SimpleTokenId> {
        Some(self.by_user.get(user)?.get_min()?.1)
    }

    /// Adds a token under the id `key`. The id must be new, which is guaranteed because it contains the log index of
    /// the login.
    pub(super) fn insert(&mut self, key: SimpleTokenId, record: TokenRecord) {
        let order_key = (record.refresh_index, key);
        self.by_refresh.insert(order_key);
        self.by_user
            .entry(record.user.clone())
            .or_default()
            .insert(order_key);
        let replaced = self.by_key.insert(key, record);
        assert!(replaced.is_none(), "a log entry issues at most one token");
        assert_eq!(
            self.by_refresh.len(),
            self.by_key.len(),
            "every token must be in the expiry index once"
        );
    }

    /// Records a refresh of a token at log index `index`. Returns the updated record, or `None` if the token does not
    /// exist.
    pub(super) fn refresh(&mut self, key: &SimpleTokenId, index: u64) -> Option<&TokenRecord> {
        let mut record = self.remove(key)?;
        record.refresh_count += 1;
        record.refresh_index = index;
        self.insert(*key, record);
        self.by_key.get(key)
    }

    /// Removes a token and returns its record.
    pub(super) fn remove(&mut self, key: &SimpleTokenId) -> Option<TokenRecord> {
        let record = self.by_key.remove(key)?;
        let order_key = (record.refresh_index, *key);
        let indexed = self.by_refresh.remove(&order_key);
        assert!(indexed.is_some(), "every token must be in the expiry index");
        let held = self
            .by_user
            .get_mut(&record.user)
            .expect("every token is in the index of its user's tokens");
        held.remove(&order_key);
        if held.is_empty() {
            self.by_user.remove(&record.user);
        }
        Some(record)
    }

    /// Removes all tokens of `user` and returns their ids, least recently refreshed first.
    pub(super) fn remove_user(&mut self, user: &UserName) -> Vec<SimpleTokenId> {
        let order_keys: Vec<RefreshOrderKey> =
            self.by_user.remove(user).into_iter().flatten().collect();
        for order_key in &order_keys {
            self.by_refresh.remove(order_key);
            self.by_key.remove(&order_key.1);
        }
        order_keys.into_iter().map(|(_, key)| key).collect()
    }

    /// Removes all tokens and returns their ids in login order.
    pub(super) fn clear(&mut self) -> Vec<SimpleTokenId> {
        self.by_user.clear();
        self.by_refresh.clear();
        std::mem::take(&mut self.by_key)
            .into_iter()
            .map(|(key, _)| key)
            .collect()
    }
}
