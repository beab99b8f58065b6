//! The Alarm RPC, and the quota check that raises the NOSPACE alarm.

use crate::api::service::Api;
use crate::api::service::call::CallContext;
use crate::api::service::error::ApiError;
use crate::api::service::identity::ResolvedCaller;
use crate::audit::AuditedRequestResources;
use crate::node::{NodeError, ReadView, timeout_at};
use crate::pb::etcdserverpb as pb;
use crate::pb::etcdserverpb::alarm_request::AlarmAction;
use crate::state::{
    Alarm, AlarmChange, ApplyError, Caller, Command, MemberOp, Op, RpcAuthorisationRequirement,
    State,
};
use crate::wire::{alarm_from_pb, alarm_to_pb};
use tokio::time::Instant;

/// Maximum number of alarms that one rejected write proposes or waits for.
const ALARM_ATTEMPTS_MAX: usize = 3;

impl Api {
    /// Handles the Alarm RPC, which lists, activates or deactivates alarms. If the request changes an alarm, the
    /// response contains that alarm.
    pub(in crate::api) async fn alarm(
        &self,
        call: &CallContext,
        message: pb::AlarmRequest,
    ) -> Result<pb::AlarmResponse, ApiError> {
        let (action, alarm) = (
            AlarmAction::try_from(message.action),
            alarm_from_pb(message.alarm),
        );
        if !matches!(action, Ok(AlarmAction::Activate | AlarmAction::Deactivate)) {
            call.audit().mark_as_read_only();
        }
        call.audit().describe(|| {
            let action = action.map_or("unknown", |action| action.as_str_name());
            AuditedRequestResources::alarm(&action.to_lowercase(), alarm, message.member_id)
        });
        let ResolvedCaller { caller, view } = self.resolve_linearizable(call).await?;
        if !self.is_alarm_probe(call, &message) {
            view.state
                .check_requirement(const { RpcAuthorisationRequirement::of("Alarm") }, &caller)?;
        }
        let change = match action {
            Ok(AlarmAction::Activate) => alarm.map(|alarm| (alarm, true)),
            Ok(AlarmAction::Deactivate) => alarm.map(|alarm| (alarm, false)),
            Ok(AlarmAction::Get) | Err(_) => {
                // As in etcd, list the alarms of all members, regardless of the member id in the request.
                return Ok(pb::AlarmResponse {
                    header: Some(self.view_header(&view)),
                    alarms: active_alarms(&view, alarm),
                });
            }
        };
        let Some((alarm, active)) = change else {
            // The request names no known alarm, so nothing changes, as in etcd. It still requires the permission.
            view.state
                .check_requirement(RpcAuthorisationRequirement::ALARM_CHANGE, &caller)?;
            let header = Some(self.view_header(&view));
            return Ok(pb::AlarmResponse {
                header,
                alarms: Vec::new(),
            });
        };
        let change = AlarmChange {
            id: message.member_id,
            alarm,
            active,
        };
        let was_active = member_has_alarm(&view.state, change.id, alarm);
        let (header, _) = self
            .write(call, Op::Member(MemberOp::Alarm(change)))
            .await?;
        let changed = pb::AlarmMember {
            member_id: change.id,
            alarm: alarm_to_pb(alarm) as i32,
        };
        let alarms = if active || was_active {
            vec![changed]
        } else {
            Vec::new()
        };
        let header = Some(header);
        Ok(pb::AlarmResponse { header, alarms })
    }

    /// Whether the store is out of space. That is the case if this member's store has reached its quota, or if a
    /// NOSPACE alarm is active.
    pub(in crate::api::service) fn is_full(&self) -> bool {
        self.node.status().kv_bytes >= self.node.config().quota_bytes
            || !active_alarms(&self.node.view(), Some(Alarm::NoSpace)).is_empty()
    }

    /// Whether `op` adds data, and this member's store would then reach its quota.
    pub(in crate::api::service) fn exceeds_quota(&self, op: &Op) -> bool {
        self.reaches_quota_with(op.added_bytes()) && op.grows()
    }

    fn reaches_quota_with(&self, bytes: usize) -> bool {
        self.node.status().kv_bytes.saturating_add(bytes as u64) >= self.node.config().quota_bytes
    }

    /// Rejects `op` and raises the NOSPACE alarm, if `op` still exceeds the quota once this member has caught up.
    ///
    /// The alarm stops the writes of all users. It is therefore raised only if `caller` has the permission for `op`. The
    /// leader rejects it if its log has a later revocation or compaction, and the check then starts again. One call at a
    /// time proposes the alarm, and the others wait for its outcome.
    ///
    /// # Errors
    /// Returns [`ApplyError::NoSpace`] if the write is rejected, or the errors of a barrier.
    pub(in crate::api::service) async fn check_space(
        &self,
        call: &CallContext,
        caller: &Caller,
        op: &Op,
    ) -> Result<(), ApiError> {
        let (id, deadline) = (self.node.member_id(), call.deadline());
        let is_raised = || member_has_alarm(&self.node.view().state, id, Alarm::NoSpace);
        for _ in 0..ALARM_ATTEMPTS_MAX {
            let state = self.swept_state(deadline).await?;
            let view = self.node.view();
            // A caller without the permission learns nothing about the size of values.
            let copied = match view.state.permit(caller, op) {
                Ok(()) => view.state.copied_bytes(op, &view.values),
                Err(_) => 0,
            };
            drop(view);
            if op.growth().is_none() || !self.reaches_quota_with(op.added_bytes() + copied) {
                return Ok(());
            }
            if member_has_alarm(&state, id, Alarm::NoSpace) || state.permit(caller, op).is_err() {
                break;
            }
            let turn = self.limits.quota_alarm.try_acquire();
            if turn.is_err() {
                drop(timeout_at(deadline, self.limits.quota_alarm.acquire()).await);
            }
            if is_raised() || Instant::now() >= deadline {
                break;
            } else if turn.is_err() {
                continue;
            }
            let bytes = self.node.status().kv_bytes;
            tracing::warn!(
                bytes,
                request_bytes = op.added_bytes(),
                quota = self.node.config().quota_bytes,
                "the store has reached its quota and rejects writes that add data: delete keys or leases, compact, then disarm the NOSPACE alarm"
            );
            let alarm =
                Command::quota_alarm(self.node.next_request_id(), id, state.meta().applied_index);
            // If the proposal is lost, the next rejected write raises the alarm again.
            if !matches!(
                self.node.propose(alarm, deadline).await,
                Err(NodeError::Hindered(_))
            ) {
                break;
            }
        }
        Err(ApplyError::NoSpace.into())
    }

    /// Returns the current state, once this member has freed the space of its compacted versions.
    async fn swept_state(&self, deadline: Instant) -> Result<State, NodeError> {
        let state = self.node.linearizable_view(deadline).await?.state.clone();
        let swept = self.node.await_compaction(state.meta().compact_revision);
        let swept = timeout_at(deadline, swept).await;
        swept.unwrap_or(Err(NodeError::Timeout)).map(|()| state)
    }
}

/// Returns the active alarms of all members. If `kind` is set, only the alarms of that kind are returned.
pub(super) fn active_alarms(view: &ReadView, kind: Option<Alarm>) -> Vec<pb::AlarmMember> {
    let alarms = view.state.alarms();
    alarms
        .filter(|(_, alarm)| kind.is_none_or(|kind| kind == *alarm))
        .map(|(member_id, alarm)| pb::AlarmMember {
            member_id,
            alarm: alarm_to_pb(alarm) as i32,
        })
        .collect()
}

fn member_has_alarm(state: &State, id: u64, alarm: Alarm) -> bool {
    state.alarms().any(|active| active == (id, alarm))
}
