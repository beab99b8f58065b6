//! Assembles the events of a history into calls. A malformed history indicates a bug in the test harness and not in the
//! server, so it is never reported as a violation.

use crate::dense_map::DenseMap;
use crate::model::{Caller, Refusal};
use crate::record::{Compare, Event, History, Op, Operand, Outcome, Signed, What};
use crate::validation::EventValidator;
use std::collections::BTreeMap;

/// Position of an event in the history. Positions are ordered by event number, because several events may have the same
/// time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EventPosition {
    /// Number of the event, counted from 0.
    pub(crate) event: usize,
    /// Virtual time of the event, in microseconds.
    pub(crate) at_us: u64,
}

/// Identifies the snapshot of a member's state (read view) from which the member answered a call.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ServedReadView {
    pub(crate) member: u64,
    pub(crate) index: u64,
    /// Applied index that the member had on disk when it last started.
    pub(crate) start_index: u64,
}

/// A client call with its request, its outcome and the members' records about it.
#[derive(Clone, Debug)]
pub(crate) struct ClientCall<'h> {
    pub(crate) number: u64,
    pub(crate) client: &'h str,
    pub(crate) member: u64,
    /// Call number of the login whose token was presented.
    pub(crate) token: Option<u64>,
    /// Identifies the caller's credential: the call number of the login that issued its token or, without a token, the
    /// number assigned to the client certificate of its connection.
    pub(crate) credential: Option<u64>,
    /// Whether the presented token is a JWT.
    pub(crate) has_jwt: bool,
    pub(crate) op: &'h Op,
    pub(crate) invoked: EventPosition,
    /// The call's return event and outcome. `None` if the history ends first, which is equivalent to an unknown
    /// outcome.
    pub(crate) returned: Option<(EventPosition, &'h Outcome)>,
    /// The member and log index of the state snapshot against which the call was last evaluated, if any.
    pub(crate) served: Option<ServedReadView>,
    /// Number of times that a member evaluated the call against a snapshot of its state.
    pub(crate) evaluations: u64,
    /// Whether the call was proposed to raft at least once.
    pub(crate) proposed: bool,
}

impl ClientCall<'_> {
    /// Returns the call's return event and outcome, unless the outcome is unknown.
    pub(crate) fn known_outcome(&self) -> Option<(EventPosition, &Outcome)> {
        self.returned
            .filter(|(_, outcome)| !matches!(outcome, Outcome::Unknown { .. }))
    }

    /// Whether the call returned success.
    pub(crate) fn is_ok(&self) -> bool {
        matches!(self.returned, Some((_, Outcome::Ok(_))))
    }

    /// Whether the call's response carries information about the state from which it was answered.
    ///
    /// An invalid-token error does not. For that error, the checker ignores the log index that the member reported, and
    /// looks for any state in which the error is correct.
    pub(crate) fn reveals_state(&self) -> bool {
        match self.known_outcome() {
            Some((_, Outcome::Ok(_))) => true,
            Some((_, Outcome::Refused { message, .. })) => match Refusal::from_message(message) {
                None | Some(Refusal::InvalidToken) => false,
                // For a JWT, this error depends on the state's auth revision.
                Some(Refusal::OldRevision) => self.has_jwt,
                Some(_) => true,
            },
            _ => false,
        }
    }

    /// Returns the call's sender in the form that the reference model takes: anonymous, or the holder of a credential.
    /// This is correct for a call that is authorised and answered in the same state.
    pub(crate) fn caller(&self) -> Caller {
        self.credential
            .map_or(Caller::Anonymous, |login| Caller::Bearer { login })
    }

    /// Whether the call is served from its member's local state, which may be stale.
    pub(crate) fn is_serializable(&self) -> bool {
        self.op.is_local()
    }

    /// Whether the call is a cleanup transaction. A member sends one to delete the queue key of a client that has
    /// stopped waiting for a lock or an election (see `sim/src/run/recorder/lock_steps.rs`).
    pub(crate) fn is_queue_cleanup(&self) -> bool {
        let Op::Txn {
            compare, success, ..
        } = self.op
        else {
            return false;
        };
        let compares_last_write = matches!(
            &compare[..],
            [Compare {
                equals: Operand::ModRevision(_),
                ..
            }]
        );
        compares_last_write
            && matches!(success[..], [Op::Delete { .. }])
            && self.client.contains(" by n")
    }

    /// Whether the call can be served without a log entry.
    pub(crate) fn is_read(&self) -> bool {
        match self.op {
            Op::Get { .. }
            | Op::GetWith { .. }
            | Op::AuthStatus {}
            | Op::UserGet { .. }
            | Op::UserList {}
            | Op::RoleGet { .. }
            | Op::RoleList {}
            | Op::LeaseTimeToLive { .. }
            | Op::Leases {}
            | Op::Leader { .. }
            | Op::Observe { .. }
            | Op::Watch { .. }
            | Op::WatchWith { .. } => true,
            Op::Txn {
                success, failure, ..
            } => success
                .iter()
                .chain(failure)
                .all(|op| matches!(op, Op::Get { .. } | Op::GetWith { .. })),
            op => op.is_maintenance(),
        }
    }
}

/// The calls of a run, with their proposals and credentials.
#[derive(Debug, Default)]
pub(crate) struct RunCalls<'h> {
    pub(crate) calls: DenseMap<ClientCall<'h>>,
    /// For each request id, the number of the call that it belongs to and the event in which it was proposed to raft.
    pub(crate) proposals: BTreeMap<u64, (u64, EventPosition)>,
    /// JWTs, by the number of the call that issued them.
    pub(crate) signed: BTreeMap<u64, &'h Signed>,
    /// User name (CN) of each client certificate, by the number assigned to the certificate. These numbers never
    /// collide with call numbers.
    pub(crate) certificates: BTreeMap<u64, &'h str>,
    /// Number assigned to each client's TLS certificate, by client name.
    client_certificates: BTreeMap<&'h str, u64>,
    /// Applied index in each member's store at its most recent start.
    start_indexes: BTreeMap<u64, u64>,
}

/// First number assigned to a client certificate. Tokens are identified by the call number of their login, so this is
/// far above all call numbers.
const FIRST_CERTIFICATE_NUMBER: u64 = 1 << 62;

impl<'h> RunCalls<'h> {
    /// Collects the calls of `history`.
    ///
    /// # Errors
    /// Returns a description of the first defect if the history is malformed or has no calls.
    pub(crate) fn read(history: &'h History) -> Result<RunCalls<'h>, String> {
        let mut run = RunCalls::default();
        let mut sequence = EventValidator::new(&history.header);
        for (number, event) in history.events.iter().enumerate() {
            sequence
                .validate(event)
                .map_err(|defect| format!("event {number}: {defect}"))?;
            let Event { at_us, what } = event;
            let position = EventPosition {
                event: number,
                at_us: *at_us,
            };
            run.record_event(position, what);
        }
        if run.calls.is_empty() {
            return Err("the history holds no call".to_owned());
        }
        Ok(run)
    }

    /// Returns the call with the given number.
    pub(crate) fn call(&self, number: u64) -> &ClientCall<'h> {
        &self.calls[&number]
    }

    /// Returns the user named by the call's token or client certificate, or an empty string if it has neither.
    pub(crate) fn user_of(&self, call: &ClientCall<'_>) -> &'h str {
        call.credential
            .map_or("", |login| self.credential_user(login))
    }

    /// Returns the user that a credential belongs to. `login` is the number of the call that issued a simple token or
    /// JWT, or the number assigned to a client certificate.
    pub(crate) fn credential_user(&self, login: u64) -> &'h str {
        if let Some(user) = self.certificates.get(&login) {
            return user;
        }
        match (self.signed.get(&login), self.call(login).op) {
            (Some(signed), _) => &signed.user,
            (None, Op::Login { user, .. }) => user,
            _ => "",
        }
    }

    /// Records an event that has already been validated against the earlier ones.
    fn record_event(&mut self, position: EventPosition, what: &'h What) {
        match what {
            What::Invoke { .. } => self.invoke(position, what),
            What::Return { call, outcome } => {
                if let Some(call) = self.calls.get_mut(call) {
                    call.returned = Some((position, outcome));
                }
            }
            What::Proposed {
                call: number,
                request_id,
                ..
            } => {
                if let Some(call) = self.calls.get_mut(number) {
                    call.proposed = true;
                }
                self.proposals.insert(*request_id, (*number, position));
            }
            What::Served {
                member,
                call,
                index,
            } => self.serve(*member, *call, *index),
            What::Started { member, index } => {
                self.start_indexes.insert(*member, *index);
            }
            What::Certified { client, user } => {
                let number = FIRST_CERTIFICATE_NUMBER + self.certificates.len() as u64;
                self.certificates.insert(number, user);
                self.client_certificates.insert(client, number);
            }
            What::Signed(signed) => {
                self.signed.insert(signed.call, signed);
            }
            _ => {}
        }
    }

    fn invoke(&mut self, position: EventPosition, what: &'h What) {
        let What::Invoke {
            call: number,
            client,
            member,
            token,
            op,
        } = what
        else {
            return;
        };
        let call = ClientCall {
            number: *number,
            client,
            member: *member,
            token: *token,
            credential: token.or(self.client_certificates.get(client.as_str()).copied()),
            has_jwt: token.is_some_and(|login| self.signed.contains_key(&login)),
            op,
            invoked: position,
            returned: None,
            served: None,
            evaluations: 0,
            proposed: false,
        };
        self.calls.insert(*number, call);
    }

    fn serve(&mut self, member: u64, call: u64, index: u64) {
        let start_index = self.start_indexes.get(&member).copied().unwrap_or(0);
        // Ignore views after the call has returned: a client that gave up never saw their result.
        if let Some(call) = self.calls.get_mut(&call)
            && call.returned.is_none()
        {
            call.evaluations += 1;
            // The twin, a second identical watch on the same stream, has its own view. It does not apply to this watch.
            if let Op::WatchWith { options, .. } = call.op
                && options.twin_behind
                && call.evaluations > 1 + u64::from(options.twin)
            {
                return;
            }
            // An Observe call is admitted by its first read. The watch that follows can only end the stream.
            if matches!(call.op, Op::Observe { .. }) && call.evaluations > 1 {
                return;
            }
            call.served = Some(ServedReadView {
                member,
                index,
                start_index,
            });
        }
    }
}
