//! Refresh, expiry and eviction of simple tokens. This module has no clock: log entries report that a token was used or
//! has been idle for too long.

use super::super::command::{SimpleTokenId, TokenLimits};
use super::super::effects::ApplyEffects;
use super::super::name::UserName;
use super::super::outcome::{ApplyError, StoreWrite};
use super::AuthStore;

impl AuthStore {
    pub(in crate::state) fn has_simple_tokens(&self) -> bool {
        self.tokens.live_count() > 0
    }

    /// Records that the simple tokens with the ids in `keys` were refreshed at log index `index`, which postpones their
    /// expiry. Tokens that no longer exist are ignored.
    pub(in crate::state) fn token_refresh(
        &mut self,
        index: u64,
        keys: &[SimpleTokenId],
        effects: &mut ApplyEffects,
    ) {
        for key in keys {
            if let Some(record) = self.tokens.refresh(key, index) {
                let record = record.clone();
                effects.writes.push(StoreWrite::Token(*key, Some(record)));
            }
        }
    }

    /// Expires the tokens listed in `due`. Each item holds a token's id and the refresh count that the token had when
    /// the expiry was proposed. If a token's refresh count has changed since then, the token has been used in the
    /// meantime and is kept.
    pub(in crate::state) fn token_expire(
        &mut self,
        due: &[(SimpleTokenId, u64)],
        effects: &mut ApplyEffects,
    ) {
        for (key, proposed_count) in due {
            let unused = self
                .tokens
                .get(key)
                .is_some_and(|token| token.refresh_count == *proposed_count);
            if unused {
                self.drop_token(key, effects);
            }
        }
    }

    /// Returns the tokens whose last refresh was at or before log index `index`. For a token that has never been
    /// refreshed, its login counts as the last refresh. The least recently refreshed token comes first. Each item holds
    /// a token's id and the number of times that the token has been refreshed.
    pub(in crate::state) fn tokens_refreshed_until(
        &self,
        index: u64,
    ) -> impl Iterator<Item = (SimpleTokenId, u64)> + use<'_> {
        let oldest = self.tokens.by_refresh();
        oldest
            .take_while(move |(_, token)| token.refresh_index <= index)
            .map(|(key, token)| (*key, token.refresh_count))
    }

    /// Enforces the token limits before a new token is issued to `user`. If the user is at the per-user limit, the
    /// user's least recently refreshed tokens are evicted. Tokens of other users are never evicted, so that no user can
    /// log out another user.
    ///
    /// # Errors
    /// Returns [`ApplyError::TooManyTokens`] if the total limit would be exceeded. No token is evicted in that case.
    pub(super) fn enforce_token_limits(
        &mut self,
        user: &UserName,
        limits: TokenLimits,
        effects: &mut ApplyEffects,
    ) -> Result<(), ApplyError> {
        let (held, live) = (self.tokens.held_by(user), self.tokens.live_count());
        let excess = match limits.per_user {
            0 => 0,
            // More than one token is evicted if the limit has been lowered.
            limit => (held + 1).saturating_sub(limit).min(held),
        };
        if limits.total != 0 && live - excess >= limits.total {
            return Err(ApplyError::TooManyTokens);
        }
        for _ in 0..excess {
            let victim = self.tokens.longest_unused_of(user);
            self.drop_token(
                &victim.expect("a user who is over the token limit has a token to evict"),
                effects,
            );
        }
        Ok(())
    }

    fn drop_token(&mut self, key: &SimpleTokenId, effects: &mut ApplyEffects) {
        if self.tokens.remove(key).is_some() {
            effects.writes.push(StoreWrite::Token(*key, None));
        }
    }
}

#[cfg(simulated)]
#[cfg(test)]
mod tests {
    use crate::state::tests::memory_store::apply_as_cluster as apply;
    use crate::state::*;

    /// Returns a state with auth enabled and one user with three tokens, issued at log indices 1 to 3. The per-user
    /// limit is three.
    fn three_tokens() -> State {
        let user = UserRecord {
            password: PasswordHash("hash".into()),
            ..UserRecord::default()
        };
        let mut state = State::restore(PersistedStateRecords {
            meta: StateMeta {
                auth_enabled: true,
                ..StateMeta::default()
            },
            users: [("alice".into(), user)].into(),
            ..PersistedStateRecords::default()
        });
        for _ in 0..3 {
            login(&mut state);
        }
        state
    }

    fn login(state: &mut State) {
        let login = Authenticate {
            user: "alice".into(),
            epoch: 0,
            kind: TokenKind::Simple,
            prefix_hash: [1; 32],
            limits: TokenLimits {
                per_user: 3,
                total: 0,
            },
        };
        let response = apply(state, Op::Authenticate(login));
        assert!(matches!(response, Ok(ApplyResponse::Authenticated(_))));
    }

    fn key(index: u64) -> SimpleTokenId {
        SimpleTokenId {
            index,
            prefix_hash: [1; 32],
        }
    }

    #[test]
    fn refreshing_a_token_protects_it_from_expiry_and_eviction() {
        let mut state = three_tokens();
        apply(&mut state, Op::TokenRefresh(vec![key(1)])).unwrap();
        // This expiry was proposed before the refresh.
        apply(&mut state, Op::TokenExpire(vec![(key(1), 0)])).unwrap();
        login(&mut state);
        let tokens = state.image().tokens;
        assert_eq!(
            Vec::from_iter(tokens.keys().map(|key| key.index)),
            [1, 3, 6]
        );
    }
}
