//! The sequence of the quota and the alarms, with their effect on calls and health checks, and of the limits and audit
//! records of maintenance calls. It ends with changes of the members.

use super::checked::{Checked, dump, expect, expect_errors};
use super::client::{call, read_due, response};
use super::cluster::SequenceCluster;
use super::health::Condition;
use super::learners;
use super::random::random_text;
use crate::support::session::{Session, put};
use futures_util::future::join_all;
use gatehouse::config::Version;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_plans::rng::Rng;
use pb::AlarmType::{Corrupt, Nospace};
use pb::alarm_request::AlarmAction;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use tonic_health::pb::health_check_response::ServingStatus::{NotServing, Serving};
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

const NO_SPACE: &str = "database space exceeded";
const MAINTAIN_ROLE: &str = "gatehouse:maintain";
const DENIED: &str = "permission denied";

/// The value of `--max-request-bytes`.
const REQUEST_BYTES_MAX: usize = 4 << 10;

/// Free disk space that is enough for a sync, but less than a defragmentation leaves to the member.
const LITTLE_ROOM_BYTES: usize = 100 << 10;

/// Space that a lease needs in the quota.
const LEASE_BYTES: u64 = 128;

/// etcd's highest TTL of a lease, in seconds.
const LEASE_TTL_MAX: i64 = 9_000_000_000;

struct AlarmSequence {
    root: Session,
    /// The caller of the current step: `root`, or a user without permissions on keys.
    caller: Session,
    is_root: bool,
    /// Whether that user has [`MAINTAIN_ROLE`].
    guest_maintains: bool,
    quota: u64,
    /// Space that one lease takes, which is none before cluster version 0.6.
    lease_bytes: u64,
    leases: u64,
    alarms: BTreeSet<(u64, pb::AlarmType)>,
    /// Some fields of records that the audit log must have, in order.
    audited: Vec<Value>,
}

pub(super) async fn run(cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
    let member = cluster.add(1, 500);
    member.config.quota_bytes = rng.between(500, 4_000);
    member.config.max_request_bytes = REQUEST_BYTES_MAX;
    member.extras.yields_to_defragment = rng.chance(0.5);
    member.extras.skips_reconfig_check = rng.chance(0.5);
    member.audit_all_calls();
    let is_old_cluster = rng.chance(0.3);
    if is_old_cluster {
        member.extras.age.version = Version::V0_4;
    }
    let (session, guest_maintains) = (member.start().await?, !is_old_cluster && rng.chance(0.4));
    session.add_user("guest", false).await?;
    if guest_maintains {
        session.add_role(MAINTAIN_ROLE).await?;
        session.grant_role("guest", MAINTAIN_ROLE).await?;
    }
    session.enable_auth(&["root"]).await?;
    let guest = session.as_user("guest", "guest").await?;
    let mut it = AlarmSequence {
        root: session.as_user("root", "root").await?,
        caller: session,
        is_root: false,
        guest_maintains,
        quota: member.config.quota_bytes,
        lease_bytes: if is_old_cluster { 0 } else { LEASE_BYTES },
        leases: 0,
        alarms: BTreeSet::new(),
        audited: Vec::new(),
    };
    it.grant_first_lease(cluster).await?;
    it.fill_at_once(cluster).await?;
    (it.is_root, it.caller) = (true, it.root.clone());
    it.free_space(cluster).await?;
    for _ in 0..50 {
        it.is_root = rng.chance(0.8);
        it.caller = if it.is_root { &it.root } else { &guest }.clone();
        match rng.between(1, 25) {
            1..=7 => it.put(cluster, rng).await?,
            8..=13 => it.change_alarm(cluster, rng).await?,
            14 | 15 => it.free_space(cluster).await?,
            16 | 17 => it.grant_lease(cluster, rng).await?,
            18 => {
                it.defragment(cluster, false).await?;
                // The store has just been synced, so the next sync needs little space.
                if rng.chance(0.3) {
                    it.defragment(cluster, true).await?;
                }
            }
            19 => it.downgrade(cluster, rng).await?,
            20 | 21 => it.send_invalid_change(cluster, rng).await?,
            22 => it.write_without_user(cluster, rng).await?,
            _ => it.check_health(cluster, rng).await?,
        }
        let listed = it.root.alarm(pb::AlarmRequest::default()).await?;
        let listed = listed.iter().map(|it| (it.member_id, it.alarm()));
        expect("the list of alarms", &listed.collect(), &it.alarms)?;
    }
    learners::run(cluster, &it.root, rng).await?;
    cluster.step("stop, and read the audit log");
    cluster.members[0].stop().await?;
    check_audit_log(cluster.members[0].audit_records().await, &it.audited)
}

impl AlarmSequence {
    fn has(&self, kind: pb::AlarmType) -> bool {
        self.alarms.iter().any(|(_, alarm)| *alarm == kind)
    }

    /// Returns the errors of which a call may get any.
    fn errors(&self, needs_root: bool, uses_data: bool) -> Vec<&'static str> {
        let denied = (needs_root && !self.is_root).then_some(DENIED);
        let corrupt = (uses_data && self.has(Corrupt)).then_some("corrupt cluster");
        denied.into_iter().chain(corrupt).collect()
    }

    async fn used_bytes(&self) -> Checked<u64> {
        Ok(self.root.metrics(["gatehouse_quota_used_bytes"]).await?[0])
    }

    async fn reaches_quota(&self, added_bytes: u64) -> Checked<bool> {
        Ok(self.used_bytes().await? + added_bytes >= self.quota)
    }

    /// Returns the errors of a write that adds `bytes`. `docs/running.md`: "A write that would reach the limit is
    /// rejected and raises the alarm `NOSPACE`, and the cluster then rejects all writes that add data."
    async fn errors_of_growth(
        &mut self,
        bytes: u64,
        needs_root: bool,
    ) -> Checked<Vec<&'static str>> {
        let reaches_quota = self.reaches_quota(bytes).await?;
        if reaches_quota && (self.is_root || !needs_root) {
            self.alarms.insert((1, Nospace));
        }
        let mut errors = self.errors(needs_root, true);
        errors.extend((reaches_quota || self.has(Nospace)).then_some(NO_SPACE));
        Ok(errors)
    }

    async fn put(&mut self, cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
        let room = self.quota.saturating_sub(self.used_bytes().await? + 1);
        let small = rng.between(0, 300);
        let bytes = rng.one_of(&[small, small, small, room, room.saturating_sub(1)]);
        cluster.step(format_args!("put {bytes} bytes, with room for {room}"));
        let errors = self.errors_of_growth(1 + bytes, true).await?;
        let value: String = (0..bytes).map(|_| 'v').collect();
        let key = rng.one_of(&["a", "b"]);
        let result = match rng.between(0, 2) {
            0 => self.caller.write(key, &value).await,
            depth => {
                let txn = txn_with_put(put(key, value.len()), depth, rng);
                call!(self.caller, kv_client::KvClient, txn, txn)
                    .await
                    .map(drop)
            }
        };
        expect_errors(result, &errors).map(drop)
    }

    /// `docs/running.md`: "Each lease adds 128 bytes".
    async fn grant_first_lease(&mut self, cluster: &mut SequenceCluster) -> Checked {
        cluster.step("grant a lease, and revoke it");
        let grant = pb::LeaseGrantRequest { ttl: 600, id: 1 };
        call!(self.root, lease_client::LeaseClient, lease_grant, grant).await?;
        expect(
            "the bytes in use",
            self.used_bytes().await?,
            self.lease_bytes,
        )?;
        let revoke = pb::LeaseRevokeRequest { id: 1 };
        call!(self.root, lease_client::LeaseClient, lease_revoke, revoke)
            .await
            .map(drop)
    }

    /// Sends concurrent puts of which each fits alone, and disarms the alarm that they must raise.
    async fn fill_at_once(&mut self, cluster: &mut SequenceCluster) -> Checked {
        let room = self.quota.saturating_sub(self.used_bytes().await?);
        cluster.step(format_args!(
            "put half of the {room} free bytes eight times at once"
        ));
        let value = String::from_iter((0..room / 2).map(|_| 'v'));
        let puts = join_all((0..8).map(|_| self.root.write("a", &value))).await;
        let mut refusals = 0;
        for result in puts.into_iter().filter(Result::is_err) {
            refusals += expect_errors(result, &[NO_SPACE]).map(|_| 1)?;
        }
        let used = self.used_bytes().await?;
        if refusals < 6 {
            return Err(format!(
                "{refusals} puts were refused, and {used} bytes are in use"
            ));
        }
        let disarm = pb::AlarmRequest {
            action: AlarmAction::Deactivate.into(),
            member_id: 1,
            alarm: Nospace.into(),
        };
        expect(
            "the disarmed alarms",
            self.root.alarm(disarm).await?.len(),
            1,
        )
    }

    /// `docs/auth.md`: a call without an identity "adds no log entry".
    async fn write_without_user(
        &mut self,
        cluster: &mut SequenceCluster,
        rng: &mut Rng,
    ) -> Checked {
        const WRITES: u64 = 4;
        let (token, error) = rng.one_of(&[
            (None, "user name is empty"),
            (Some("a.1"), "invalid auth token"),
        ]);
        cluster.step(format_args!("write with the token {}", dump(token)));
        self.caller.token = token.map(str::to_owned);
        let is_full = self.reaches_quota(1).await? || self.has(Nospace);
        let errors = Vec::from_iter([error].into_iter().chain(is_full.then_some(NO_SPACE)));
        let index = self.root.member_status().await?.raft_index;
        for _ in 0..WRITES {
            expect_errors(self.caller.write("a", "").await, &errors)?;
        }
        // The member may also refresh the tokens meanwhile.
        match self.root.member_status().await?.raft_index - index {
            WRITES.. => Err("each rejected write has a log entry".to_owned()),
            _ => Ok(()),
        }
    }

    async fn grant_lease(&mut self, cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
        let ttl = LEASE_TTL_MAX + rng.one_of(&[-1_000, 0, 1]);
        cluster.step(format_args!("grant a lease for {ttl} s"));
        let mut errors = self.errors_of_growth(LEASE_BYTES, false).await?;
        errors.extend((ttl > LEASE_TTL_MAX).then_some("too large lease TTL"));
        let grant = pb::LeaseGrantRequest { ttl, id: 0 };
        let result = call!(self.caller, lease_client::LeaseClient, lease_grant, grant).await;
        let granted = expect_errors(result, &errors)?;
        self.leases += u64::from(granted.is_some());
        granted.map_or(Ok(()), |it| {
            expect(
                "the TTL, and whether there is an id",
                (it.ttl, it.id > 0),
                (ttl, true),
            )
        })
    }

    async fn change_alarm(&mut self, cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
        let random = (
            rng.one_of(&[0, 1, 99]),
            rng.one_of(&[pb::AlarmType::None, Nospace, Corrupt]),
        );
        let active = self.alarms.first().copied().filter(|_| rng.chance(0.7));
        let (member_id, kind) = active.unwrap_or(random);
        let raises = rng.chance(if active.is_some() { 0.1 } else { 0.5 });
        let action = if raises {
            AlarmAction::Activate
        } else {
            AlarmAction::Deactivate
        };
        let request = pb::AlarmRequest {
            action: action.into(),
            member_id,
            alarm: kind.into(),
        };
        cluster.step(dump(request));
        self.audited
            .push(json!({ "call": "Alarm", "action": action.as_str_name().to_lowercase() }));
        let result = self.caller.alarm(request).await;
        let Some(response) = expect_errors(result, &self.errors(!self.guest_maintains, false))?
        else {
            return Ok(());
        };
        let was_active = self.alarms.remove(&(member_id, kind));
        if raises && kind != pb::AlarmType::None {
            self.alarms.insert((member_id, kind));
        }
        let is_named = was_active || self.alarms.contains(&(member_id, kind));
        let changed = is_named.then_some(pb::AlarmMember {
            member_id,
            alarm: kind.into(),
        });
        expect("the changed alarm", response, Vec::from_iter(changed))
    }

    /// Deletes all keys and compacts the history, which works in a full store too.
    async fn free_space(&mut self, cluster: &mut SequenceCluster) -> Checked {
        cluster.step("delete and compact all keys");
        let delete = pb::DeleteRangeRequest {
            key: "a".into(),
            range_end: "z".into(),
            prev_kv: false,
        };
        let result = call!(self.caller, kv_client::KvClient, delete_range, delete).await;
        let Some(deleted) =
            expect_errors(result, &self.errors(true, true))?.filter(|it| it.deleted > 0)
        else {
            return Ok(());
        };
        let (revision, is_full) = (
            deleted.header.unwrap_or_default().revision,
            self.has(Nospace),
        );
        // `docs/running.md`: every compaction waits for its end "while the alarm `NOSPACE` is raised".
        let compact = pb::CompactionRequest {
            revision,
            physical: !is_full,
        };
        call!(self.caller, kv_client::KvClient, compact, compact).await?;
        let used = self.used_bytes().await?;
        match used.checked_sub(self.leases * self.lease_bytes) {
            Some(0..100) => Ok(()),
            _ => Err(format!(
                "{used} bytes are in use for {} leases",
                self.leases
            )),
        }
    }

    async fn check_health(&self, cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
        cluster.step("read, and check the health");
        expect_errors(self.caller.read_all(false).await, &self.errors(true, true))?;
        let alarms = self
            .alarms
            .iter()
            .map(|(id, kind)| (*id, kind.as_str_name()));
        let condition = Condition {
            alarms: alarms.collect(),
            ..Condition::default()
        };
        condition.check(&self.caller, rng).await
    }

    async fn defragment(&self, cluster: &mut SequenceCluster, lacks_room: bool) -> Checked {
        cluster.step(format_args!(
            "defragment; the disk is almost full: {lacks_room}"
        ));
        let (member, mut health) = (
            &cluster.members[0],
            HealthClient::new(self.root.channel.clone()),
        );
        let mut changes = response(health.watch(HealthCheckRequest::default())).await?;
        let (syncs, used) = (
            member.machine.disk().counters().syncs,
            self.used_bytes().await?,
        );
        member
            .machine
            .disk()
            .set_room(lacks_room.then_some(LITTLE_ROOM_BYTES));
        let result = self.caller.defragment().await;
        member.machine.disk().set_room(None);
        let mut errors = self.errors(!self.guest_maintains, false);
        let has_begun = errors.is_empty();
        errors.extend((has_begun && lacks_room).then_some("could not be defragmented"));
        let has_run = expect_errors(result, &errors)?.is_some();
        if has_run && member.machine.disk().counters().syncs < syncs + 2 {
            return Err("the member has not synced a new store".to_owned());
        }
        expect("the space in use", self.used_bytes().await?, used)?;
        let statuses = Vec::from_iter(read_due(&mut changes).await.0.iter().map(|it| it.status()));
        let pauses = has_begun && member.extras.yields_to_defragment;
        let expected = if pauses {
            vec![Serving, NotServing, Serving]
        } else {
            vec![Serving]
        };
        expect("what gRPC's health service reported", statuses, expected)?;
        let checked = response(health.check(HealthCheckRequest::default())).await?;
        expect(
            "the status of gRPC's health service",
            checked.status(),
            Serving,
        )
    }

    async fn downgrade(&mut self, cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
        let numbers: Vec<_> = (0..rng.between(1, 4))
            .map(|_| rng.one_of(&["3", "5", "15", "0", "x"]))
            .collect();
        let (suffix, action) = (
            rng.one_of(&["", "", "-rc.1", "+build"]),
            rng.one_of(&[0, 1, 1, 2]),
        );
        let is_version =
            !numbers.contains(&"x") && matches!((numbers.len(), suffix), (2, "") | (3, _));
        let request = pb::DowngradeRequest {
            action,
            version: numbers.join(".") + suffix,
        };
        cluster.step(dump(&request));
        self.audited
            .push(json!({ "call": "Downgrade", "version": request.version }));
        let error = match action {
            _ if !self.is_root => DENIED,
            2 => "no inflight downgrade job",
            _ if is_version => "invalid downgrade target version",
            _ => "wrong downgrade target version format",
        };
        let result = call!(
            self.caller,
            maintenance_client::MaintenanceClient,
            downgrade,
            request
        )
        .await;
        expect_errors(result, &[error]).map(drop)
    }

    /// Sends a request that is rejected before it is proposed. Its audit record must still name its target.
    async fn send_invalid_change(
        &mut self,
        cluster: &mut SequenceCluster,
        rng: &mut Rng,
    ) -> Checked {
        let name = random_text(rng, 9);
        let (result, error, record) = match rng.between(1, 4) {
            1 => {
                let user = pb::AuthUserAddRequest {
                    name: name.clone(),
                    password: "p".repeat(73),
                    ..Default::default()
                };
                let result = call!(self.root, auth_client::AuthClient, user_add, user)
                    .await
                    .map(drop);
                (
                    result,
                    "password",
                    json!({ "call": "UserAdd", "target_user": name }),
                )
            }
            2 => {
                let result = self.root.set_peer_urls(1, vec![name.clone()]).await;
                (
                    result,
                    "URLs are invalid",
                    json!({ "call": "MemberUpdate", "peer_urls": [{ "url": name }] }),
                )
            }
            3 => {
                self.caller.token = Some(name + rng.one_of(&["", ".1", ".99999"]));
                let result = self.caller.read_all(rng.chance(0.5)).await.map(drop);
                (
                    result,
                    "invalid auth token",
                    json!({ "call": "Range", "credential": "invalid-token" }),
                )
            }
            _ => {
                let result = self.root.add_role(&"r".repeat(REQUEST_BYTES_MAX + 1)).await;
                (
                    result,
                    "request is too large",
                    json!({ "call": "RoleAdd", "decision": "failed" }),
                )
            }
        };
        cluster.step(format_args!("an invalid request: {record}"));
        self.audited.push(record);
        expect_errors(result, &[error]).map(drop)
    }
}

/// Returns `depth` nested transactions, each of which has the next one, or else `put`, in one branch or in both.
fn txn_with_put(put: pb::PutRequest, depth: u64, rng: &mut Rng) -> pb::TxnRequest {
    // Two copies of a large value would exceed the size of a request.
    let both = usize::from(put.value.len() < REQUEST_BYTES_MAX / 8);
    let request = Some(match depth {
        1 => pb::request_op::Request::RequestPut(put),
        _ => pb::request_op::Request::RequestTxn(txn_with_put(put, depth - 1, rng)),
    });
    let [success, failure] = rng.one_of(&[[1, 0], [0, 1], [1, both]]).map(|ops| {
        vec![
            pb::RequestOp {
                request: request.clone()
            };
            ops
        ]
    });
    pb::TxnRequest {
        compare: Vec::new(),
        success,
        failure,
    }
}

/// Checks that there is a record with the fields of each of `expected`, in that order.
fn check_audit_log(records: Vec<Value>, expected: &[Value]) -> Checked {
    let mut records = records.into_iter();
    for wanted in expected {
        let fields = || wanted.as_object().into_iter().flatten();
        if !records.any(|record| fields().all(|(name, value)| record[name] == *value)) {
            return Err(format!("no record has the fields {wanted}"));
        }
    }
    Ok(())
}
