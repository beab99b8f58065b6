//! Model of simple tokens. A login issues a token and log entries refresh it. A token becomes invalid when it expires,
//! when a later login evicts it, or when its user's credential epoch ends: the user is deleted, the password is changed
//! or auth is disabled.
//!
//! JWTs and certificates are also registered here, but are never refreshed or evicted and do not count towards the
//! limits.

use crate::record::TokenRules;
use crate::text::Text;
use imbl::{OrdMap, OrdSet};

/// A credential known to the model: a simple token, a JWT or a client certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IssuedToken {
    /// Name of the user that the token identifies.
    pub user: Text,
    /// Index of the log entry of the login that issued the token.
    pub index: u64,
    /// Auth revision when the login's log entry was applied.
    pub auth_revision: u64,
    /// Credential epochs in which the token is valid. A user's epoch is the auth revision of the user's creation, the
    /// last password change or the last AuthDisable, whichever is latest.
    ///
    /// The list has each epoch that overlapped the login and in which the presented password was correct. It does not
    /// matter in which of them the token was really issued (property P6).
    pub epochs: Vec<u64>,
    /// The auth revision that a JWT claims, or `None` for other credentials.
    ///
    /// The cluster does not store JWTs. A JWT therefore becomes invalid only through its own claims, or when its user
    /// is deleted, the password is changed or auth is disabled. `epochs` is empty for a JWT that was signed outside the
    /// cluster, or whose login the checker has not replayed yet.
    pub claim: Option<u64>,
    /// Whether this credential is a client certificate. Only its issuer can invalidate a certificate, so it stays valid
    /// in the model.
    pub is_certificate: bool,
    /// Number of times that the token has been refreshed. A `token-expire` log entry carries the count that its
    /// proposer saw, and takes effect only if that count is still current.
    pub refreshes: u64,
    /// Log index of the token's last refresh, or of its login if it has never been refreshed.
    pub refreshed_at: u64,
    /// Log index and cause of the token's invalidation, or `None` if the token has not been invalidated.
    pub invalidation: Option<TokenInvalidation>,
}

/// The log index at which a token was invalidated, and the cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TokenInvalidation {
    /// Index of the log entry that invalidated the token.
    pub index: u64,
    /// Cause of the invalidation.
    pub cause: InvalidationCause,
}

/// The cause of a token's invalidation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InvalidationCause {
    /// The token was unused for too long.
    Expired,
    /// The user had too many tokens, so the login with this call number evicted this one.
    Evicted(u64),
    /// The user was deleted, the password was changed, or auth was disabled.
    EpochChanged,
}

/// All tokens that were ever issued, with a per-user lookup of those that are still valid.
#[derive(Clone, Debug, Default)]
pub(super) struct TokenTable {
    rules: TokenRules,
    /// All tokens, keyed by the call number of the login that issued them.
    issued: OrdMap<u64, IssuedToken>,
    /// Map from the log index of each login to its call number in the history.
    logins: OrdMap<u64, u64>,
    /// Each user's live tokens as `(last refresh index, login index)`, least recently refreshed first.
    live: OrdMap<Text, OrdSet<(u64, u64)>>,
    live_count: u64,
    /// Number of tokens that have been invalidated.
    pub(super) invalidated: u64,
}

impl TokenTable {
    pub(super) fn new(rules: TokenRules) -> TokenTable {
        TokenTable {
            rules,
            ..TokenTable::default()
        }
    }

    pub(super) fn get(&self, login: u64) -> Option<&IssuedToken> {
        self.issued.get(&login)
    }

    /// Whether the per-user and total token limits allow another token for `user`. A user who is at the per-user limit
    /// can always get one, because the new token evicts one of that user's old tokens.
    pub(super) fn can_issue(&self, user: &str) -> bool {
        self.is_at_user_limit(user) || self.live_count < self.rules.total_max
    }

    /// Whether another token for `user` would evict an existing one.
    fn is_at_user_limit(&self, user: &str) -> bool {
        let live = self.live.get(user).map_or(0, OrdSet::len);
        live > 0 && live as u64 >= self.rules.per_user_max
    }

    /// Registers a JWT or a certificate. It does not count towards the per-user and total token limits.
    pub(super) fn register(&mut self, call: u64, token: IssuedToken) {
        self.issued.insert(call, token);
    }

    /// Adds the token that the login with call number `login` issued. Evicts the user's least recently refreshed tokens
    /// if the user is at the per-user limit.
    pub(super) fn issue(&mut self, login: u64, token: IssuedToken) {
        while self.is_at_user_limit(&token.user) {
            let Some((_, oldest)) = self.live.get(&token.user).and_then(OrdSet::get_min) else {
                break;
            };
            self.invalidate(*oldest, token.index, InvalidationCause::Evicted(login));
        }
        let order = (token.refreshed_at, token.index);
        let live = self.live.entry(token.user.clone()).or_default();
        self.live_count += u64::from(live.insert(order).is_none());
        self.logins.insert(token.index, login);
        self.issued.insert(login, token);
    }

    /// Invalidates all live tokens of `user`, or of all users if `user` is `None`. `index` is the log index of the user
    /// deletion, password change or AuthDisable that causes this.
    pub(super) fn invalidate_user_tokens(&mut self, user: Option<&str>, index: u64) {
        let of_user = |(name, _): &(&Text, _)| user.is_none_or(|user| user == name.as_str());
        let live = self.live.iter().filter(of_user);
        let ended: Vec<u64> = live
            .flat_map(|(_, live)| live.iter().map(|(_, issued)| *issued))
            .collect();
        for issued in ended {
            self.invalidate(issued, index, InvalidationCause::EpochChanged);
        }
    }

    pub(super) fn refresh(&mut self, issued: u64, index: u64) {
        let Some(token) = live_token(&self.logins, &mut self.issued, issued) else {
            return;
        };
        let live = self.live.entry(token.user.clone()).or_default();
        live.remove(&(token.refreshed_at, issued));
        token.refreshed_at = index;
        token.refreshes += 1;
        live.insert((index, issued));
    }

    /// Invalidates the live token whose login is at log index `issued`. Returns the login's call number.
    pub(super) fn invalidate(
        &mut self,
        issued: u64,
        index: u64,
        cause: InvalidationCause,
    ) -> Option<u64> {
        let token = live_token(&self.logins, &mut self.issued, issued)?;
        token.invalidation = Some(TokenInvalidation { index, cause });
        self.invalidated += 1;
        if let Some(live) = self.live.get_mut(&token.user) {
            self.live_count -= u64::from(live.remove(&(token.refreshed_at, issued)).is_some());
        }
        self.logins.get(&issued).copied()
    }

    pub(super) fn refreshes(&self, issued: u64) -> Option<u64> {
        let token = self.issued.get(self.logins.get(&issued)?)?;
        Some(token.refreshes)
    }
}

/// Returns the token whose login is at log index `issued`, if it is still live.
fn live_token<'t>(
    logins: &OrdMap<u64, u64>,
    tokens: &'t mut OrdMap<u64, IssuedToken>,
    issued: u64,
) -> Option<&'t mut IssuedToken> {
    let token = tokens.get_mut(logins.get(&issued)?)?;
    token.invalidation.is_none().then_some(token)
}

#[cfg(test)]
mod tests {
    use super::InvalidationCause;
    use crate::model::ReferenceModel;
    use crate::record::{Op, TokenNote, TokenRules};

    fn model(per_user_max: u64, total_max: u64) -> ReferenceModel {
        let mut model = ReferenceModel::with_rules(TokenRules {
            per_user_max,
            total_max,
            ..TokenRules::default()
        });
        for (index, user) in (1..).zip(["alice", "bob"]) {
            let (user, password) = (user.into(), "p".into());
            model.perform(index, &Op::UserAdd { user, password });
        }
        model
    }

    /// Issues a token to `user`, using `index` as both the log index and the call number.
    fn log_in(model: &mut ReferenceModel, index: u64, user: &str) {
        assert!(model.issue(index, index, user, "p", index));
    }

    fn note(login_index: u64, refresh_count: u64) -> [TokenNote; 1] {
        [TokenNote {
            login_index,
            refresh_count,
        }]
    }

    fn alive(model: &ReferenceModel) -> Vec<u64> {
        (0..20)
            .filter(|login| model.is_token_valid(*login))
            .collect()
    }

    #[test]
    fn least_recently_refreshed_token_is_evicted_at_the_per_user_limit() {
        let mut model = model(2, 10);
        log_in(&mut model, 3, "alice");
        log_in(&mut model, 4, "bob");
        log_in(&mut model, 5, "alice");
        model.refresh(6, &note(3, 0));
        log_in(&mut model, 7, "alice");
        assert_eq!(alive(&model), [3, 4, 7]);
        log_in(&mut model, 8, "alice");
        assert_eq!(alive(&model), [4, 7, 8]);
        let end = model.token(3).unwrap().invalidation.unwrap();
        assert_eq!((end.index, end.cause), (8, InvalidationCause::Evicted(8)));
    }

    #[test]
    fn older_token_is_evicted_first_if_two_were_refreshed_together() {
        let mut model = model(2, 10);
        log_in(&mut model, 3, "alice");
        log_in(&mut model, 4, "alice");
        model.refresh(5, &[note(4, 0), note(3, 0)].concat());
        log_in(&mut model, 6, "alice");
        assert_eq!(alive(&model), [4, 6]);
    }

    #[test]
    fn at_total_token_limit_login_succeeds_only_by_evicting_own_token() {
        let mut model = model(2, 3);
        for (index, user) in [(3, "alice"), (4, "alice"), (5, "bob")] {
            assert!(model.can_issue_token(user));
            log_in(&mut model, index, user);
        }
        assert!(
            model.can_issue_token("alice"),
            "alice evicts one of her own tokens"
        );
        assert!(!model.can_issue_token("bob"));
        model.expire(6, &note(3, 0));
        assert!(model.can_issue_token("bob"));
    }

    #[test]
    fn token_expiry_with_an_outdated_refresh_count_is_ignored() {
        let mut model = model(9, 9);
        log_in(&mut model, 3, "alice");
        model.refresh(4, &note(3, 0));
        assert_eq!(model.expire(5, &note(3, 0)), [0u64; 0]);
        assert_eq!(model.expire(6, &note(9, 0)), [0u64; 0], "no such token");
        assert_eq!(alive(&model), [3]);
        assert_eq!(model.expire(7, &note(3, 1)), [3]);
        assert_eq!(model.expire(8, &note(3, 1)), [0u64; 0], "already expired");
        assert_eq!(alive(&model), [0u64; 0]);
        assert_eq!(model.token(3).unwrap().invalidation.unwrap().index, 7);
    }

    #[test]
    fn password_change_invalidates_tokens_and_makes_room_for_new_logins() {
        let mut model = model(9, 2);
        log_in(&mut model, 3, "alice");
        log_in(&mut model, 4, "bob");
        assert!(!model.can_issue_token("alice"));
        let (user, password) = ("alice".into(), "q".into());
        model.perform(5, &Op::ChangePassword { user, password });
        assert_eq!(alive(&model), [4]);
        assert!(model.can_issue_token("bob"));
        let end = model.token(3).unwrap().invalidation.unwrap();
        assert_eq!((end.index, end.cause), (5, InvalidationCause::EpochChanged));
    }
}
