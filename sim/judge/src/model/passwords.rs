//! Records which password each user had at each log index, to determine which passwords a login may have been verified
//! against. It also records each user's credential epoch: the auth revision at which the user's earlier tokens were
//! last invalidated.

use super::accounts::{AuthAccounts, password_matches};
use crate::record::Op;
use crate::text::Text;
use imbl::{OrdMap, Vector};
use std::ops::RangeInclusive;

/// One change of a user's password. The record applies from its log index until the next record for the same user.
#[derive(Clone, Debug)]
struct PasswordRecord {
    index: u64,
    /// The password, and the auth revision at which it was set. `None` if the user was deleted at this log index.
    user: Option<(Text, u64)>,
}

/// The history of every user's password along the raft log. It records the log index at which each password was set. It
/// also records each auth revision at which a user's earlier tokens became invalid.
#[derive(Clone, Debug, Default)]
pub(crate) struct PasswordHistory {
    users: OrdMap<Text, Vector<PasswordRecord>>,
    /// The log entries that invalidated the tokens of all users, such as AuthDisable. Each element holds the entry's
    /// log index and the auth revision just after the entry. From that log index on, every token that was issued at a
    /// lower auth revision is invalid.
    floors: Vector<(u64, u64)>,
}

impl PasswordHistory {
    /// Updates the password history for the auth change `op`, whose log entry is at `index`. `accounts` is the auth
    /// state after this change.
    pub(super) fn record(&mut self, index: u64, op: &Op, accounts: &AuthAccounts) {
        match op {
            Op::UserAdd { user, .. }
            | Op::UserDelete { user }
            | Op::ChangePassword { user, .. } => {
                let found = accounts.user(user);
                let user_now = found.map(|found| (found.password.clone(), found.password_revision));
                let records = self.users.entry(user.clone()).or_default();
                records.push_back(PasswordRecord {
                    index,
                    user: user_now,
                });
            }
            Op::AuthDisable {} => self.record_floor(index, accounts),
            _ => {}
        }
    }

    /// Records that the log entry at `index` invalidated the tokens of all users. `accounts` is the auth state after
    /// that entry.
    pub(super) fn record_floor(&mut self, index: u64, accounts: &AuthAccounts) {
        self.floors.push_back((index, accounts.epoch_floor()));
    }

    /// Returns the credential epochs in which `user` had the password `password`, oldest first. Only the log indices in
    /// `window` are considered.
    ///
    /// A new epoch begins when the user is created, when the user's password changes, and when auth is disabled. An
    /// epoch is identified by the auth revision at which it began.
    pub(crate) fn epochs_with(
        &self,
        user: &str,
        password: &str,
        window: RangeInclusive<u64>,
    ) -> Vec<u64> {
        let mut epochs = Vec::new();
        for (interval, base) in self.intervals_with(user, password, window) {
            let first_floor = self.floor_at(*interval.start());
            let later = self
                .floors
                .iter()
                .rev()
                .take_while(|(index, _)| index > interval.start())
                .filter(|(index, _)| interval.contains(index))
                .map(|(_, floor)| base.max(*floor));
            epochs.push(base.max(first_floor));
            epochs.extend(later);
        }
        epochs.sort_unstable();
        epochs.dedup();
        epochs
    }

    /// Returns the last log index at which `user` had the password `password`. Only the log indices in `window` are
    /// considered.
    pub(crate) fn last_with(
        &self,
        user: &str,
        password: &str,
        window: RangeInclusive<u64>,
    ) -> Option<u64> {
        let intervals = self.intervals_with(user, password, window);
        intervals.iter().map(|(interval, _)| *interval.end()).max()
    }

    /// Returns the ranges of log indices during which `user` had the password `password`. Only the log indices in
    /// `window` are considered. Each range comes with the auth revision at which the password was set.
    fn intervals_with(
        &self,
        user: &str,
        password: &str,
        window: RangeInclusive<u64>,
    ) -> Vec<(RangeInclusive<u64>, u64)> {
        let mut intervals = Vec::new();
        let mut end = *window.end();
        for record in self.users.get(user).into_iter().flatten().rev() {
            let start = record.index.max(*window.start());
            if let Some((had, base)) = &record.user
                && password_matches(had, password)
                && start <= end
            {
                intervals.push((start..=end, *base));
            }
            if record.index <= *window.start() {
                break;
            }
            end = end.min(record.index - 1);
        }
        intervals
    }

    fn floor_at(&self, index: u64) -> u64 {
        let mut floors = self.floors.iter().rev();
        let last = floors.find(|(from, _)| *from <= index);
        last.map_or(0, |(_, floor)| *floor)
    }
}

#[cfg(test)]
mod tests {
    use super::super::ReferenceModel;
    use crate::record::Op;
    use crate::text::Text;

    fn model() -> ReferenceModel {
        let mut model = ReferenceModel::default();
        let user = || Text::from("alice");
        let add = |password: &str| Op::UserAdd {
            user: user(),
            password: password.into(),
        };
        let change = |password: &str| Op::ChangePassword {
            user: user(),
            password: password.into(),
        };
        model.perform(3, &add("old")); // Auth revision 2.
        model.perform(5, &change("new")); // 3.
        model.perform(7, &change("old")); // 4.
        model.perform(9, &Op::UserDelete { user: user() }); // 5.
        model.perform(11, &add("old")); // 6.
        model
    }

    #[test]
    fn password_history_finds_every_period_in_which_a_password_was_correct() {
        let model = model();
        let epochs = |password, window| model.passwords().epochs_with("alice", password, window);
        assert_eq!(epochs("old", 0..=20), [2, 4, 6]);
        assert_eq!(epochs("new", 0..=20), [3]);
        assert_eq!(epochs("new", 6..=6), [3]);
        assert_eq!(epochs("new", 7..=20), [0u64; 0]);
        assert_eq!(epochs("old", 5..=6), [0u64; 0]);
        assert_eq!(epochs("old", 9..=10), [0u64; 0]);
        assert_eq!(epochs("old", 8..=10), [4]);
        assert_eq!(epochs("old", 0..=2), [0u64; 0]);
        assert_eq!(epochs("other", 0..=20), [0u64; 0]);
    }

    #[test]
    fn password_stays_valid_until_the_log_entry_that_changes_it() {
        let model = model();
        let last = |password, window| model.passwords().last_with("alice", password, window);
        assert_eq!(last("old", 0..=6), Some(4));
        assert_eq!(last("old", 0..=10), Some(8));
        assert_eq!(last("new", 0..=10), Some(6));
        assert_eq!(last("new", 7..=10), None);
    }

    #[test]
    fn disabling_auth_invalidates_tokens_even_if_the_password_is_unchanged() {
        let mut model = model();
        let root = |op: fn(Text) -> Op| op("root".into());
        let add = root(|user| Op::UserAdd {
            user,
            password: "r".into(),
        });
        let grant = root(|user| Op::GrantRole {
            role: user.clone(),
            user,
        });
        for (index, op) in [(12, &add), (13, &grant), (14, &Op::AuthEnable {})] {
            model.perform(index, op); // The auth revision ends at 8.
        }
        model.perform(15, &Op::AuthDisable {});
        let epochs = |window| model.passwords().epochs_with("alice", "old", window);
        assert_eq!(epochs(11..=14), [6]);
        assert_eq!(epochs(11..=15), [6, 9]);
        assert_eq!(epochs(15..=16), [9]);
    }
}
