//! Runs the transcripts in `testdata/`. A transcript is a text file of test steps, in which each row has a caller, a
//! command and the expected result.
//!
//! ```text
//! CALLER  COMMAND → RESULT
//! ```
//!
//! A caller is written as one of:
//! - `anon` or `internal`;
//! - `alice@4`: a user with a certificate, looked up at auth revision 4 (`alice@` means the current revision);
//! - `alice#t@4`: a user with the simple token from a `login … as t` row;
//! - `alice$3@4`: a user with a JWT that claims auth revision 3.
//!
//! Words are separated by spaces. `''` is the empty word, and `\0` and `\xff` stand for those bytes.
//!
//! After each log entry, the runner asserts that a rejected entry changed nothing, and that the state can be restored
//! both from `State::image` and from the writes sent to the store.

mod parse;
mod show;

use super::memory_store::MemoryStore;
use crate::state::*;
use parse::{LoginCommand, TranscriptCommand, TranscriptRow};
use std::collections::BTreeMap;

/// Runs one test transcript, which is a text file of commands and their expected results. It holds the state machine
/// and the in-memory store that the commands run against.
struct TranscriptRunner {
    state: State,
    store: MemoryStore,
    /// The tokens that have been issued so far. The map key is the `NAME` from the test's `login … as NAME` command.
    /// The value holds the token's id and the user's credential epoch at the time of the login. The credential epoch is
    /// the auth revision from which the user's credentials are valid.
    tokens: BTreeMap<String, (SimpleTokenId, u64)>,
}

impl TranscriptRunner {
    fn new() -> TranscriptRunner {
        // The cluster is created with one member, which has not started.
        let first = MemberRecord {
            peer_urls: vec!["http://p1".to_owned()],
            ..MemberRecord::default()
        };
        let image = PersistedStateRecords {
            members: BTreeMap::from([(1, first)]),
            ..PersistedStateRecords::default()
        };
        TranscriptRunner {
            state: State::restore(image.clone()),
            store: MemoryStore::from_image(image),
            tokens: BTreeMap::new(),
        }
    }

    fn run(&mut self, row: &TranscriptRow) -> String {
        let caller = self.caller(&row.caller);
        match parse::request(&row.command) {
            TranscriptCommand::Apply(op) => self.apply(caller, op),
            TranscriptCommand::Login(login) => self.login(caller, login),
            TranscriptCommand::Refresh(names) => {
                let keys = names.iter().map(|name| self.tokens[name].0).collect();
                self.apply(caller, Op::TokenRefresh(keys))
            }
            TranscriptCommand::Expire(names) => {
                let due = names
                    .iter()
                    .map(|(name, seen)| (self.tokens[name].0, *seen));
                let due = due.collect();
                self.apply(caller, Op::TokenExpire(due))
            }
            TranscriptCommand::Tokens => self.live_tokens(),
            TranscriptCommand::Get { range, detailed } => {
                match self.state.range(&caller, &range, &self.store) {
                    Ok(found) => show::found(&found, detailed),
                    Err(error) => error.to_string(),
                }
            }
            TranscriptCommand::ReadTxn(txn) => {
                match self.state.read_txn(&caller, &txn, &self.store) {
                    Ok(response) => show::txn(&response),
                    Err(error) => error.to_string(),
                }
            }
            TranscriptCommand::Lease(id, keys) => show::lease(self.state.lease(&caller, id, keys)),
            TranscriptCommand::Members => show::members(&self.state),
            TranscriptCommand::Alarms => show::alarms(&self.state),
            TranscriptCommand::Leases => show::names(self.state.lease_ids(&caller)),
            TranscriptCommand::UserGet(user) => show::names(self.state.user_get(&caller, &user)),
            TranscriptCommand::UserList => show::names(self.state.user_list(&caller)),
            TranscriptCommand::RoleGet(role) => {
                show::permissions(self.state.role_get(&caller, &role))
            }
            TranscriptCommand::RoleList => show::names(self.state.role_list(&caller)),
            TranscriptCommand::LoginRecord(user) => {
                show::login_record(self.state.login_record(&user))
            }
            TranscriptCommand::CheckAdmin => show::check(self.state.check_admin(&caller)),
            TranscriptCommand::CheckCall(requirement) => {
                show::check(self.state.check_requirement(requirement, &caller))
            }
            TranscriptCommand::CheckIdentity => show::check(self.state.check_identity(&caller)),
            TranscriptCommand::Show => show::meta(&self.state),
        }
    }

    fn caller(&self, text: &str) -> Caller {
        let identity = match text {
            "anon" => return Caller::ANONYMOUS,
            "internal" => {
                return Caller {
                    identity: CallerIdentity::Internal,
                    auth_revision: 0,
                };
            }
            named => named,
        };
        let (named, revision) = identity.split_once('@').expect("a caller is name@revision");
        let auth_revision = match revision {
            "" => self.state.auth_revision(),
            number => number.parse().expect("the revision is a number"),
        };
        let (name, credential) = if let Some((name, token)) = named.split_once('#') {
            let (key, epoch) = self.tokens[token];
            (name, Credential::SimpleToken(key, epoch))
        } else if let Some((name, claim)) = named.split_once('$') {
            (
                name,
                Credential::Jwt(claim.parse().expect("the claim is a number")),
            )
        } else {
            (named, Credential::Certificate)
        };
        Caller {
            identity: CallerIdentity::User(name.into(), credential),
            auth_revision,
        }
    }

    fn apply(&mut self, caller: Caller, op: Op) -> String {
        let applied = self.commit(caller, op);
        let events = show::events(&applied.events);
        match &applied.result {
            Err(error) => error.to_string(),
            Ok(response) => show::response(response, &self.state, &events),
        }
    }

    /// Formats the live tokens with their refresh counts, least recently refreshed first.
    fn live_tokens(&self) -> String {
        let name = |key: &SimpleTokenId| {
            let named = self.tokens.iter().find(|(_, (named, _))| named == key);
            named.map_or("?", |(name, _)| name)
        };
        let live = self.state.tokens_refreshed_until(u64::MAX);
        let live: Vec<String> = live
            .map(|(key, count)| format!("{}×{count}", name(&key)))
            .collect();
        if live.is_empty() {
            return "none".to_owned();
        }
        live.join(" ")
    }

    fn login(&mut self, caller: Caller, login: LoginCommand) -> String {
        let LoginCommand {
            name,
            epoch,
            kind,
            token,
            limits,
        } = login;
        let known = self
            .state
            .login_record(&name)
            .map_or(0, |record| record.epoch);
        let epoch = epoch.unwrap_or(known);
        let prefix_hash = [7; 32];
        let login = Authenticate {
            user: name,
            epoch,
            kind,
            prefix_hash,
            limits,
        };
        let applied = self.commit(caller, Op::Authenticate(login));
        assert!(applied.events.is_empty(), "a login must produce no events");
        match applied.result {
            Ok(ApplyResponse::Authenticated(key)) => {
                assert_eq!(
                    key,
                    SimpleTokenId {
                        index: applied.index,
                        prefix_hash
                    }
                );
                let epoch = self
                    .state
                    .token(&key)
                    .expect("the token was just issued")
                    .epoch;
                self.tokens.insert(token, (key, epoch));
                format!("token of epoch {epoch}")
            }
            Ok(ApplyResponse::AuthenticateAgain) => "compare again".to_owned(),
            Ok(ApplyResponse::Admitted(revision)) => {
                assert_eq!(revision, self.state.auth_revision());
                "ok".to_owned()
            }
            Ok(response) => panic!("unexpected response to a login: {response:?}"),
            Err(error) => error.to_string(),
        }
    }

    /// Applies a log entry, stores its writes, and asserts the invariants that must hold after every entry.
    fn commit(&mut self, caller: Caller, op: Op) -> AppliedEntry {
        let before = self.state.clone();
        let index = before.meta().applied_index + 1;
        let command = Command {
            request_id: index,
            caller,
            op,
        };
        let applied = self
            .state
            .apply(index, 1, Some(command), &self.store)
            .unwrap();
        let meta = self.state.meta();
        self.store.commit(&applied, meta);
        assert_eq!(applied.revision, meta.kv_revision);
        assert_ne!(meta.digest, before.meta().digest);
        if applied.result.is_err() {
            let mut image = before.image();
            image.meta = StateMeta {
                applied_index: index,
                applied_term: 1,
                digest: meta.digest,
                ..image.meta
            };
            assert_eq!(
                self.state.image(),
                image,
                "a rejected entry changed the state"
            );
        }
        let auth_changed = applied.events.contains(&KeyOrAuthChangeEvent::AuthChanged);
        assert_eq!(auth_changed, meta.generation != before.meta().generation);
        assert_eq!(
            self.state,
            State::restore(self.state.image()),
            "derived structures differ"
        );
        assert_eq!(
            self.state,
            State::restore(self.store.image()),
            "the stored writes do not reproduce the state"
        );
        applied
    }
}

#[track_caller]
fn check(transcript: &str) {
    let mut runner = TranscriptRunner::new();
    for row in parse::rows(transcript) {
        let result = runner.run(&row);
        assert_eq!(
            result, row.result,
            "line {}: {} {}",
            row.line, row.caller, row.command
        );
    }
}

#[test]
fn invalid_user_changes_fail_with_the_same_errors_as_in_etcd() {
    check(include_str!("../testdata/users.txt"));
}

#[test]
fn invalid_role_changes_fail_with_the_same_errors_as_in_etcd() {
    check(include_str!("../testdata/roles.txt"));
}

#[test]
fn maintenance_role_has_no_effect_if_created_before_cluster_version_0_5() {
    check(include_str!("../testdata/maintenance_roles.txt"));
}

#[test]
fn disabling_auth_invalidates_all_tokens() {
    check(include_str!("../testdata/switching.txt"));
}

#[test]
fn tokens_become_invalid_after_password_change_or_user_deletion() {
    check(include_str!("../testdata/credentials.txt"));
}

#[test]
fn simple_tokens_are_refreshed_and_expired_by_log_entries() {
    check(include_str!("../testdata/tokens.txt"));
}

#[test]
fn permission_grants_cover_exactly_their_key_ranges() {
    check(include_str!("../testdata/ranges.txt"));
}

#[test]
fn key_value_requests_need_permission_on_the_requested_keys() {
    check(include_str!("../testdata/data_requests.txt"));
}

#[test]
fn invalid_transaction_changes_no_keys() {
    check(include_str!("../testdata/transactions.txt"));
}

#[test]
fn membership_changes_follow_etcds_rules() {
    check(include_str!("../testdata/members.txt"));
}

#[test]
fn alarms_block_requests_until_they_are_cleared() {
    check(include_str!("../testdata/alarms.txt"));
}

#[test]
fn lease_calls_need_permission_on_the_attached_keys() {
    check(include_str!("../testdata/leases.txt"));
}

#[test]
fn compaction_makes_older_revisions_unreadable() {
    check(include_str!("../testdata/compaction.txt"));
}

#[test]
fn range_reads_honour_the_request_options() {
    check(include_str!("../testdata/keys_and_revisions.txt"));
}
