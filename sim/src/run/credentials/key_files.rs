//! The JWT keys of a run, and the simulated key files of plans with `signed_tokens.key_files`.
//!
//! Keys are numbered from 1. Each number stands for two keys that are rotated together. One is the cluster's own key,
//! in PEM files. The other is the key of an identity provider, in a JWKS file. The history records what the files
//! contained when a member loaded them. It does not record which keys the member parsed from them.

use super::jwt;
use super::key_file_contents::{
    InvalidKeyFile, JWKS_FILE, KeyFileContents, MemberJwtKeyIds, PRIVATE_FILE, PUBLIC_FILE,
};
use super::provider::{IdentityProvider, clock_lag_s};
use super::reload_monitor::{ExpectedKeyMetrics, KeyReloadMonitor};
use crate::support::jwt_key::{FormatChooser, JwtKey};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use gatehouse::credential::jwt::{Jwt, JwtSettings, KeyFileReader};
use gatehouse_judge::property::Property;
use gatehouse_judge::record::{AuthStatus, HistoryEventKind, IssuedJwt};
use gatehouse_judge::verdict::Verdict;
use gatehouse_plans::plan::{ExternalJwt, JwtConfig, KEY_ROTATIONS_MAX, Plan};
use gatehouse_plans::rng::{Rng, RngPurpose};
use serde_json::Value;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

/// Keys in the files at the start of a run.
const FIRST_KEYS: MemberJwtKeyIds = MemberJwtKeyIds {
    oldest: 1,
    newest: 1,
    signing: 1,
};

/// Number of polls, two a second, after which an invalid file is restored. `docs/auth.md`: a member keeps its keys "for two
/// seconds". The sequence of JWTs checks what happens later.
const INVALID_READS_MAX: u32 = 4;

/// State of one member's JWT key files.
struct MemberJwtKeyFiles {
    written: KeyFileContents,
    /// File that currently replaces its valid version in `written`, if any.
    invalid: Option<InvalidKeyFile>,
    invalid_reads: u32,
    monitor: KeyReloadMonitor,
    /// Reference to the reader of the member's current process. It is dead once the server has exited.
    reader: Weak<()>,
}

/// The events that the members must have logged. `docs/auth.md`: "Each reload increases
/// `gatehouse_jwt_key_reloads_total` and logs the keys".
#[derive(Clone, Copy, Default)]
pub(crate) struct ExpectedKeyLogLines {
    /// Whether the members read their keys from files.
    pub(crate) has_key_files: bool,
    pub(crate) reloads: u64,
    /// Sum of the unusable JWKS entries over all reloads.
    pub(crate) skipped_keys: u64,
}

struct JwtKeyState {
    config: JwtConfig,
    formats: FormatChooser,
    provider: IdentityProvider,
    members: BTreeMap<u64, MemberJwtKeyFiles>,
    /// Number of the key with which the simulator signs JWTs when it acts as an issuer outside the cluster.
    external_key: u64,
    /// Tokens that were signed outside the cluster with key files. Each has the number of its key and, if it is from the
    /// identity provider, its description for the history.
    external_tokens: BTreeMap<String, (u64, Option<IssuedJwt>)>,
    /// First violation of the promises about loading keys.
    violation: Option<Verdict>,
    log_lines: ExpectedKeyLogLines,
}

impl JwtKeyState {
    fn contents(&mut self, member: u64, ids: MemberJwtKeyIds) -> KeyFileContents {
        KeyFileContents::new(
            (&self.config, &self.provider),
            member,
            ids,
            &mut self.formats,
        )
    }

    fn member(&mut self, member: u64) -> &mut MemberJwtKeyFiles {
        let (settings, formats) = ((&self.config, &self.provider), &mut self.formats);
        self.members
            .entry(member)
            .or_insert_with(|| MemberJwtKeyFiles {
                written: KeyFileContents::new(settings, member, FIRST_KEYS, formats),
                invalid: None,
                invalid_reads: 0,
                monitor: KeyReloadMonitor::default(),
                reader: Weak::new(),
            })
    }

    /// Keeps the first violation. An error in `checked` is a sentence about `member`, without its subject.
    fn report(&mut self, member: u64, checked: Result<(), String>) {
        if let Err(problem) = checked {
            let finding = Verdict::violation(Property::P7, format!("n{member} {problem}"));
            self.violation.get_or_insert(finding.about_member(member));
        }
    }

    /// Returns the number of the cluster's key that signed `token`, which the login `call` returned. Also checks the
    /// token's key id: "A login's token has a `kid` if `jwks` gives the signing key an id" (`docs/auth.md`).
    fn login_signer(&mut self, call: u64, token: &str) -> Option<u64> {
        let (message, signature) = token.rsplit_once('.')?;
        let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;
        let has_signed =
            |key: &u64| JwtKey::of(&self.config.method, *key).has_signed(message, &signature);
        let key = (1..=KEY_ROTATIONS_MAX + 1).find(has_signed)?;
        let header = URL_SAFE_NO_PAD.decode(message.split_once('.')?.0).ok()?;
        let header: Value = serde_json::from_slice(&header).ok()?;
        let (named, listed) = (
            &header["kid"],
            Value::from(self.provider.cluster_key_id(key)),
        );
        if *named != listed {
            let sentence = format!(
                "the JWT from call {call} has the kid {named}, but the kid of its key in the JWKS file is {listed}"
            );
            self.violation
                .get_or_insert(Verdict::violation(Property::P7, sentence).about(vec![call]));
        }
        Some(key)
    }
}

/// The JWT keys of a run: those of every member, and those that sign tokens outside the cluster.
#[derive(Clone)]
pub(crate) struct SimulatedJwtKeys {
    /// The state, or `None` if the plan uses simple tokens.
    state: Option<Arc<Mutex<JwtKeyState>>>,
    /// Callback that adds an event to the run's history, for example when a member loads its key files.
    record: Arc<dyn Fn(HistoryEventKind) + Send + Sync>,
}

impl SimulatedJwtKeys {
    /// Creates the simulated JWT keys for a run of `plan` with `seed`. `record` is a callback
    /// that adds an event to the run's history.
    pub(crate) fn new(
        plan: &Plan,
        seed: u64,
        record: impl Fn(HistoryEventKind) + Send + Sync + 'static,
    ) -> SimulatedJwtKeys {
        let state = plan.cluster.signed_tokens.clone().map(|config| {
            let rng = config
                .varied_formats
                .then(|| Rng::new(seed, RngPurpose::KeyFormats));
            let mut formats = FormatChooser(rng);
            Arc::new(Mutex::new(JwtKeyState {
                config,
                provider: IdentityProvider::new(clock_lag_s(plan), &mut formats),
                formats,
                members: BTreeMap::new(),
                external_key: 1,
                external_tokens: BTreeMap::new(),
                violation: None,
                log_lines: ExpectedKeyLogLines::default(),
            }))
        });
        SimulatedJwtKeys {
            state,
            record: Arc::new(record),
        }
    }

    fn state(&self) -> Option<MutexGuard<'_, JwtKeyState>> {
        Some(
            self.state
                .as_ref()?
                .lock()
                .unwrap_or_else(PoisonError::into_inner),
        )
    }

    fn key_files(&self) -> MutexGuard<'_, JwtKeyState> {
        self.state().expect("a plan with key files uses JWTs")
    }

    /// Returns the signer and verifier with which `member` boots, or `None` if the plan uses simple tokens.
    pub(crate) fn for_member(&self, member: u64) -> Option<Jwt> {
        let mut guard = self.state()?;
        let state = &mut *guard;
        if state.config.varied_formats {
            let checked = jwt::try_invalid_keys(&state.config.method, &mut state.formats);
            state.report(member, checked);
        }
        if state.config.key_files.is_none() {
            return Some(jwt::for_member(&state.config, member, &mut state.formats));
        }
        let mut settings = JwtSettings::default();
        settings.method.clone_from(&state.config.method);
        settings.ttl = Some(Duration::from_secs(state.config.ttl_s));
        settings.private =
            (!state.config.verify_only.contains(&member)).then(|| PRIVATE_FILE.into());
        settings.public = vec![PUBLIC_FILE.into()];
        settings.jwks = Some(JWKS_FILE.into());
        settings.claims = state.provider.claim_requirements();
        let files = state.member(member);
        // The polls of the previous process must not restore the file during the first attempt to start.
        files.invalid_reads = 0;
        let has_invalid_file = files.invalid.is_some();
        drop(guard);
        if has_invalid_file {
            // The member must not start with this file, and the monitor reports it if it does. The operator then
            // restores the file.
            drop(Jwt::load(&settings, self.reader(member)));
        }
        let mut state = self.key_files();
        let files = state.member(member);
        files.invalid = None;
        files.monitor.boot(files.written.trusted_keys);
        drop(state);
        Some(Jwt::load(&settings, self.reader(member)).expect("the simulated key files are valid"))
    }

    fn reader(&self, member: u64) -> MemberJwtKeyFileReader {
        let alive = Arc::new(());
        self.key_files().member(member).reader = Arc::downgrade(&alive);
        MemberJwtKeyFileReader {
            keys: self.clone(),
            member,
            _alive: alive,
        }
    }

    /// Makes one key file of `member` invalid, until the next call of [`SimulatedJwtKeys::write`] or until the member
    /// boots or is about to distrust the file. `choice` is a random number that selects the file. Returns the file's
    /// name and its defect.
    pub(crate) fn damage(&self, member: u64, choice: u64) -> Option<String> {
        let state = &mut *self.key_files();
        // A machine that has never booted has no files yet.
        let files = state.members.get_mut(&member)?;
        let invalid = files
            .written
            .damage(choice, &state.config.method, &mut state.formats);
        let description = format!("{} {}", invalid.name, invalid.problem);
        files.monitor.write_invalid(description.clone());
        (files.invalid, files.invalid_reads) = (Some(invalid), 0);
        Some(description)
    }

    /// Overwrites the JWT key files of `member`, so that they hold the keys `ids`.
    pub(crate) fn write(&self, member: u64, ids: MemberJwtKeyIds) {
        let mut state = self.key_files();
        let contents = state.contents(member, ids);
        let files = state.member(member);
        // A new signing key changes nothing for a member that only verifies.
        if files.invalid.take().is_some() || contents.files != files.written.files {
            files.monitor.write_valid(contents.trusted_keys);
        }
        files.written = contents;
    }

    /// Whether the server of `member` has started and has not exited.
    pub(crate) fn has_reader(&self, member: u64) -> bool {
        self.key_files().member(member).reader.strong_count() > 0
    }

    /// Notes that `elapsed` has passed, and checks that `member` is not late with a reload if it `is_running`.
    pub(crate) fn advance(&self, member: u64, elapsed: Duration, is_running: bool) {
        let mut state = self.key_files();
        let checked = state.member(member).monitor.advance(elapsed, is_running);
        state.report(member, checked);
    }

    /// Returns the values that the JWT metrics of `member` must have, or `None` if it may not have reacted to the
    /// current contents of its key files yet.
    pub(crate) fn expected_metrics(&self, member: u64) -> Option<ExpectedKeyMetrics> {
        self.key_files().member(member).monitor.expected_metrics()
    }

    /// Checks `page`, a response of `member` to `/metrics`, against the values that were `expected` when it was
    /// requested. Does nothing if these values have changed since.
    pub(crate) fn check_metrics(&self, member: u64, expected: ExpectedKeyMetrics, page: &str) {
        if self.expected_metrics(member) == Some(expected) {
            self.key_files().report(member, expected.compare(page));
        }
    }

    /// Returns the first violation of the promises about loading JWT keys.
    pub(crate) fn violation(&self) -> Option<Verdict> {
        self.state()?.violation.clone()
    }

    /// Returns the events about key files that the members must have logged.
    pub(crate) fn expected_log_lines(&self) -> ExpectedKeyLogLines {
        self.state()
            .map(|state| state.log_lines)
            .unwrap_or_default()
    }

    /// Selects, by its number, the key with which the simulator signs JWTs when it acts as an issuer outside the cluster.
    pub(crate) fn sign_externally_with(&self, key: u64) {
        self.key_files().external_key = key;
    }

    /// Creates and signs a JWT as an issuer outside the cluster would. `issue` describes the token. Returns `None` if
    /// the plan uses simple tokens instead of JWTs.
    pub(crate) fn issue(&self, status: AuthStatus, issue: &ExternalJwt) -> Option<String> {
        let state = &mut *self.state()?;
        let key = state.external_key;
        let (token, described) = if issue.provider {
            let expiry = jwt::claims(status, issue).exp;
            let (token, forged) = state
                .provider
                .issue(issue, (key, expiry), &mut state.formats);
            let described = IssuedJwt {
                call: 0,
                user: issue.user.as_str().into(),
                revision: IssuedJwt::NO_REVISION,
                expires_us: jwt::run_time_us(expiry)?,
                forged,
            };
            (token, Some(described))
        } else {
            (jwt::issue(&state.config, key, status, issue), None)
        };
        if state.config.key_files.is_some() {
            state
                .external_tokens
                .insert(token.clone(), (key, described));
        }
        Some(token)
    }

    /// Describes the JWT `token` for the history. `call` is the number of the call that returned the token. If the plan
    /// uses key files, also records in the history which key signed the token. Returns `None` if the token is not a
    /// JWT.
    pub(crate) fn decode(&self, call: u64, token: &str, forged: bool) -> Option<IssuedJwt> {
        let mut state = self.state()?;
        if state.config.key_files.is_none() {
            return jwt::decode(call, token, forged);
        }
        let (signer, described) = match state.external_tokens.remove(token) {
            Some((key, described)) => ((!forged).then_some(key), described),
            None => (state.login_signer(call, token), None),
        };
        drop(state);
        if let Some(signing_key) = signer {
            (self.record)(HistoryEventKind::SignedWith { call, signing_key });
        }
        let described = described.map(|described| IssuedJwt { call, ..described });
        described.or_else(|| jwt::decode(call, token, forged))
    }
}

/// Reader through which one member reads its simulated JWT key files.
struct MemberJwtKeyFileReader {
    keys: SimulatedJwtKeys,
    member: u64,
    _alive: Arc<()>,
}

impl KeyFileReader for MemberJwtKeyFileReader {
    fn read(&mut self, path: &Path) -> io::Result<Vec<u8>> {
        let name = path.to_str().unwrap_or_default();
        let mut state = self.keys.key_files();
        let files = state.member(self.member);
        if files.invalid.as_ref().is_some_and(|it| it.name == name) {
            files.invalid_reads += 1;
            if files.invalid_reads > INVALID_READS_MAX {
                files.invalid = None;
                files.monitor.write_valid(files.written.trusted_keys);
            }
        }
        let bytes = match &files.invalid {
            Some(invalid) if invalid.name == name => invalid.bytes.clone(),
            _ => files
                .written
                .files
                .get(name)
                .cloned()
                .map(String::into_bytes),
        };
        bytes.ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn loaded(&mut self) {
        let mut state = self.keys.key_files();
        let files = state.member(self.member);
        let reloads = u64::from(files.monitor.has_loaded());
        let skipped_keys = reloads * files.written.unusable_keys;
        let (ids, checked) = (files.written.ids, files.monitor.load());
        state.log_lines = ExpectedKeyLogLines {
            has_key_files: true,
            reloads: state.log_lines.reloads + reloads,
            skipped_keys: state.log_lines.skipped_keys + skipped_keys,
        };
        state.report(self.member, checked);
        drop(state);
        (self.keys.record)(HistoryEventKind::KeysLoaded {
            member: self.member,
            oldest_key: ids.oldest,
            newest_key: ids.newest,
            signing_key: ids.signing,
        });
    }
}
