//! Model of simple tokens. A login issues a token and log entries refresh it. It is invalidated by expiry, by eviction
//! for a later login, or by a change of its user's epoch.
//!
//! JWTs and certificates are also registered here, but are never refreshed or evicted and do not count towards the
//! limits.

use crate::record::TokenRules;
use crate::text::Text;
use imbl::{OrdMap, OrdSet};

/// A credential known to the model: a simple token, a JWT or a client certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Token {
    /// Name of the user that the token identifies.
    pub user: Text,
    /// Log index of the login's entry.
    pub index: u64,
    /// Auth revision at the login's entry.
    pub auth_revision: u64,
    /// The user's epochs during the login in which the presented password was correct. The token is valid while the
    /// user's epoch is one of these, regardless of the epoch in which it was really issued (P6).
    pub epochs: Vec<u64>,
    /// The auth revision that a JWT claims, or `None` for other credentials.
    ///
    /// The cluster does not store JWTs, so only their claims and their user's epoch can invalidate them. `epochs` is
    /// empty for a JWT that was signed outside the cluster or whose login has not been replayed yet.
    pub claim: Option<u64>,
    /// Whether this credential is a client certificate. Only its issuer can invalidate a certificate, so it stays valid
    /// in the model.
    pub is_certificate: bool,
    /// Number of refreshes so far. An expiry entry takes effect only if its proposer had seen the same number.
    pub refreshes: u64,
    /// Log index of the last refresh, or of the login.
    pub refreshed_at: u64,
    /// The token's invalidation, if it has happened.
    pub end: Option<End>,
}

/// The log index at which a token was invalidated, and the cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct End {
    /// Index of the entry that invalidated the token.
    pub index: u64,
    /// Cause of the invalidation.
    pub why: Ending,
}

/// The cause of a token's invalidation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// The token was unused for too long.
    Expired,
    /// The user had too many tokens, so the login with this call number evicted this one.
    MadeRoom(u64),
    /// The user was deleted, the password was changed, or auth was disabled.
    EpochMoved,
}

/// All tokens that were ever issued, with an index of those that are still live.
#[derive(Clone, Debug, Default)]
pub(super) struct Tokens {
    rules: TokenRules,
    /// All tokens, by the call number of their login.
    issued: OrdMap<u64, Token>,
    /// Call number of each login, by the log index of its entry.
    logins: OrdMap<u64, u64>,
    /// Each user's live tokens as `(last refresh index, login index)`, least recently refreshed first.
    held: OrdMap<Text, OrdSet<(u64, u64)>>,
    held_in_all: u64,
    /// Number of tokens that have been invalidated.
    pub(super) ended: u64,
}

impl Tokens {
    pub(super) fn new(rules: TokenRules) -> Tokens {
        Tokens {
            rules,
            ..Tokens::default()
        }
    }

    pub(super) fn get(&self, login: u64) -> Option<&Token> {
        self.issued.get(&login)
    }

    /// Whether the limits allow another token for `user`. They always do if it evicts another token of the same user.
    pub(super) fn has_room(&self, user: &str) -> bool {
        self.is_full(user) || self.held_in_all < self.rules.total_max
    }

    /// Whether another token for `user` would evict an existing one.
    fn is_full(&self, user: &str) -> bool {
        let held = self.held.get(user).map_or(0, OrdSet::len);
        held > 0 && held as u64 >= self.rules.per_user_max
    }

    /// Registers a JWT or a certificate, without counting it towards the limits.
    pub(super) fn note(&mut self, call: u64, token: Token) {
        self.issued.insert(call, token);
    }

    /// Adds the token of `login`, evicting the user's least recently refreshed tokens if necessary.
    pub(super) fn issue(&mut self, login: u64, token: Token) {
        while self.is_full(&token.user) {
            let Some((_, oldest)) = self.held.get(&token.user).and_then(OrdSet::get_min) else {
                break;
            };
            self.end(*oldest, token.index, Ending::MadeRoom(login));
        }
        let order = (token.refreshed_at, token.index);
        let held = self.held.entry(token.user.clone()).or_default();
        self.held_in_all += u64::from(held.insert(order).is_none());
        self.logins.insert(token.index, login);
        self.issued.insert(login, token);
    }

    /// Invalidates all live tokens of `user`, or of all users if it is `None`.
    pub(super) fn end_epoch(&mut self, user: Option<&str>, index: u64) {
        let of_user = |(name, _): &(&Text, _)| user.is_none_or(|user| user == name.as_str());
        let held = self.held.iter().filter(of_user);
        let ended: Vec<u64> = held
            .flat_map(|(_, held)| held.iter().map(|(_, issued)| *issued))
            .collect();
        for issued in ended {
            self.end(issued, index, Ending::EpochMoved);
        }
    }

    pub(super) fn refresh(&mut self, issued: u64, index: u64) {
        let Some(token) = held_token(&self.logins, &mut self.issued, issued) else {
            return;
        };
        let held = self.held.entry(token.user.clone()).or_default();
        held.remove(&(token.refreshed_at, issued));
        token.refreshed_at = index;
        token.refreshes += 1;
        held.insert((index, issued));
    }

    /// Invalidates the live token whose login is at log index `issued`. Returns the login's call number.
    pub(super) fn end(&mut self, issued: u64, index: u64, why: Ending) -> Option<u64> {
        let token = held_token(&self.logins, &mut self.issued, issued)?;
        token.end = Some(End { index, why });
        self.ended += 1;
        if let Some(held) = self.held.get_mut(&token.user) {
            self.held_in_all -= u64::from(held.remove(&(token.refreshed_at, issued)).is_some());
        }
        self.logins.get(&issued).copied()
    }

    pub(super) fn refreshes(&self, issued: u64) -> Option<u64> {
        let token = self.issued.get(self.logins.get(&issued)?)?;
        Some(token.refreshes)
    }
}

/// Returns the token whose login is at log index `issued`, if it is still live.
fn held_token<'t>(
    logins: &OrdMap<u64, u64>,
    tokens: &'t mut OrdMap<u64, Token>,
    issued: u64,
) -> Option<&'t mut Token> {
    let token = tokens.get_mut(logins.get(&issued)?)?;
    token.end.is_none().then_some(token)
}

#[cfg(test)]
mod tests {
    use super::Ending;
    use crate::model::Model;
    use crate::record::{Op, TokenNote, TokenRules};

    fn model(per_user_max: u64, total_max: u64) -> Model {
        let mut model = Model::with_rules(TokenRules {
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
    fn log_in(model: &mut Model, index: u64, user: &str) {
        assert!(model.issue(index, index, user, "p", index));
    }

    fn note(login_index: u64, refresh_count: u64) -> [TokenNote; 1] {
        [TokenNote {
            login_index,
            refresh_count,
        }]
    }

    fn alive(model: &Model) -> Vec<u64> {
        (0..20).filter(|login| model.is_alive(*login)).collect()
    }

    #[test]
    fn the_least_recently_refreshed_token_of_the_user_makes_room() {
        let mut model = model(2, 10);
        log_in(&mut model, 3, "alice");
        log_in(&mut model, 4, "bob");
        log_in(&mut model, 5, "alice");
        model.refresh(6, &note(3, 0));
        log_in(&mut model, 7, "alice");
        assert_eq!(alive(&model), [3, 4, 7]);
        log_in(&mut model, 8, "alice");
        assert_eq!(alive(&model), [4, 7, 8]);
        let end = model.token(3).unwrap().end.unwrap();
        assert_eq!((end.index, end.why), (8, Ending::MadeRoom(8)));
    }

    #[test]
    fn of_tokens_refreshed_by_one_entry_the_older_login_makes_room() {
        let mut model = model(2, 10);
        log_in(&mut model, 3, "alice");
        log_in(&mut model, 4, "alice");
        model.refresh(5, &[note(4, 0), note(3, 0)].concat());
        log_in(&mut model, 6, "alice");
        assert_eq!(alive(&model), [4, 6]);
    }

    #[test]
    fn a_full_table_has_room_only_for_who_makes_it() {
        let mut model = model(2, 3);
        for (index, user) in [(3, "alice"), (4, "alice"), (5, "bob")] {
            assert!(model.has_room(user));
            log_in(&mut model, index, user);
        }
        assert!(model.has_room("alice"), "by ending one of her own");
        assert!(!model.has_room("bob"));
        model.expire(6, &note(3, 0));
        assert!(model.has_room("bob"));
    }

    #[test]
    fn an_expiry_counts_only_for_the_uses_that_it_has_seen() {
        let mut model = model(9, 9);
        log_in(&mut model, 3, "alice");
        model.refresh(4, &note(3, 0));
        assert_eq!(model.expire(5, &note(3, 0)), [0u64; 0]);
        assert_eq!(model.expire(6, &note(9, 0)), [0u64; 0], "no such token");
        assert_eq!(alive(&model), [3]);
        assert_eq!(model.expire(7, &note(3, 1)), [3]);
        assert_eq!(model.expire(8, &note(3, 1)), [0u64; 0], "it has ended");
        assert_eq!(alive(&model), [0u64; 0]);
        assert_eq!(model.token(3).unwrap().end.unwrap().index, 7);
    }

    #[test]
    fn what_moves_the_epoch_frees_the_room() {
        let mut model = model(9, 2);
        log_in(&mut model, 3, "alice");
        log_in(&mut model, 4, "bob");
        assert!(!model.has_room("alice"));
        let (user, password) = ("alice".into(), "q".into());
        model.perform(5, &Op::ChangePassword { user, password });
        assert_eq!(alive(&model), [4]);
        assert!(model.has_room("bob"));
        let end = model.token(3).unwrap().end.unwrap();
        assert_eq!((end.index, end.why), (5, Ending::EpochMoved));
    }
}
