//! The audit record of one client call. The code that handles the call adds facts as it learns them, and the record is
//! queued when the call ends. A cancelled call is recorded too, so a client cannot hide a write or a guessed password
//! by disconnecting.

use super::line::AuditLineBuilder;
use super::missing::MissingPermission;
use super::queue::AuditRecordQueue;
use super::subject::AuditedRequestResources;
use crate::config::AuditLevel;
use crate::platform::ClientAddress;
use crate::state::{ApplyError, Caller, CallerIdentity, Credential, State, UserName, v2};
use std::sync::{Arc, Mutex, PoisonError};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum CallProtocol {
    #[default]
    Grpc,
    /// The call arrived over HTTP, at the JSON gateway to the v3 API.
    Json,
    V2,
}

/// The client address and the protocol of a call, for its audit record.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClientAddressAndProtocol {
    /// Address of the client. It is known only while the audit log is on.
    pub(crate) client: Option<ClientAddress>,
    pub(crate) protocol: CallProtocol,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CredentialKind {
    /// The caller is anonymous, or auth is disabled.
    None,
    Password,
    SimpleToken,
    Jwt,
    Certificate,
    /// The caller sent an auth token that is not valid, so no user was identified.
    InvalidToken,
    /// The credential is unknown, because the log entry does not name its caller. This is the case for v2 API requests
    /// under `--v2-auth=receiver`, which are authorised before they are proposed.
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

/// The outcome of a client call, as the audit log records it.
pub(crate) enum CallOutcome {
    Allowed,
    /// The state machine rejected the call with this error. The cause may be an invalid credential, a missing
    /// permission, or anything else.
    Rejected(ApplyError),
    /// The member ended a stream because its credential is no longer valid.
    Denied(String),
    /// The call had no effect, for a reason other than its credential or permissions.
    Failed(String),
    /// The call may or may not have had an effect.
    Unknown(String),
}

/// Handle through which the code that serves a client call fills in the call's audit record. Clones refer to the same
/// record. If the audit log is off, all methods do nothing.
#[derive(Clone, Default)]
pub(crate) struct CallAuditRecorder(Option<Arc<Mutex<AuditedCallDetails>>>);

struct AuditedCallDetails {
    queue: Arc<AuditRecordQueue>,
    log_level: AuditLevel,
    origin: ClientAddressAndProtocol,
    call: &'static str,
    user: Option<UserName>,
    /// Kind of the caller's credential, or `None` if the call ended before the credential was examined.
    credential: Option<CredentialKind>,
    subject: AuditedRequestResources,
    /// Whether the request is known to change nothing. It decides the level of the RPCs that can either read or write.
    is_read_only: bool,
    /// Raft log index and auth revision of the state against which the call was authorised. If the call was proposed to
    /// raft, the index is that of its own log entry.
    position: Option<(u64, u64)>,
    /// State of the member against which the call was authorised. If the call is denied, this state is used to find out
    /// why, for example which permission was missing.
    state: Option<State>,
    is_finished: bool,
    /// Whether the denial that ended the call's stream has been recorded, perhaps before its client has read it.
    is_stream_denied: bool,
}

impl CallAuditRecorder {
    /// Starts to collect the audit record of a client call. `call` is the name of the RPC. The finished record is added
    /// to `queue` if the configured audit `level` covers such a call.
    pub(super) fn begin(
        queue: &Arc<AuditRecordQueue>,
        level: AuditLevel,
        call: &'static str,
        origin: ClientAddressAndProtocol,
    ) -> CallAuditRecorder {
        CallAuditRecorder(Some(Arc::new(Mutex::new(AuditedCallDetails {
            queue: Arc::clone(queue),
            log_level: level,
            origin,
            call,
            user: None,
            credential: None,
            subject: AuditedRequestResources::default(),
            is_read_only: false,
            position: None,
            state: None,
            is_finished: false,
            is_stream_denied: false,
        }))))
    }

    fn update(&self, change: impl FnOnce(&mut AuditedCallDetails)) {
        if let Some(facts) = &self.0 {
            change(&mut facts.lock().unwrap_or_else(PoisonError::into_inner));
        }
    }

    /// Sets the call's name in the audit record, such as `V2Get`. Requests to the v2 API need this, because their
    /// operation is known only after the request has been parsed.
    pub(crate) fn rename(&self, call: &'static str) {
        self.update(|facts| facts.call = call);
    }

    /// Sets the keys, leases, users, roles or members that the audit record lists for the call. The closure `subject`
    /// is not called if the audit log is off.
    pub(crate) fn describe(&self, subject: impl FnOnce() -> AuditedRequestResources) {
        self.update(|facts| facts.subject = subject());
    }

    /// Sets the caller's user name and kind of credential in the audit record. If the credential is a password, `user`
    /// is the name that the client sent, even if the password is wrong.
    pub(crate) fn identify(&self, (user, credential): (Option<&UserName>, CredentialKind)) {
        self.update(|facts| (facts.user, facts.credential) = (user.cloned(), Some(credential)));
    }

    /// Notes that a Txn or an Alarm call changes nothing, and thus belongs to the level `reads`.
    pub(crate) fn mark_as_read_only(&self) {
        self.update(|facts| facts.is_read_only = true);
    }

    /// Notes that the call is being proposed to raft. Its permission will be checked when its log entry is applied. The
    /// recorder therefore discards the member state that it stored for an earlier check.
    pub(crate) fn proposing(&self) {
        self.update(|facts| (facts.position, facts.state) = (None, None));
    }

    /// Notes that the call's permission is checked against `state`. The audit record will report the applied index and
    /// the auth revision of that state.
    pub(crate) fn decided_in(&self, state: &State) {
        self.update(|facts| facts.set_state(state.clone()));
    }

    /// Stores the raft log `index` and the auth revision at which the call's entry was applied, for the audit record.
    ///
    /// `rejected_in` is set only if the entry was rejected. It is the member's state at that point, from which the
    /// recorder later works out why the call was denied.
    pub(crate) fn applied(&self, index: u64, auth_revision: u64, rejected_in: Option<&State>) {
        self.update(|facts| {
            facts.position = Some((index, auth_revision));
            facts.state = rejected_in.cloned();
        });
    }

    /// Adds the call's record to the audit log, if the configured audit level includes this kind of call. A streaming
    /// call gets one record when it is allowed, and a second record if it later ends with an error.
    ///
    /// The closure `current` returns the member's current state. It is called only to explain a rejection, and only if
    /// the state that caused the rejection was not stored in this recorder.
    pub(crate) fn finish(
        &self,
        outcome: impl FnOnce() -> CallOutcome,
        current: impl FnOnce() -> State,
    ) {
        self.update(|facts| {
            let was_finished = std::mem::replace(&mut facts.is_finished, true);
            match outcome() {
                _ if facts.is_stream_denied => {}
                CallOutcome::Allowed if was_finished => {}
                CallOutcome::Allowed => facts.record("allowed", None, None),
                CallOutcome::Rejected(error) => {
                    if facts.state.is_none() {
                        facts.set_state(current());
                    }
                    facts.record_rejection(&error);
                }
                CallOutcome::Denied(reason) => facts.record(DENIED, Some(&reason), None),
                CallOutcome::Failed(reason) => facts.record("failed", Some(&reason), None),
                CallOutcome::Unknown(reason) => facts.record("unknown", Some(&reason), None),
            }
            // This value lives as long as its stream, so it must not keep an old state in memory.
            facts.state = None;
        });
    }

    /// Records that `state` has denied a running stream with `error`, whether or not its client ever reads that error.
    pub(crate) fn deny_stream(&self, error: &ApplyError, state: &State) {
        self.finish(|| CallOutcome::Rejected(error.clone()), || state.clone());
        self.update(|facts| facts.is_stream_denied = true);
    }

    /// Adds a "permission denied" record to the audit log for a v2 API call. It is for callers whose credentials are
    /// valid but who lack a permission.
    pub(crate) fn finish_v2_denied(&self) {
        self.update(|facts| {
            facts.is_finished = true;
            let missing = MissingPermission::of_v2(facts.call, &facts.subject);
            facts.record(DENIED, Some("permission denied"), missing);
            facts.state = None;
        });
    }

    /// Ends the call without a record. This is for a stream whose requests each get their own record, and for a request
    /// that cannot be decoded.
    pub(crate) fn discard(&self) {
        self.update(|facts| facts.is_finished = true);
    }

    /// Awaits `response`, and records the call as cancelled if the returned future is dropped before that. A call needs
    /// this if a background task shares its recorder, because the record would otherwise wait for the end of that task.
    pub(crate) async fn record_if_cancelled<T>(&self, response: impl Future<Output = T>) -> T {
        struct Guard<'r>(Option<&'r CallAuditRecorder>);
        impl Drop for Guard<'_> {
            fn drop(&mut self) {
                if let Some(recorder) = self.0 {
                    recorder.update(AuditedCallDetails::record_cancellation);
                }
            }
        }
        let mut guard = Guard(Some(self));
        let response = response.await;
        guard.0.take();
        response
    }

    /// Whether the call's outcome has already been reported to the audit log.
    pub(crate) fn is_finished(&self) -> bool {
        let mut is_finished = false;
        self.update(|facts| is_finished = facts.is_finished);
        is_finished
    }
}

/// Value of an audit record's `decision` field if the call was rejected because of a missing or invalid credential, or
/// a missing permission.
const DENIED: &str = "denied";

impl AuditedCallDetails {
    fn set_state(&mut self, state: State) {
        self.position = Some((state.meta().applied_index, state.auth_revision()));
        self.state = Some(state);
    }

    fn record_cancellation(&mut self) {
        let was_finished = std::mem::replace(&mut self.is_finished, true);
        // When a simulation panics, its tasks are dropped after its clock has become unavailable. A record needs the
        // clock.
        if !was_finished && !std::thread::panicking() {
            self.record("unknown", Some("the call was cancelled"), None);
        }
    }

    fn record_rejection(&self, error: &ApplyError) {
        let state = self.state.as_ref();
        let caller = state.zip(self.user.as_ref());
        let is_auth_on = state.is_some_and(State::auth_enabled);
        let is_anonymous = self
            .user
            .as_ref()
            .is_none_or(|user| user.as_str().is_empty());
        let (decision, reason) = match error {
            // `UserEmpty` is also the error for adding a user with an empty name, which is not a denial. A stream may
            // end for a state in which auth was on, although it is off again in `state`.
            ApplyError::UserEmpty if is_anonymous && (is_auth_on || self.call != "UserAdd") => {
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
                *error == ApplyError::PermissionDenied && self.origin.protocol != CallProtocol::V2
            })
            .and_then(|(state, user)| {
                MissingPermission::find(state, user, self.call, &self.subject)
            });
        let reason = reason.map_or_else(|| error.to_string(), str::to_owned);
        self.record(decision, Some(&reason), missing);
    }

    fn has_certificate_of_unknown_user(&self) -> bool {
        let caller = self.state.as_ref().zip(self.user.as_ref());
        self.credential == Some(CredentialKind::Certificate)
            && self.origin.protocol != CallProtocol::V2
            && caller.is_some_and(|(state, user)| state.login_record(user).is_none())
    }

    fn record(&self, decision: &str, reason: Option<&str>, missing: Option<MissingPermission>) {
        // Every v2 call with a password is also a login, which its client must not be able to hide by giving up.
        let may_be_denied_login =
            decision == "unknown" && self.credential == Some(CredentialKind::Password);
        if decision != DENIED && !may_be_denied_login && self.level() > self.log_level {
            return;
        }
        let mut line = self.queue.begin("call");
        if let Some(credential) = self.credential {
            write_identity(&mut line, self.user.as_ref(), credential);
        }
        if decision == DENIED && self.has_certificate_of_unknown_user() {
            line.flag("unknown_user");
        }
        if let Some(ClientAddress(client)) = &self.origin.client {
            line.text("client", client);
        }
        let protocol = match self.origin.protocol {
            CallProtocol::Grpc => "grpc",
            CallProtocol::Json => "json",
            CallProtocol::V2 => "v2",
        };
        line.text("protocol", protocol);
        line.text("call", self.call);
        self.subject.write_to(&mut line);
        line.text("decision", decision);
        if let Some(reason) = reason {
            // The error messages of the v2 API contain names that clients chose, so they must be escaped.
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

    /// Returns the lowest audit level at which this kind of call is recorded. Denied calls are an exception: they are
    /// recorded at every level, whatever this method returns.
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
            "Put" | "DeleteRange" | "Compact" | "V2Put" | "V2Post" | "V2Delete" => {
                AuditLevel::Writes
            }
            "LeaseGrant" | "LeaseRevoke" | "LeaseKeepAlive" => AuditLevel::Writes,
            "Lock" | "Unlock" | "Campaign" | "Proclaim" | "Resign" => AuditLevel::Writes,
            "MemberAdd" | "MemberRemove" | "MemberUpdate" | "MemberPromote" => AuditLevel::Writes,
            "Defragment" | "MoveLeader" => AuditLevel::Writes,
            "Txn" | "Alarm" if !self.is_read_only => AuditLevel::Writes,
            _ => AuditLevel::Reads,
        }
    }
}

impl Drop for AuditedCallDetails {
    fn drop(&mut self) {
        self.record_cancellation();
    }
}

/// Adds the fields `user` and `credential`, which say who made a call, to an audit record.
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
