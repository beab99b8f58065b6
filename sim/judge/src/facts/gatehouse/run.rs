//! Adds to each call its credential, and what the members recorded while they handled it.

use crate::facts::timeline::{HistoryEventNumberAndTime, Timeline, events};
use crate::model::{Caller, Refusal};
use crate::record::calls::Call;
use crate::record::{HistoryEventKind, IssuedJwt, Op, Outcome};
use crate::support::dense_map::DenseMap;
use std::collections::BTreeMap;
use std::ops::Deref;

/// The member that answered a call from its own state, and the log index that this state had.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ServingMemberAndLogIndex {
    pub(crate) member: u64,
    pub(crate) index: u64,
    /// Applied index that the member had on disk when it last started.
    pub(crate) start_index: u64,
}

/// One call from a client. It holds the request, the outcome, and what the members recorded while they handled the
/// call.
#[derive(Clone, Debug)]
pub(crate) struct ClientCall<'h> {
    call: Call<'h>,
    /// Id of the caller's credential, or `None` for an anonymous caller. If the call presents a token, the id is the
    /// call number of the login that issued the token. Otherwise it is the number that the checker assigned to the
    /// client's certificate.
    pub(crate) credential: Option<u64>,
    /// Whether the presented token is a JWT.
    pub(crate) has_jwt: bool,
    /// The member that evaluated this call against its own state, and the log index of that state. If the call was
    /// evaluated several times, this is the last evaluation. It is `None` if no member recorded an evaluation.
    pub(crate) served: Option<ServingMemberAndLogIndex>,
    /// Log index of the last evaluation, or 0. For an Observe call, it is the index at which its watch was opened.
    pub(crate) last_served_index: u64,
    /// Log index of the evaluation before the last, or 0.
    pub(crate) previous_served_index: u64,
    /// Time of the last evaluation, or of the request.
    pub(crate) last_served_us: u64,
    /// Number of times that a member evaluated this call against its own state. The number is above 1 if the member
    /// retried the call, for example.
    pub(crate) evaluations: u64,
    /// Whether the call was proposed to raft at least once.
    pub(crate) proposed: bool,
}

impl std::fmt::Display for ClientCall<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        std::fmt::Display::fmt(&**self, f)
    }
}

impl<'h> Deref for ClientCall<'h> {
    type Target = Call<'h>;

    fn deref(&self) -> &Call<'h> {
        &self.call
    }
}

impl<'h> ClientCall<'h> {
    pub(crate) fn invoked(&self) -> HistoryEventNumberAndTime {
        let (event, at_us) = (self.sent, self.sent_us);
        HistoryEventNumberAndTime { event, at_us }
    }

    /// Returns the history event in which the call returned, and the call's outcome. Returns `None` if the history ends
    /// before the call returns.
    pub(crate) fn returned(&self) -> Option<(HistoryEventNumberAndTime, &'h Outcome)> {
        let (event, at_us) = (self.ended, self.ended_us);
        Some((HistoryEventNumberAndTime { event, at_us }, self.outcome?))
    }

    /// Returns the history event in which the call returned, together with the call's outcome. Returns `None` if the
    /// outcome is unknown.
    pub(crate) fn known_outcome(&self) -> Option<(HistoryEventNumberAndTime, &Outcome)> {
        self.returned()
            .filter(|(_, outcome)| !matches!(outcome, Outcome::Unknown { .. }))
    }

    pub(crate) fn is_ok(&self) -> bool {
        self.reply().is_some()
    }

    /// Whether the client has left a stream whose watch was open. An Observe call opens its watch after its first read, and
    /// may wait for a quorum in between.
    pub(crate) fn has_left_watch(&self) -> bool {
        self.has_left_stream() && (self.op.is_watch() || self.evaluations > 1)
    }

    /// Returns the error with which the member ended a Watch or Observe stream that it had opened.
    pub(crate) fn stream_error(&self) -> Option<&str> {
        let reply = self.reply()?;

        let cancellation = reply
            .watched
            .as_ref()
            .and_then(|watched| watched.ended.as_deref());
        cancellation.or(reply.stream_error.as_deref())
    }

    /// Whether the call's response must match the state from which the member says it answered the call.
    ///
    /// This is true for a success and for most errors. One exception is an invalid-token error, which only has to be
    /// correct in some state during the call.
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

    /// Returns the sender of this call as a `Caller` for the reference model. The sender is either anonymous or the
    /// holder of a credential.
    ///
    /// For a call that is already waiting for a lock or an election, apply `Caller::waiting` to the result. Such a call
    /// stays authorised even if its token expires during the wait.
    pub(crate) fn caller(&self) -> Caller {
        self.credential
            .map_or(Caller::Anonymous, |login| Caller::Bearer { login })
    }

    /// Whether the call is serializable: the member answers it from its local state without a ReadIndex, so the
    /// response may be stale.
    pub(crate) fn is_serializable(&self) -> bool {
        self.op.is_local()
    }
}

/// All client calls of one history. The table also stores the raft proposals of these calls, and the JWTs and client
/// certificates that the calls use.
#[derive(Debug, Default)]
pub(crate) struct ClientCallTable<'h> {
    pub(crate) calls: DenseMap<ClientCall<'h>>,
    /// The raft proposals, by request id. Each value holds the number of the call that was proposed, and the history
    /// event that records the proposal.
    pub(crate) proposals: BTreeMap<u64, (u64, HistoryEventNumberAndTime)>,
    /// All JWTs in the history. The map's key is the number of the call that issued the JWT.
    pub(crate) signed: BTreeMap<u64, &'h IssuedJwt>,
    /// The user name (CN) in each client certificate. The map's key is the id that the checker assigned to the
    /// certificate. These ids never collide with call numbers.
    pub(crate) certificates: BTreeMap<u64, &'h str>,
    /// Id that the checker assigned to each client's TLS certificate. The map's key is the client's name.
    client_certificates: BTreeMap<&'h str, u64>,
    /// For each member, the applied index that the member had on disk when it last started.
    start_indexes: BTreeMap<u64, u64>,
}

/// Id of the first client certificate in a history. Further certificates get the following numbers.
///
/// Certificates and tokens share one range of ids, and a token's id is the call number of its login. This value is far
/// above every call number, so the ids never collide.
const FIRST_CERTIFICATE_NUMBER: u64 = 1 << 62;

impl<'h> ClientCallTable<'h> {
    /// Returns the watch calls that used the stream of `call` before it, oldest first.
    pub(crate) fn earlier_watches(
        &self,
        call: &ClientCall<'_>,
    ) -> impl Iterator<Item = &ClientCall<'h>> {
        let stream = (call.client, call.member, call.token);
        let earlier = self.calls.values().take_while(|it| it.number < call.number);
        earlier.filter(move |it| it.op.is_watch() && (it.client, it.member, it.token) == stream)
    }

    /// Collects the calls of a well-formed history.
    pub(crate) fn read(timeline: &Timeline<'h>) -> ClientCallTable<'h> {
        let mut calls = timeline.calls_in_order().peekable();
        let mut run = ClientCallTable::default();
        for (position, what) in events(timeline.history) {
            match calls.next_if(|call| call.sent == position.event) {
                Some(call) => run.invoke(call),
                None => run.record_event(position, what),
            }
        }
        run
    }

    pub(crate) fn call(&self, number: u64) -> &ClientCall<'h> {
        &self.calls[&number]
    }

    /// Returns the user named by the call's token or client certificate, or an empty string if it has neither.
    pub(crate) fn user_of(&self, call: &ClientCall<'_>) -> &'h str {
        call.credential
            .map_or("", |login| self.credential_user(login))
    }

    /// Returns the name of the user that a credential belongs to. The parameter `login` identifies the credential. For
    /// a simple token or a JWT, it is the number of the call that issued the token. For a client certificate, it is the
    /// number that the checker assigned to the certificate.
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

    /// Adds one history event to the table of calls. The caller must already have checked that the event is consistent
    /// with the earlier events.
    fn record_event(&mut self, position: HistoryEventNumberAndTime, what: &'h HistoryEventKind) {
        match what {
            HistoryEventKind::Proposed {
                call: number,
                request_id,
                ..
            } => {
                if let Some(call) = self.calls.get_mut(number) {
                    call.proposed = true;
                }
                self.proposals.insert(*request_id, (*number, position));
            }
            HistoryEventKind::Served {
                member,
                call,
                index,
            } => self.serve(position, *member, *call, *index),
            HistoryEventKind::Started { member, index } => {
                self.start_indexes.insert(*member, *index);
            }
            HistoryEventKind::Certified { client, user } => {
                let number = FIRST_CERTIFICATE_NUMBER + self.certificates.len() as u64;
                self.certificates.insert(number, user);
                self.client_certificates.insert(client, number);
            }
            HistoryEventKind::Signed(signed) => {
                self.signed.insert(signed.call, signed);
            }
            _ => {}
        }
    }

    fn invoke(&mut self, call: Call<'h>) {
        let (client, token) = (call.step_client().unwrap_or(call.client), call.token);
        let call = ClientCall {
            call,
            credential: token.or(self.client_certificates.get(client).copied()),
            has_jwt: token.is_some_and(|login| self.signed.contains_key(&login)),
            served: None,
            last_served_index: 0,
            previous_served_index: 0,
            last_served_us: call.sent_us,
            evaluations: 0,
            proposed: false,
        };
        self.calls.insert(call.number, call);
    }

    fn serve(&mut self, at: HistoryEventNumberAndTime, member: u64, call: u64, index: u64) {
        let start_index = self.start_indexes.get(&member).copied().unwrap_or(0);
        // Ignore views after the call has returned: a client that gave up never saw their result.
        if let Some(call) = self.calls.get_mut(&call)
            && at.event < call.ended
        {
            call.evaluations += 1;
            call.last_served_us = at.at_us;
            // The twin, a second identical watch on the same stream, has its own view. It does not apply to this watch.
            if let Some(watch) = call.op.as_watch()
                && watch.options.twin_behind
                && call.evaluations > 1 + u64::from(watch.options.twin)
            {
                return;
            }
            call.previous_served_index = std::mem::replace(&mut call.last_served_index, index);
            // An Observe call is admitted by its first read. The watch that follows can only end the stream.
            if matches!(call.op, Op::Observe { .. }) && call.evaluations > 1 {
                return;
            }
            call.served = Some(ServingMemberAndLogIndex {
                member,
                index,
                start_index,
            });
        }
    }
}
