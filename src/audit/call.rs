//! The audit record of one client call. The steps of the call add what they learn, and the record is made when the call
//! ends. A call that is cancelled after it may have had an effect is recorded too, so a client cannot hide a write by
//! disconnecting.

use super::line::AuditLineBuilder;
use super::missing::MissingPermission;
use super::queue::RecordQueue;
use super::subject::Subject;
use crate::config::AuditLevel;
use crate::platform::ClientAddress;
use crate::state::{ApplyError, Caller, CallerIdentity, Credential, State, UserName, v2};
use std::sync::{Arc, Mutex, PoisonError};

/// The protocol over which a call arrived.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Protocol {
    #[default]
    Grpc,
    /// The JSON gateway.
    Json,
    V2,
}

/// The connection over which a call arrived.
#[derive(Clone, Debug, Default)]
pub(crate) struct CallOrigin {
    /// Address of the client. It is known only while the audit log is on.
    pub(crate) client: Option<ClientAddress>,
    pub(crate) protocol: Protocol,
}

/// The kind of credential with which a caller was identified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CredentialKind {
    /// The caller is anonymous, or auth is disabled.
    None,
    Password,
    SimpleToken,
    Jwt,
    Certificate,
    /// A token that identifies no user.
    InvalidToken,
    /// The log entry does not say who the caller was (`--v2-auth=receiver`).
    Unknown,
}

impl CredentialKind {
    /// Returns the user of `caller` and the kind of its credential.
    pub(crate) fn of(caller: &Caller) -> (Option<&UserName>, CredentialKind) {
        let CallerIdentity::User(user, credential) = &caller.identity else {
            return (None, CredentialKind::None);
        };
        let kind = match credential {
            Credential::SimpleToken(..) => CredentialKind::SimpleToken,
            Credential::Jwt(_) => CredentialKind::Jwt,
            Credential::Certificate => CredentialKind::Certificate,
        };
        (Some(user), kind)
    }

    /// Returns the user of a v2 caller and the kind of its credential.
    pub(crate) fn of_v2(caller: &v2::Caller) -> (Option<&UserName>, CredentialKind) {
        match caller {
            v2::Caller::Guest | v2::Caller::Unverified => (None, CredentialKind::None),
            v2::Caller::User(user, _) => (Some(user), CredentialKind::Password),
            v2::Caller::Certificate(user) => (Some(user), CredentialKind::Certificate),
            v2::Caller::Decided => (None, CredentialKind::Unknown),
        }
    }

    fn name(self) -> &'static str {
        match self {
            CredentialKind::None => "none",
            CredentialKind::Password => "password",
            CredentialKind::SimpleToken => "simple-token",
            CredentialKind::Jwt => "jwt",
            CredentialKind::Certificate => "certificate",
            CredentialKind::InvalidToken => "invalid-token",
            CredentialKind::Unknown => "unknown",
        }
    }
}

/// The way in which a call ended.
pub(crate) enum CallOutcome {
    Allowed,
    /// The state machine rejected the call, for its credential, its permissions or another reason.
    Rejected(ApplyError),
    /// The call had no effect, for a reason other than its credential or permissions.
    Failed(String),
    /// The call may or may not have had an effect.
    Unknown(String),
}

/// Collects the facts for the audit record of one call. Clones refer to the same record. If the audit log is off, no
/// method does anything.
#[derive(Clone, Default)]
pub(crate) struct CallAudit(Option<Arc<Mutex<AuditedCallDetails>>>);

struct AuditedCallDetails {
    queue: Arc<RecordQueue>,
    log_level: AuditLevel,
    origin: CallOrigin,
    call: &'static str,
    user: Option<UserName>,
    /// Kind of the caller's credential, or `None` if the call ended before the credential was examined.
    credential: Option<CredentialKind>,
    subject: Subject,
    is_proposed: bool,
    /// Log index and auth revision at which the call was decided.
    position: Option<(u64, u64)>,
    /// State in which the call was decided. It explains a denial.
    state: Option<State>,
    is_finished: bool,
}

impl CallAudit {
    /// Begins the record of a call named `call`, which goes to `queue` if `level` includes it.
    pub(super) fn begin(
        queue: &Arc<RecordQueue>,
        level: AuditLevel,
        call: &'static str,
        origin: CallOrigin,
    ) -> CallAudit {
        CallAudit(Some(Arc::new(Mutex::new(AuditedCallDetails {
            queue: Arc::clone(queue),
            log_level: level,
            origin,
            call,
            user: None,
            credential: None,
            subject: Subject::default(),
            is_proposed: false,
            position: None,
            state: None,
            is_finished: false,
        }))))
    }

    fn update(&self, change: impl FnOnce(&mut AuditedCallDetails)) {
        if let Some(facts) = &self.0 {
            change(&mut facts.lock().unwrap_or_else(PoisonError::into_inner));
        }
    }

    /// Sets the name of a v2 call, which is known only once the request has been parsed.
    pub(crate) fn rename(&self, call: &'static str) {
        self.update(|facts| facts.call = call);
    }

    /// Notes the objects that the call concerns.
    pub(crate) fn describe(&self, subject: impl FnOnce() -> Subject) {
        self.update(|facts| facts.subject = subject());
    }

    /// Notes who makes the call. With a password, `user` is the name that the client claims.
    pub(crate) fn identify(&self, (user, credential): (Option<&UserName>, CredentialKind)) {
        self.update(|facts| (facts.user, facts.credential) = (user.cloned(), Some(credential)));
    }

    /// Notes that the call is proposed as a log entry, which will decide it.
    pub(crate) fn proposing(&self) {
        self.update(|facts| (facts.is_proposed, facts.position, facts.state) = (true, None, None));
    }

    /// Notes that the call is decided in `state`.
    pub(crate) fn decided_in(&self, state: &State) {
        self.update(|facts| facts.set_state(state.clone()));
    }

    /// Notes that the call's log entry was applied at `index`. `rejected_in` is the state if the entry was rejected.
    pub(crate) fn applied(&self, index: u64, auth_revision: u64, rejected_in: Option<&State>) {
        self.update(|facts| {
            facts.position = Some((index, auth_revision));
            facts.state = rejected_in.cloned();
        });
    }

    /// Records the call, if the log's level includes it. A stream that was allowed gets a second record if it ends with
    /// an error. `current` returns the member's state, which is used if no other state has decided a rejection.
    pub(crate) fn finish(
        &self,
        outcome: impl FnOnce() -> CallOutcome,
        current: impl FnOnce() -> State,
    ) {
        self.update(|facts| {
            let was_finished = std::mem::replace(&mut facts.is_finished, true);
            match outcome() {
                CallOutcome::Allowed if was_finished => {}
                CallOutcome::Allowed => facts.record("allowed", None, None),
                CallOutcome::Rejected(error) => {
                    if facts.state.is_none() {
                        facts.set_state(current());
                    }
                    facts.record_rejection(&error);
                }
                CallOutcome::Failed(reason) => facts.record("failed", Some(&reason), None),
                CallOutcome::Unknown(reason) => facts.record("unknown", Some(&reason), None),
            }
            // A stream keeps its record for a long time, and must not keep an old state in memory.
            facts.state = None;
        });
    }

    /// Records a v2 call whose caller was identified and lacks the permission.
    pub(crate) fn finish_v2_denied(&self) {
        self.update(|facts| {
            facts.is_finished = true;
            let missing = MissingPermission::of_v2(facts.call, &facts.subject);
            facts.record(DENIED, Some("permission denied"), missing);
            facts.state = None;
        });
    }

    /// Whether the call has been recorded already.
    pub(crate) fn is_finished(&self) -> bool {
        let mut is_finished = false;
        self.update(|facts| is_finished = facts.is_finished);
        is_finished
    }
}

/// The decision of a call that was refused for its credential or its permissions.
const DENIED: &str = "denied";

impl AuditedCallDetails {
    fn set_state(&mut self, state: State) {
        self.position = Some((state.meta().applied_index, state.auth_revision()));
        self.state = Some(state);
    }

    fn record_rejection(&self, error: &ApplyError) {
        let state = self.state.as_ref();
        let caller = state.zip(self.user.as_ref());
        let is_auth_on = state.is_some_and(State::auth_enabled);
        let (decision, reason) = match error {
            // This is also the error for an attempt to add a user without a name.
            ApplyError::UserEmpty if is_auth_on && self.user.is_none() => {
                (DENIED, Some("no credential"))
            }
            // A certificate may name a user who does not exist.
            ApplyError::UserNotFound
                if is_auth_on
                    && caller.is_some_and(|(state, user)| state.login_record(user).is_none()) =>
            {
                (DENIED, Some("the caller is not a user"))
            }
            ApplyError::PermissionDenied
            | ApplyError::InvalidAuthToken
            | ApplyError::AuthOldRevision
            | ApplyError::AuthFailed => (DENIED, None),
            ApplyError::NoPasswordUser if self.call == "Authenticate" => (DENIED, None),
            _ => ("failed", None),
        };
        let missing = caller
            .filter(|_| {
                *error == ApplyError::PermissionDenied && self.origin.protocol != Protocol::V2
            })
            .and_then(|(state, user)| {
                MissingPermission::find(state, user, self.call, &self.subject)
            });
        let reason = reason.map_or_else(|| error.to_string(), str::to_owned);
        self.record(decision, Some(&reason), missing);
    }

    fn record(&self, decision: &str, reason: Option<&str>, missing: Option<MissingPermission>) {
        if decision != DENIED && self.level() > self.log_level {
            return;
        }
        let mut line = self.queue.begin("call");
        if let Some(credential) = self.credential {
            write_identity(&mut line, self.user.as_ref(), credential);
        }
        if let Some(ClientAddress(client)) = &self.origin.client {
            line.text("client", client);
        }
        let protocol = match self.origin.protocol {
            Protocol::Grpc => "grpc",
            Protocol::Json => "json",
            Protocol::V2 => "v2",
        };
        line.text("protocol", protocol);
        line.text("call", self.call);
        self.subject.write_to(&mut line);
        line.text("decision", decision);
        if let Some(reason) = reason {
            // The reasons of the v2 API contain names.
            line.bytes("reason", reason.as_bytes());
        }
        if let Some(missing) = missing {
            missing.write_to(&mut line);
        }
        if let Some((index, auth_revision)) = self.position {
            line.position(index, auth_revision);
        }
        self.queue.push(line);
    }

    /// Returns the lowest level at which the call is recorded although it was not denied.
    fn level(&self) -> AuditLevel {
        match self.call {
            "Authenticate" | "AuthEnable" | "AuthDisable" | "UserAdd" | "UserDelete" => {
                AuditLevel::Auth
            }
            "UserChangePassword" | "UserGrantRole" | "UserRevokeRole" | "RoleAdd" => {
                AuditLevel::Auth
            }
            "RoleDelete" | "RoleGrantPermission" | "RoleRevokePermission" => AuditLevel::Auth,
            "V2AuthEnable" | "V2AuthDisable" | "V2UserPut" | "V2UserDelete" => AuditLevel::Auth,
            "V2RolePut" | "V2RoleDelete" => AuditLevel::Auth,
            // These calls change a member without a log entry.
            "Defragment" | "MoveLeader" => AuditLevel::Writes,
            // These calls may fail before they are proposed.
            "Put" | "DeleteRange" | "LeaseGrant" => AuditLevel::Writes,
            _ if self.is_proposed => AuditLevel::Writes,
            _ => AuditLevel::Reads,
        }
    }
}

impl Drop for AuditedCallDetails {
    fn drop(&mut self) {
        let may_have_effect = self.is_proposed || self.position.is_some();
        // A simulation that panics drops its tasks when its clock can no longer be read.
        if may_have_effect && !self.is_finished && !std::thread::panicking() {
            self.record("unknown", Some("the call was cancelled"), None);
        }
    }
}

/// Adds the fields that say who made a call.
pub(super) fn write_identity(
    line: &mut AuditLineBuilder,
    user: Option<&UserName>,
    credential: CredentialKind,
) {
    if let Some(user) = user {
        line.bytes("user", user.as_str().as_bytes());
    }
    line.text("credential", credential.name());
}
