//! Checks that a RangeStream or a backup gets no further chunk once its member has made a revocation visible, has
//! removed the key of its JWT, or has seen its provider's token expire (P13). `docs/auth.md`: such a call "ends when the
//! member applies the change".
//!
//! A history shows the time of a chunk only if a hold or an order names the call.

use super::stream_access::StreamAccess;
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::facts::gatehouse::{ClientCall, GatehouseFacts, describe};
use crate::facts::timeline::events;
use crate::property::Property;
use crate::record::{CallStage, HistoryEventKind};
use crate::report::findings::CheckFindings;
use crate::rules::replay_rule::ReplayRule;
use crate::rules::tokens::provider_expiry;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// The successful calls that have such a chunk, by number.
pub(crate) struct ContinuedStreamChecker(BTreeMap<u64, ContinuedStream>);

#[derive(Default)]
struct ContinuedStream {
    /// Number of the event after which the member read the last such chunk.
    event: usize,
    at_us: u64,
    /// The highest log index that the member had made visible by then. Older histories lack it.
    visible_index: Option<u64>,
    access: StreamAccess,
}

impl ContinuedStreamChecker {
    pub(crate) fn of(evidence: &GatehouseFacts<'_>) -> ContinuedStreamChecker {
        let mut streams = BTreeMap::<u64, ContinuedStream>::new();
        for (at, what) in events(evidence.history) {
            if let HistoryEventKind::Stage {
                call, stage, index, ..
            } = what
                && *stage == CallStage::Streaming
                && evidence.run.calls.get(call).is_some_and(|it| it.is_ok())
            {
                let stream = streams.entry(*call).or_default();
                (stream.event, stream.at_us, stream.visible_index) =
                    (at.event, at.at_us, index.map(u64::from));
            }
        }
        ContinuedStreamChecker(streams)
    }
}

impl ReplayRule for ContinuedStreamChecker {
    /// `indices` are the log indices that have the state in `pass.model`.
    fn visit_state(
        &mut self,
        pass: &RaftLogReplayState<'_>,
        indices: RangeInclusive<u64>,
        _: &mut CheckFindings,
    ) {
        for (number, stream) in &mut self.0 {
            let call = pass.evidence.run.call(*number);
            let lifetime = call.last_served_index..=pass.evidence.applied_indices.max_during(call);
            (stream.access).visit_state(pass, &indices, call, lifetime, false);
        }
    }

    fn finish(&mut self, pass: &RaftLogReplayState<'_>, findings: &mut CheckFindings) {
        let evidence = pass.evidence;
        for (number, stream) in &self.0 {
            let call = evidence.run.call(*number);
            if let Some(cause) = stream.missed_end(evidence, call) {
                let (name, member) = (describe::call(call), call.member);
                let (mut subjects, reason) = stream.access.explain(pass, call);
                // The model does not know the keys of JWTs.
                if subjects.reason.is_none() {
                    subjects = subjects.with_ended_credential();
                }
                let sentence =
                    format!("{name} got a further chunk after n{member} had {cause}{reason}");
                findings.violation(call.ended, Property::P13, &sentence, subjects);
            }
        }
    }
}

impl ContinuedStream {
    /// Describes what should have ended `call` before this chunk, if anything.
    fn missed_end(&self, evidence: &GatehouseFacts<'_>, call: &ClientCall<'_>) -> Option<String> {
        let applied = &evidence.applied_indices;
        let is_visible = |index: &u64| match self.visible_index {
            // A restart can take the member back.
            Some(visible) => *index <= visible.min(applied.of_member(call.member, self.event)),
            None => (applied.first_published_beyond(call.member, index.saturating_sub(1)))
                .is_some_and(|visible| visible.event < self.event),
        };
        if let Some(index) = self.access.denied_since.filter(is_visible) {
            return Some(format!("applied the loss of its access at index {index}"));
        }
        let mut states = call.last_served_index..=applied.max_during(call);
        let has_auth =
            |index| (evidence.log.entry(index)).is_some_and(|it| it.applied.auth_enabled);
        if self.access.caller.is_none() || !states.all(has_auth) {
            return None;
        }
        if evidence.history.header.ends_every_stream
            && provider_expiry::has_ended(evidence, call, self.at_us)
        {
            return Some("passed the expiry of its provider's token".to_owned());
        }
        let key = evidence.jwt_keys.signer(call.token)?;
        let load = (evidence
            .jwt_keys
            .during(call.member, self.event..=self.event))
        .last()?;
        (!load.trusted.contains(&key)).then(|| format!("removed key {key}, the key of its JWT"))
    }
}
