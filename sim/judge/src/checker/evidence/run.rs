//! Calls, made of the events that tell of them. What makes a history unfit for judging is a fault of the harness, not of
//! the server, so it is never a violation.

use crate::model::{Caller, Refusal};
use crate::numbered::Numbered;
use crate::record::{Compare, Event, History, Op, Operand, Outcome, Signed, What};
use crate::sequence::Sequence;
use std::collections::BTreeMap;

/// Where in the history something stands. Events at equal times keep their order, so the number is what is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Moment {
    /// Number of the event, from 0.
    pub(crate) event: usize,
    /// Its time, microseconds.
    pub(crate) at_us: u64,
}

/// An answer from a member's published view.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Served {
    pub(crate) member: u64,
    pub(crate) index: u64,
    /// Applied index in the member's store at its last start.
    pub(crate) start_index: u64,
}

/// One call.
#[derive(Clone, Debug)]
pub(crate) struct Call<'h> {
    pub(crate) number: u64,
    pub(crate) client: &'h str,
    pub(crate) member: u64,
    /// The login whose token was presented.
    pub(crate) token: Option<u64>,
    /// What says who asks: the token, or else the certificate of the client's connection.
    pub(crate) credential: Option<u64>,
    /// Whether that token is signed.
    pub(crate) is_signed: bool,
    pub(crate) op: &'h Op,
    pub(crate) invoked: Moment,
    /// `None`: the history ends first, which says as little as an unknown outcome.
    pub(crate) returned: Option<(Moment, &'h Outcome)>,
    /// The last view that it was answered from.
    pub(crate) served: Option<Served>,
    /// How often it was decided in a view.
    pub(crate) decisions: u64,
    /// Whether it was ever proposed.
    pub(crate) proposed: bool,
}

impl Call<'_> {
    /// The answer, if there was one that says something.
    pub(crate) fn answer(&self) -> Option<(Moment, &Outcome)> {
        self.returned
            .filter(|(_, outcome)| !matches!(outcome, Outcome::Unknown { .. }))
    }

    /// Whether the client was told that it was done.
    pub(crate) fn is_ok(&self) -> bool {
        matches!(self.returned, Some((_, Outcome::Ok(_))))
    }

    /// Whether the answer says something of the state that it came from. Refusals of a token do not: they are judged by
    /// whether anything explains them, without trusting the index that they came from.
    pub(crate) fn tells_of_state(&self) -> bool {
        match self.answer() {
            Some((_, Outcome::Ok(_))) => true,
            Some((_, Outcome::Refused { message, .. })) => match Refusal::from_message(message) {
                None | Some(Refusal::InvalidToken) => false,
                // Of a signed token it is the state that says so.
                Some(Refusal::OldRevision) => self.is_signed,
                Some(_) => true,
            },
            _ => false,
        }
    }

    /// Who asks, for a call that is decided in the very state that it is answered from.
    pub(crate) fn caller(&self) -> Caller {
        self.credential
            .map_or(Caller::Anonymous, |login| Caller::Bearer { login })
    }

    /// Whether the call asks for a member's own state, which may be old.
    pub(crate) fn is_serializable(&self) -> bool {
        self.op.is_local()
    }

    /// Whether it is the transaction with which a member deletes the key of a client that has stopped waiting for a lock or an
    /// election (`sim/src/run/recorder/steps.rs`).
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

    /// Whether the call can be answered without an entry.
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

/// What was called, and which call each proposal was for.
#[derive(Debug, Default)]
pub(crate) struct Run<'h> {
    pub(crate) calls: Numbered<Call<'h>>,
    /// By request id: the call, and where it was proposed.
    pub(crate) proposals: BTreeMap<u64, (u64, Moment)>,
    /// Signed tokens, by the call that gave them.
    pub(crate) signed: BTreeMap<u64, &'h Signed>,
    /// Whom certificates name, by numbers that no call has.
    pub(crate) certificates: BTreeMap<u64, &'h str>,
    /// The certificates of clients that have one.
    certified: BTreeMap<&'h str, u64>,
    /// Applied index in each member's store at its last start so far.
    start_indexes: BTreeMap<u64, u64>,
}

/// Certificates are numbered from here on, far above all calls.
const CERTIFICATES: u64 = 1 << 62;

impl<'h> Run<'h> {
    /// Collects the calls.
    ///
    /// # Errors
    /// The first defect, as a sentence.
    pub(crate) fn read(history: &'h History) -> Result<Run<'h>, String> {
        let mut run = Run::default();
        let mut sequence = Sequence::new(&history.header);
        for (number, event) in history.events.iter().enumerate() {
            sequence
                .follow(event)
                .map_err(|defect| format!("event {number}: {defect}"))?;
            let Event { at_us, what } = event;
            let moment = Moment {
                event: number,
                at_us: *at_us,
            };
            run.take(moment, what);
        }
        if run.calls.is_empty() {
            return Err("the history holds no call".to_owned());
        }
        Ok(run)
    }

    /// The call of this number.
    pub(crate) fn call(&self, number: u64) -> &Call<'h> {
        &self.calls[&number]
    }

    /// Whom the call's token names, or its client's certificate; empty for neither.
    pub(crate) fn user_of(&self, call: &Call<'_>) -> &'h str {
        call.credential.map_or("", |login| self.named_by(login))
    }

    /// Whom the token of a login names, or a signed one, or a certificate.
    pub(crate) fn named_by(&self, login: u64) -> &'h str {
        if let Some(user) = self.certificates.get(&login) {
            return user;
        }
        match (self.signed.get(&login), self.call(login).op) {
            (Some(signed), _) => &signed.user,
            (None, Op::Login { user, .. }) => user,
            _ => "",
        }
    }

    /// Takes an event that fits to those before it.
    fn take(&mut self, moment: Moment, what: &'h What) {
        match what {
            What::Invoke { .. } => self.invoke(moment, what),
            What::Return { call, outcome } => {
                if let Some(call) = self.calls.get_mut(call) {
                    call.returned = Some((moment, outcome));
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
                self.proposals.insert(*request_id, (*number, moment));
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
                let number = CERTIFICATES + self.certificates.len() as u64;
                self.certificates.insert(number, user);
                self.certified.insert(client, number);
            }
            What::Signed(signed) => {
                self.signed.insert(signed.call, signed);
            }
            _ => {}
        }
    }

    fn invoke(&mut self, moment: Moment, what: &'h What) {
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
        let call = Call {
            number: *number,
            client,
            member: *member,
            token: *token,
            credential: token.or(self.certified.get(client.as_str()).copied()),
            is_signed: token.is_some_and(|login| self.signed.contains_key(&login)),
            op,
            invoked: moment,
            returned: None,
            served: None,
            decisions: 0,
            proposed: false,
        };
        self.calls.insert(*number, call);
    }

    fn serve(&mut self, member: u64, call: u64, index: u64) {
        let start_index = self.start_indexes.get(&member).copied().unwrap_or(0);
        // A client that gave up saw nothing of a later answer.
        if let Some(call) = self.calls.get_mut(&call)
            && call.returned.is_none()
        {
            call.decisions += 1;
            // The view in which a twin was opened says nothing of the watch itself.
            if let Op::WatchWith { options, .. } = call.op
                && options.twin_behind
                && call.decisions > 1 + u64::from(options.twin)
            {
                return;
            }
            // An observer is let in by a read. The watch that follows can only end its stream.
            if matches!(call.op, Op::Observe { .. }) && call.decisions > 1 {
                return;
            }
            call.served = Some(Served {
                member,
                index,
                start_index,
            });
        }
    }
}
