//! The credentials that one client uses beside alice's.

use super::Twins;
use crate::fuzz::ops::{login_as, login_with};
use crate::fuzz::steps::together;
use crate::plan::{ExternalJwt, JwtConfig, PlanStep, ProviderTokenFlaw, TokenForgery};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// The sessions that [`Twins::logins`] fills, each with its weight. A session without a token is anonymous.
pub(super) const OTHER_SESSIONS: [(&str, u64); 5] = [
    ("second", 2),
    ("twin", 4),
    ("invalid", 2),
    ("nobody", 2),
    ("root", 1),
];

impl Twins {
    /// Returns logins that run at the same time: right ones, and wrong ones with the password of a twin. The first is alice's.
    pub(crate) fn logins(&self, rng: &mut Rng) -> Vec<PlanStep> {
        let logins = [
            (login_as("alice"), "second"),
            (self.wrong_login(rng), "wrong"),
            (login_as(self.user), "twin"),
            (login_as("root"), "root"),
        ];
        together(logins.map(|(op, session)| PlanStep::plain(op).in_session(session)))
    }

    pub(crate) fn wrong_login(&self, rng: &mut Rng) -> Op {
        let own = format!("{}-1", self.user);
        let (user, password) = rng.one_of(&[
            ("alice", "bob-1"),
            ("alice", "alice-11"),
            ("alice", "@empty"),
            ("alice", &own),
            (self.user, "alice-1"),
            (self.user, "root-1"),
        ]);
        login_with(user, password)
    }

    /// Returns steps that put a token with one defect into the session `invalid`.
    pub(crate) fn invalid_token(jwt: Option<&JwtConfig>, rng: &mut Rng) -> Vec<PlanStep> {
        let in_session = |op| PlanStep::plain(op).in_session("invalid");
        let Some(jwt) = jwt else {
            use TokenForgery::{NextIndex, NoIndex, OtherLetters, PreviousIndex};
            let mut rejected = in_session(login_with("alice", "bob-1"));
            let forgeries = [
                OtherLetters,
                OtherLetters,
                OtherLetters,
                PreviousIndex,
                NextIndex,
                NoIndex,
            ];
            rejected.when.forge_token = Some(rng.one_of(&forgeries));
            return vec![in_session(login_as("alice")), rejected];
        };
        let mut token = ExternalJwt {
            user: "alice".to_owned(),
            ttl_s: 30,
            provider: jwt.key_files.is_some() && rng.chance(0.8),
            ..ExternalJwt::default()
        };
        match (token.provider, rng.between(1, 8)) {
            (_, 1) => token.ttl_s = 0,
            (true, 2) => token.user = "root".to_owned(),
            (true, 3) => token.wrong_audience = true,
            (true, 4..=7) => token.flaw = Some(rng.one_of(&ProviderTokenFlaw::ALL)),
            (false, 2) => token.revision_off = -1,
            (false, 3) => token.revision_off = 50,
            _ => token.forged = true,
        }
        let mut step = in_session(Op::AuthStatus {});
        step.when.issue = Some(token);
        vec![step]
    }
}
