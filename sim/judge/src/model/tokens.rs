//! Model of simple tokens. A login issues a token and log entries refresh it. A token becomes invalid when it expires,
//! when a later login evicts it, or when its user's credential epoch ends: the user is deleted, the password is changed
//! or auth is disabled.
//!
//! JWTs and certificates are also registered here, but are never refreshed or evicted and do not count towards the
//! limits.

use crate::record::SimpleTokenSettings;
use crate::text::Text;
use imbl::{OrdMap, OrdSet};

/// A credential known to the model: a simple token, a JWT or a client certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IssuedToken {
    /// Name of the user that the token identifies.
    pub user: Text,
    /// Index of the log entry of the login that issued the token.
    pub index: u64,
    /// The cluster's auth revision at the moment when the login that issued the token was applied.
    pub auth_revision: u64,
    /// The epochs in which this token is valid. An epoch is a period in which a user's credentials stay the same. A new
    /// one starts when the user is created, when the user's password changes, and when auth is disabled. Each epoch is
    /// identified by the auth revision at which it started.
    ///
    /// A login that overlaps such a change may have been verified before or after it. The list therefore holds every
    /// epoch during the login in which the presented password was correct.
    pub epochs: Vec<u64>,
    /// For a JWT, the auth revision that is stored in its claims. `None` for a simple token or a certificate.
    ///
    /// A JWT differs from a simple token in these ways:
    /// - The cluster does not store it, and so cannot expire or evict it. It becomes invalid through its own claims,
    ///   such as its expiry time, or when its user is deleted, its user's password changes or auth is disabled.
    /// - Its `epochs` list is empty if it was signed outside the cluster, or if its login has not been replayed yet.
    pub claim: Option<u64>,
    /// Whether this credential is a client certificate. The model never invalidates a certificate, because only the
    /// certificate's issuer can do that.
    pub is_certificate: bool,
    /// Number of times that the token has been refreshed.
    ///
    /// A `token-expire` log entry carries the value of this counter that the proposing member saw. The entry expires
    /// the token only if the counter still has that value.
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
    pub cause: TokenInvalidationCause,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TokenInvalidationCause {
    /// The token was unused for too long.
    Expired,
    /// A new login evicted the token, because the user had reached the limit on tokens per user. The field is the call
    /// number of that new login.
    Evicted(u64),
    /// The token's epoch ended. An epoch is the period during which a user's credentials stay the same. It ends when
    /// the user is deleted, the user's password is changed, or auth is disabled.
    EpochChanged,
}

/// Table of all tokens that were ever issued. It also has an index, by user, of the tokens that are still valid.
#[derive(Clone, Debug, Default)]
pub(super) struct TokenTable {
    rules: SimpleTokenSettings,
    /// All tokens, keyed by the call number of the login that issued them.
    issued: OrdMap<u64, IssuedToken>,
    /// Map from the log index of each login to its call number in the history.
    logins: OrdMap<u64, u64>,
    /// The valid tokens of each user, keyed by user name. Each token is stored as the pair `(log index of its last
    /// refresh, log index of its login)`, so the least recently refreshed token sorts first.
    live: OrdMap<Text, OrdSet<(u64, u64)>>,
    live_count: u64,
    /// Number of tokens that have been invalidated.
    pub(super) invalidated: u64,
}

impl TokenTable {
    pub(super) fn new(rules: SimpleTokenSettings) -> TokenTable {
        TokenTable {
            rules,
            ..TokenTable::default()
        }
    }

    pub(super) fn get(&self, login: u64) -> Option<&IssuedToken> {
        self.issued.get(&login)
    }

    /// Returns whether the limits on the number of tokens allow a new token for `user`. There is a limit per user and a
    /// limit on the total.
    ///
    /// A login must not leave more tokens than the total limit, unless it is one of `root`. A user who has reached the
    /// per-user limit loses an old token, so the total does not grow.
    pub(super) fn can_issue(&self, user: &str) -> bool {
        let added = u64::from(!self.is_at_user_limit(user));
        user == "root" || self.live_count + added <= self.rules.total_max
    }

    /// Whether another token for `user` would evict an existing one.
    fn is_at_user_limit(&self, user: &str) -> bool {
        let live = self.live.get(user).map_or(0, OrdSet::len);
        live > 0 && live as u64 >= self.rules.per_user_max
    }

    /// Adds a JWT or a client certificate to the table, under the call number `call`. Such a credential does not count
    /// towards the limits on the number of tokens.
    pub(super) fn register(&mut self, call: u64, token: IssuedToken) {
        self.issued.insert(call, token);
    }

    /// Adds `token` to the table. `login` is the call number of the login that issued the token. If the token's user
    /// already has the maximum number of tokens, the user's least recently refreshed tokens are evicted first.
    pub(super) fn issue(&mut self, login: u64, token: IssuedToken) {
        while self.is_at_user_limit(&token.user) {
            let Some((_, oldest)) = self.live.get(&token.user).and_then(OrdSet::get_min) else {
                break;
            };
            self.invalidate(*oldest, token.index, TokenInvalidationCause::Evicted(login));
        }
        let order = (token.refreshed_at, token.index);
        let live = self.live.entry(token.user.clone()).or_default();
        self.live_count += u64::from(live.insert(order).is_none());
        self.logins.insert(token.index, login);
        self.issued.insert(login, token);
    }

    /// Invalidates all valid tokens of `user`, or the tokens of all users if `user` is `None`.
    ///
    /// `index` is the log index of the entry that causes the invalidation. That entry deletes the user, changes the
    /// user's password, or disables auth.
    pub(super) fn invalidate_user_tokens(&mut self, user: Option<&str>, index: u64) {
        let of_user = |(name, _): &(&Text, _)| user.is_none_or(|user| user == name.as_str());
        let live = self.live.iter().filter(of_user);
        let ended: Vec<u64> = live
            .flat_map(|(_, live)| live.iter().map(|(_, issued)| *issued))
            .collect();
        for issued in ended {
            self.invalidate(issued, index, TokenInvalidationCause::EpochChanged);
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

    /// Invalidates the token that was issued by the login at log index `issued`. `index` is the log index of the entry
    /// that causes the invalidation.
    ///
    /// Returns the call number of that login. Returns `None` if there is no such token, or if the token is already
    /// invalid.
    pub(super) fn invalidate(
        &mut self,
        issued: u64,
        index: u64,
        cause: TokenInvalidationCause,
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

/// Returns the token that was issued by the login at log index `issued`. Returns `None` if there is no such token, or
/// if the token has been invalidated.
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
    use super::TokenInvalidationCause;
    use crate::model::ReferenceModel;
    use crate::record::{Op, RefreshedOrExpiredToken, SimpleTokenSettings};

    fn model(per_user_max: u64, total_max: u64) -> ReferenceModel {
        let mut model = ReferenceModel::with_rules(SimpleTokenSettings {
            per_user_max,
            total_max,
            ..SimpleTokenSettings::default()
        });
        for (index, user) in (1..).zip(["alice", "bob"]) {
            let (user, password) = (user.into(), "p".into());
            model.perform(index, &Op::UserAdd { user, password });
        }
        model
    }

    /// Issues a token to `user`. `index` serves as both the log index and the call number of the login.
    fn log_in(model: &mut ReferenceModel, index: u64, user: &str) {
        assert!(model.issue(index, index, user, "p", index));
    }

    fn note(login_index: u64, refresh_count: u64) -> [RefreshedOrExpiredToken; 1] {
        [RefreshedOrExpiredToken {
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
        assert_eq!(
            (end.index, end.cause),
            (8, TokenInvalidationCause::Evicted(8))
        );
    }

    #[test]
    fn older_token_is_evicted_first_if_refresh_times_are_equal() {
        let mut model = model(2, 10);
        log_in(&mut model, 3, "alice");
        log_in(&mut model, 4, "alice");
        model.refresh(5, &[note(4, 0), note(3, 0)].concat());
        log_in(&mut model, 6, "alice");
        assert_eq!(alive(&model), [4, 6]);
    }

    #[test]
    fn total_token_limit_rejects_a_login_unless_the_login_replaces_an_old_token() {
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
    fn token_expiry_is_ignored_if_the_token_was_refreshed_after_the_expiry_was_proposed() {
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
    fn tokens_invalidated_by_a_password_change_do_not_count_towards_the_token_limit() {
        let mut model = model(9, 2);
        log_in(&mut model, 3, "alice");
        log_in(&mut model, 4, "bob");
        assert!(!model.can_issue_token("alice"));
        let (user, password) = ("alice".into(), "q".into());
        model.perform(5, &Op::ChangePassword { user, password });
        assert_eq!(alive(&model), [4]);
        assert!(model.can_issue_token("bob"));
        let end = model.token(3).unwrap().invalidation.unwrap();
        assert_eq!(
            (end.index, end.cause),
            (5, TokenInvalidationCause::EpochChanged)
        );
    }
}
