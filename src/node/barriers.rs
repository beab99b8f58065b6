//! Batches linearizable reads into ReadIndex rounds. At most one round is outstanding. A read that arrives during a
//! round joins the next one, because a round is valid only for reads that began before it.
//!
//! Raft silently drops a ReadIndex request until the leader has committed an entry in its own term, and messages can be
//! lost. An outstanding round is therefore retried until it is answered.
//!
//! Raft identifies a ReadIndex request only by its context, an opaque byte string. If a retried or duplicated request
//! were registered twice under one context, late responses to the first heartbeats could confirm a leader that has
//! since been deposed. Each retry therefore has a new context, and the leader prefixes each request from a follower
//! with a new context of its own.

use tokio::sync::oneshot;

/// Number of raft ticks after which an unanswered ReadIndex request is retried.
pub(super) const RETRY_TICKS: u32 = 3;

/// Length in bytes of the context that identifies a ReadIndex request. The context consists of an id of the requesting
/// member, followed by a request number.
const CONTEXT_BYTES: usize = 24;

/// Combines concurrent linearizable reads on one member into batches, so that each batch needs only one ReadIndex
/// request.
pub(super) struct ReadIndexBatcher {
    /// Identifies this run of this member in ReadIndex requests. It consists of the member id followed by a random
    /// number that is chosen at startup. Because of the random number, a late response to a request from before a
    /// restart is recognised and ignored.
    requester_id: [u8; 16],
    /// Number of ReadIndex contexts that this member has created so far. A context is the byte string that identifies a
    /// ReadIndex request.
    contexts: u64,
    joining: Vec<oneshot::Sender<u64>>,
    outstanding: Option<InFlightReadIndexRequest>,
}

struct InFlightReadIndexRequest {
    /// Sequence number of the first ReadIndex request for this batch of reads. Retries get higher numbers. A response
    /// with this number or a higher one completes the batch. This is safe, because all of those requests were sent
    /// after the reads had arrived.
    first: u64,
    callers: Vec<oneshot::Sender<u64>>,
    ticks: u32,
}

impl ReadIndexBatcher {
    pub(super) fn new(member_id: u64, boot_nonce: u64) -> ReadIndexBatcher {
        let requester = (u128::from(member_id) << 64) | u128::from(boot_nonce);
        ReadIndexBatcher {
            requester_id: requester.to_be_bytes(),
            contexts: 0,
            joining: Vec::new(),
            outstanding: None,
        }
    }

    /// Registers a read that waits for the next ReadIndex request. When that request completes, the channel `caller`
    /// receives a commit index that was current at some moment after this call.
    pub(super) fn join(&mut self, caller: oneshot::Sender<u64>) {
        self.joining.push(caller);
    }

    /// Starts one ReadIndex request for all reads that are waiting. Returns the context of that request, which the
    /// caller must pass to raft immediately. Returns `None` if no read is waiting, or if an earlier request is still in
    /// flight.
    pub(super) fn begin(&mut self) -> Option<Vec<u8>> {
        if self.outstanding.is_some() {
            return None;
        }
        self.joining.retain(|caller| !caller.is_closed());
        if self.joining.is_empty() {
            return None;
        }
        let context = self.context();
        assert_eq!(
            self.own_request_number(&context),
            Some(self.contexts),
            "the response must be recognisable"
        );
        let callers = std::mem::take(&mut self.joining);
        self.outstanding = Some(InFlightReadIndexRequest {
            first: self.contexts,
            callers,
            ticks: 0,
        });
        Some(context)
    }

    /// Returns a unique ReadIndex context, which the leader uses when it passes a follower's ReadIndex request to raft.
    /// `request` is the context that the follower sent. The result is a newly generated prefix followed by `request`.
    pub(super) fn context_for_follower_request(&mut self, request: &[u8]) -> Vec<u8> {
        let mut context = self.context();
        context.extend_from_slice(request);
        context
    }

    /// Handles raft's response to a ReadIndex request. If the response answers the request that is currently in flight,
    /// the commit index `index` is sent to all callers that wait for that request. A late response to an earlier
    /// request is ignored.
    ///
    /// `context` identifies the request. The leader may have added a prefix to it, which is ignored.
    pub(super) fn handle_response(&mut self, context: &[u8], index: u64) {
        let Some(request) = self.own_request_number(context) else {
            return;
        };
        if let Some(round) = self.outstanding.take_if(|round| request >= round.first) {
            for caller in round.callers {
                // The caller may have timed out.
                let _ = caller.send(index);
            }
        }
    }

    /// Counts one raft tick towards the timeout of the ReadIndex request that is in flight. If that request has now
    /// timed out, returns a new context with which the request must be sent again.
    pub(super) fn tick(&mut self) -> Option<Vec<u8>> {
        let round = self.outstanding.as_mut()?;
        round.callers.retain(|caller| !caller.is_closed());
        if round.callers.is_empty() {
            self.outstanding = None;
            return None;
        }
        round.ticks += 1;
        if round.ticks < RETRY_TICKS {
            return None;
        }
        self.retry()
    }

    /// Restarts the ReadIndex request that is in flight, and returns the new context with which the request must be
    /// sent again. Returns `None` if no request is in flight.
    ///
    /// This method is used when the leader has changed, or when the leader has just become able to answer ReadIndex
    /// requests.
    pub(super) fn retry(&mut self) -> Option<Vec<u8>> {
        self.outstanding.as_mut()?.ticks = 0;
        Some(self.context())
    }

    /// Returns the ticks since the outstanding request was last sent, or `None` if there is no such request.
    pub(super) fn ticks_waited(&self) -> Option<u32> {
        self.outstanding.as_ref().map(|round| round.ticks)
    }

    /// Whether a request is outstanding for which nobody waits any more.
    pub(super) fn is_abandoned(&self) -> bool {
        let round = self.outstanding.as_ref();
        round.is_some_and(|round| round.callers.iter().all(oneshot::Sender::is_closed))
    }

    pub(super) fn is_idle(&self) -> bool {
        self.joining.is_empty() && self.outstanding.is_none()
    }

    /// Returns a new, unique context for a ReadIndex request.
    fn context(&mut self) -> Vec<u8> {
        self.contexts += 1;
        let mut context = Vec::with_capacity(2 * CONTEXT_BYTES);
        context.extend(self.requester_id);
        context.extend(self.contexts.to_be_bytes());
        context
    }

    /// Extracts the request number from the end of a ReadIndex `context`. Returns `None` if the request was created by
    /// another member, or by this member before its last restart.
    fn own_request_number(&self, context: &[u8]) -> Option<u64> {
        let start = context.len().checked_sub(CONTEXT_BYTES)?;
        let number = context[start..].strip_prefix(&self.requester_id)?;
        Some(u64::from_be_bytes(number.try_into().ok()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_read_does_not_reuse_an_in_flight_read_index_request() {
        let mut barriers = ReadIndexBatcher::new(1, 2);
        let (first, mut first_answer) = oneshot::channel();
        let (second, mut second_answer) = oneshot::channel();
        barriers.join(first);
        let round = barriers.begin().unwrap();
        barriers.join(second);
        assert_eq!(barriers.begin(), None);
        barriers.handle_response(&round, 5);
        assert_eq!(first_answer.try_recv(), Ok(5));
        assert!(second_answer.try_recv().is_err());
        let next = barriers.begin().unwrap();
        assert_ne!(next, round);
        barriers.handle_response(&round, 6);
        assert!(second_answer.try_recv().is_err());
        barriers.handle_response(&next, 7);
        assert_eq!(second_answer.try_recv(), Ok(7));
    }

    #[test]
    fn read_index_request_is_retried_with_a_new_context_after_timeout() {
        let mut barriers = ReadIndexBatcher::new(1, 2);
        let (caller, _answer) = oneshot::channel();
        barriers.join(caller);
        let round = barriers.begin().unwrap();
        for _ in 1..RETRY_TICKS {
            assert_eq!(barriers.tick(), None);
        }
        let again = barriers.tick().unwrap();
        assert_ne!(again, round, "a retry needs a new context");
    }

    #[test]
    fn read_is_completed_only_by_a_response_to_the_current_read_index_request() {
        let mut barriers = ReadIndexBatcher::new(1, 2);
        let (first, mut first_answer) = oneshot::channel();
        barriers.join(first);
        let round = barriers.begin().unwrap();
        let again = barriers.retry().unwrap();
        barriers.handle_response(&again, 5);
        assert_eq!(first_answer.try_recv(), Ok(5));
        let (second, mut second_answer) = oneshot::channel();
        barriers.join(second);
        let next = barriers.begin().unwrap();
        barriers.handle_response(&round, 6);
        barriers.handle_response(&again, 6);
        assert!(second_answer.try_recv().is_err());
        barriers.handle_response(&next, 7);
        assert_eq!(second_answer.try_recv(), Ok(7));
    }

    #[test]
    fn leader_assigns_distinct_contexts_to_duplicate_read_index_requests() {
        let mut requester = ReadIndexBatcher::new(1, 2);
        let mut leader = ReadIndexBatcher::new(3, 4);
        let (caller, mut answer) = oneshot::channel();
        requester.join(caller);
        let request = requester.begin().unwrap();
        let (one, other) = (
            leader.context_for_follower_request(&request),
            leader.context_for_follower_request(&request),
        );
        assert_ne!(one, other);
        leader.handle_response(&one, 5);
        requester.handle_response(&one, 5);
        assert_eq!(answer.try_recv(), Ok(5));
    }

    #[test]
    fn read_index_response_with_malformed_context_is_ignored() {
        let mut barriers = ReadIndexBatcher::new(1, 2);
        let (caller, mut answer) = oneshot::channel();
        barriers.join(caller);
        let request = barriers.begin().unwrap();
        for context in [&[][..], &request[1..], &request[..23], &[7; 24]] {
            barriers.handle_response(context, 5);
        }
        assert!(answer.try_recv().is_err());
    }

    #[test]
    fn read_index_request_is_dropped_when_no_caller_is_waiting() {
        let mut barriers = ReadIndexBatcher::new(1, 2);
        let (caller, answer) = oneshot::channel();
        barriers.join(caller);
        barriers.begin().unwrap();
        drop(answer);
        assert_eq!(barriers.tick(), None);
        assert_eq!(barriers.retry(), None);
    }
}
