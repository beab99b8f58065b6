//! Interprets the outcome of a call: its error, and the interval in which it can have taken effect.

use crate::model::Refusal;
use crate::record::calls::{Call, NEVER, notes::V2_NO_VALUE};
use crate::record::words;
use crate::record::{Op, Outcome, Reply};

/// etcd's error for a peer URL that is added twice within one second, because it derives the ID from the URL and the time.
const MEMBER_ID_EXISTS: &str = "etcdserver: member ID already exist";

/// An interval between two events of a history. `from` and `to` are positions in the history's list of events, not raft
/// log indices. The interval excludes both of these events.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HistoryEventInterval {
    pub(crate) from: usize,
    pub(crate) to: usize,
}

impl<'h> Call<'h> {
    /// Returns the response, if the call succeeded.
    pub(crate) fn reply(&self) -> Option<&'h Reply> {
        match self.outcome? {
            Outcome::Ok(reply) => Some(reply),
            _ => None,
        }
    }

    /// Returns whether the call was rejected with an error that rules out any effect.
    pub fn is_refused(&self) -> bool {
        matches!(self.outcome, Some(Outcome::Refused { .. }))
    }

    /// Whether the call got no decision: its outcome is unknown, or its member was unavailable.
    pub fn is_lost(&self) -> bool {
        match self.outcome {
            Some(Outcome::Ok(_)) => false,
            Some(Outcome::Refused { code, message }) => {
                code == "Unavailable" || message.starts_with("not sent: ")
            }
            _ => self.error().is_none() && self.denial().is_none(),
        }
    }

    /// Returns the error about the caller's credential or permission with which the call was refused or its stream ended.
    pub fn denial(&self) -> Option<Refusal> {
        use Refusal::{
            AuthFailed, InvalidToken, OldRevision, PermissionDenied, UserEmpty, UserNotFound,
        };
        let (code, message) = match self.outcome? {
            Outcome::Ok(reply) => {
                let cancelled = reply.watched.as_ref().and_then(|it| it.ended.as_ref());
                ("", cancelled.or(reply.stream_error.as_ref())?.as_str())
            }
            Outcome::Refused { code, message } | Outcome::Unknown { code, message } => {
                (code.as_str(), message.as_str())
            }
        };
        // Unless the request names a user, the missing one is the caller.
        let names_user = matches!(
            self.op,
            Op::UserAdd { .. }
                | Op::UserGet { .. }
                | Op::UserDelete { .. }
                | Op::ChangePassword { .. }
                | Op::GrantRole { .. }
                | Op::RevokeRole { .. }
        );
        match Refusal::from_message(message) {
            Some(UserNotFound) if names_user => None,
            Some(it @ (AuthFailed | InvalidToken | OldRevision | UserEmpty | UserNotFound)) => {
                Some(it)
            }
            Some(PermissionDenied) => Some(PermissionDenied),
            // Some of etcd's services send its internal error, and a member ends a v2 watch without giving a reason.
            _ if message == "auth: user not found" => Some(UserNotFound),
            _ => (code == "PermissionDenied" || message == V2_NO_VALUE).then_some(PermissionDenied),
        }
    }

    /// Returns the error that the call got, or `None` if it got no error that the checker's model knows.
    ///
    /// An error with the gRPC code `Unknown` is recorded as an unknown outcome. Its message is still used here, because
    /// etcd sends all errors of its Lock, Election and Maintenance services with that code.
    pub(crate) fn error(&self) -> Option<Refusal> {
        match self.outcome? {
            Outcome::Refused { message, .. } if message == MEMBER_ID_EXISTS => {
                Some(Refusal::MemberKnown)
            }
            Outcome::Refused { message, .. } => Refusal::from_message(message),
            Outcome::Unknown { code, message } if code == "Unknown" => {
                Refusal::from_message(message)
            }
            _ => None,
        }
    }

    /// Returns the interval of the history in which the call was authorised or denied, and in which it took effect. If
    /// the outcome is unknown, the interval never ends, because the call can take effect after its client has given up.
    pub(crate) fn interval(&self) -> HistoryEventInterval {
        let is_definite = self.reply().is_some() || self.is_refused() || self.error().is_some();
        HistoryEventInterval {
            from: self.sent,
            to: if is_definite { self.ended } else { NEVER },
        }
    }

    /// Names the kind of the call and the member that received it, such as `put on n2`.
    pub(crate) fn kind_and_member(&self) -> String {
        let kind = words::op_name(self.op).trim_end_matches("-with");
        format!("{kind} on n{}", self.member)
    }

    /// Describes the call with its response, such as ``call 41 (…) returned `permission denied` ``.
    pub(crate) fn with_response(&self) -> String {
        match (self.reply(), self.error()) {
            (Some(_), _) => format!("{self} succeeded"),
            (_, Some(error)) => format!("{self} returned `{}`", error.text()),
            _ if let Some(Outcome::Refused { message, .. }) = self.outcome => {
                format!("{self} returned `{}`", message.escape_debug())
            }
            _ => format!("{self} has an unknown outcome"),
        }
    }
}
