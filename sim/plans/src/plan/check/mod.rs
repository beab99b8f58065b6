//! Detects plans that parse but cannot be run. Validation rejects numbers out of range, steps that wait for each other,
//! and unknown members, step labels, delay windows or planted bugs. Each error names the field and says what is
//! allowed.
//!
//! The file is long because it has the checks that most plans need. Those of optional parts are in the submodules.

mod clock;
mod cost;
mod credentials;
mod disk;
mod etcd;
mod greedy;
mod mirror;
mod own_clients;
mod passwords;
mod race;
mod recovery;
mod retention;
mod sending;
mod size;
mod snapshot;
mod transaction;
mod tuning;
mod value;
mod versions;
mod waits;

pub use value::{NAME_BYTES_MAX, PlanError};

use super::bug_entries::{check_bug_name, select_bugs};
use super::{ClientSpec, DelayWindow, Fault, FaultKind, MemberSelector, Plan, PlanStep, VERSION};
use gatehouse_judge::marks::CoveragePoint;
use gatehouse_judge::record::Op;
use std::collections::{BTreeMap, BTreeSet};
pub(crate) use transaction::TXN_OPS_MAX;
pub(crate) use value::TIME_MS_MAX;
use value::{CheckResult, invalid, latency, name, rate, span, time};

/// Maximum number of members. etcd advises against more than 7.
pub const MEMBERS_MAX: u64 = 7;
/// Maximum number of clients. Each is a task with a connection to every member.
pub(super) const CLIENTS_MAX: u64 = 64;
/// Minimum TTL of simple tokens, in heartbeat intervals.
///
/// While a token is in use, a member proposes to refresh it up to four times per TTL. The member makes such proposals
/// only once per heartbeat interval. With a much shorter TTL, a token could therefore expire while in use.
pub(super) const TOKEN_TTL_HEARTBEATS_MIN: u64 = 10;
/// Maximum number of steps in a plan. A repeated step counts once for each repetition. This limit keeps histories small
/// enough for the checker.
pub(super) const STEPS_MAX: u64 = 10_000;
pub(super) const FAULTS_MAX: usize = 1_000;
impl Plan {
    /// Validates everything about the plan that its types do not enforce.
    ///
    /// # Errors
    /// Returns an error for the first invalid field.
    pub fn check(&self) -> CheckResult {
        if self.version != VERSION {
            return invalid(
                "version",
                format!(
                    "this build supports only version {VERSION} of the plan format, not {}",
                    self.version
                ),
            );
        }
        name("name", &self.name)?;
        let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        if !self.name.chars().all(plain) {
            return invalid("name", "use lower-case letters, digits and hyphens only");
        }
        time("limit_ms", self.limit_ms)?;
        self.check_cluster()?;
        self.check_tuning()?;
        if let Some(bug) = &self.bug {
            select_bugs(bug)
                .map(drop)
                .or_else(|problem| invalid("bug", problem))?;
        }
        for (at, shown) in self.shows.iter().enumerate() {
            check_bug_name(&shown.bug)
                .or_else(|problem| invalid(format!("shows {}, bug", at + 1), problem))?;
        }
        self.check_greedy()?;
        self.check_mirror()?;
        self.check_windows()?;
        self.check_steps()?;
        self.check_size()?;
        self.check_shows()?;
        self.check_labels()?;
        self.check_race()?;
        self.check_etcd()?;
        self.check_users()?;
        for (at, fault) in self.faults.iter().enumerate() {
            self.check_fault(&format!("fault {}", at + 1), fault)?;
        }
        self.check_quorum_survives_data_loss()?;
        self.check_forced_recovery()?;
        self.check_waits()
    }

    fn check_cluster(&self) -> CheckResult {
        let cluster = &self.cluster;
        if !(1..=MEMBERS_MAX).contains(&cluster.members) {
            return invalid(
                "cluster.members",
                format!("must be 1 to {MEMBERS_MAX}, not {}", cluster.members),
            );
        }
        if cluster.machines() > MEMBERS_MAX {
            let problem = format!("members and spares together must not exceed {MEMBERS_MAX}");
            return invalid("cluster.spares", problem);
        }
        if !(1..=10_000).contains(&cluster.heartbeat_ms) {
            return invalid(
                "cluster.heartbeat_ms",
                format!("must be 1 to 10000, not {}", cluster.heartbeat_ms),
            );
        }
        let least = cluster.heartbeat_ms * 5;
        if !(least..=60_000).contains(&cluster.election_ms) {
            return invalid(
                "cluster.election_ms",
                format!(
                    "must be between five heartbeat intervals ({least} ms) and 60000 ms, not {}",
                    cluster.election_ms
                ),
            );
        }
        time("cluster.compare_ms", cluster.compare_ms.max(1))?;
        time(
            "cluster.max_staleness_ms",
            cluster.staleness_bound_ms().unwrap_or(0).max(1),
        )?;
        if cluster.quota_bytes.is_some() && cluster.spares > 0 {
            return invalid(
                "cluster.quota_bytes",
                "cannot be combined with cluster.spares".to_owned(),
            );
        }
        latency("network.latency_ms", self.network.latency_ms)?;
        rate("network.loss", self.network.loss, 0.5)?;
        self.check_costs()?;
        self.check_drift()?;
        self.check_versions()?;
        self.check_snapshots()?;
        self.check_retention()?;
        self.check_tokens()?;
        self.check_jwt_config()?;
        self.check_certificates()?;
        let clients = self.clients.iter().map(|client| client.copies.unwrap_or(1));
        let clients = clients.fold(0_u64, u64::saturating_add);
        if clients > CLIENTS_MAX {
            return invalid(
                "client",
                format!("the plan has {clients} clients, the limit is {CLIENTS_MAX}"),
            );
        }
        if self.faults.len() > FAULTS_MAX {
            return invalid(
                "fault",
                format!(
                    "the plan has {} faults, the limit is {FAULTS_MAX}",
                    self.faults.len()
                ),
            );
        }
        Ok(())
    }

    fn check_shows(&self) -> CheckResult {
        let retries = self.clients.iter().any(|client| client.retry);
        if self.expect.max_gap_ms.is_some() && !retries {
            return invalid(
                "expect.max_gap_ms",
                "this limit applies only to clients that set retry = true, but the plan has no such client",
            );
        }
        let unknown = |name: &&String| !self.clients.iter().any(|client| client.is_called(name));
        for (at, shown) in self.shows.iter().enumerate() {
            if let Some(name) = shown.by.iter().find(unknown) {
                let problem = format!("no client is called \"{name}\"");
                return invalid(format!("shows {}, by", at + 1), problem);
            }
        }
        Ok(())
    }

    fn check_tokens(&self) -> CheckResult {
        let tokens = &self.tokens;
        if tokens.ttl_ms < self.cluster.heartbeat_ms * TOKEN_TTL_HEARTBEATS_MIN {
            let least = self.cluster.heartbeat_ms * TOKEN_TTL_HEARTBEATS_MIN;
            let problem = format!(
                "must be at least {TOKEN_TTL_HEARTBEATS_MIN} heartbeat intervals ({least} ms), not {}",
                tokens.ttl_ms
            );
            return invalid("tokens.ttl_ms", problem);
        }
        time("tokens.ttl_ms", tokens.ttl_ms)?;
        for (field, most) in [
            ("tokens.per_user_max", tokens.per_user_max),
            ("tokens.total_max", tokens.total_max),
        ] {
            if most == 0 {
                return invalid(field, "must be at least 1, or no login could succeed");
            }
        }
        Ok(())
    }

    fn check_windows(&self) -> CheckResult {
        let known = |name: &str| DelayWindow::names().any(|known| known == name);
        for (at, window) in self.windows.iter().enumerate() {
            let field = format!("window {}", at + 1);
            if !known(&window.name) {
                let names = Vec::from_iter(DelayWindow::names()).join(", ");
                return invalid(
                    format!("{field}, name"),
                    format!(
                        "unknown delay window \"{}\"; expected one of {names}",
                        window.name
                    ),
                );
            }
            if let Some(member) = window.member {
                self.check_member(&format!("{field}, member"), member)?;
            }
            let hides = |earlier: &DelayWindow| {
                earlier.name == window.name
                    && (earlier.member.is_none() || earlier.member == window.member)
            };
            if let Some(earlier) = self.windows[..at].iter().position(hides) {
                let earlier = earlier + 1;
                return invalid(
                    field,
                    format!(
                        "has no effect, because window {earlier} already applies to this point and member"
                    ),
                );
            }
            span(&format!("{field}, ms"), window.ms)?;
            rate(&format!("{field}, chance"), window.chance, 1.0)?;
        }
        let is_mark = |name: &str| {
            CoveragePoint::ALL
                .into_iter()
                .any(|mark| mark.name() == name)
        };
        let unknown = |name: &&String| !known(name) && !is_mark(name);
        match self.expect.marks.keys().find(unknown) {
            Some(name) => {
                let names = Vec::from_iter(DelayWindow::names()).join(", ");
                let marks = CoveragePoint::ALL.map(CoveragePoint::name).join(", ");
                let problem = format!(
                    "unknown delay window or coverage point \"{name}\"; expected one of {names}, {marks}"
                );
                invalid("expect.marks", problem)
            }
            None => Ok(()),
        }
    }

    fn check_member(&self, field: &str, member: u64) -> CheckResult {
        let members = self.cluster.machines();
        if (1..=members).contains(&member) {
            Ok(())
        } else {
            invalid(
                field,
                format!("there is no member {member}; members are numbered 1 to {members}"),
            )
        }
    }

    fn check_members(&self, field: &str, members: &MemberSelector) -> CheckResult {
        match members {
            MemberSelector::One(member) => self.check_member(field, *member),
            MemberSelector::Rotate(list) if list.is_empty() => {
                invalid(field, "the list of members must not be empty")
            }
            MemberSelector::Rotate(list) => list
                .iter()
                .try_for_each(|member| self.check_member(field, *member)),
            MemberSelector::Named(_) => Ok(()),
            MemberSelector::Client(name) => invalid(
                field,
                format!(
                    "expected a member's number, a list of numbers, \"any\", \"leader\", \"follower\", \"last-follower\" or {{ fault = N }}, not \"{name}\""
                ),
            ),
            MemberSelector::HitBy { fault } => match self.fault_target(*fault) {
                None | Some(MemberSelector::HitBy { .. }) => invalid(
                    field,
                    format!(
                        "there is no fault {fault} with a `member` of its own; faults are numbered from 1"
                    ),
                ),
                Some(_) => Ok(()),
            },
        }
    }

    /// Returns every step of the plan. Each step comes with a description of its position for use in error messages,
    /// such as `setup, step 2`.
    fn steps(&self) -> impl Iterator<Item = (String, &PlanStep)> {
        let setup = self
            .setup
            .iter()
            .enumerate()
            .map(|(at, step)| (format!("setup, step {}", at + 1), step));
        let clients = self.clients.iter().flat_map(|client| {
            let describe = |at| format!("client \"{}\", step {}", client.name, at + 1);
            client
                .steps
                .iter()
                .enumerate()
                .map(move |(at, step)| (describe(at), step))
        });
        setup.chain(clients)
    }

    fn check_steps(&self) -> CheckResult {
        let mut names = BTreeSet::new();
        for (at, client) in self.clients.iter().enumerate() {
            let field = format!("client {}, name", at + 1);
            name(&field, &client.name)?;
            for name in client.names() {
                if names.contains(&name) {
                    return invalid(field, format!("two clients are called \"{name}\""));
                }
                names.insert(name);
            }
            if client.name == "setup" || client.name.starts_with("liveness") {
                return invalid(
                    field,
                    format!("the name \"{}\" is reserved by the simulator", client.name),
                );
            }
            self.check_members(
                &format!("client \"{}\", member", client.name),
                &client.member,
            )?;
            for (at, step) in client.steps.iter().enumerate() {
                sending::check(
                    &format!("client \"{}\", step {}", client.name, at + 1),
                    step,
                    Some(client),
                )?;
            }
            if client.copies == Some(0) {
                return invalid(
                    format!("client \"{}\", copies", client.name),
                    "must be at least 1",
                );
            }
        }
        for (at, step) in self.setup.iter().enumerate() {
            sending::check(&format!("setup, step {}", at + 1), step, None)?;
            let when = &step.when;
            let others = [
                ("after_ms", when.after_ms.is_some()),
                ("repeat", when.repeat.is_some()),
                ("expect", when.expect.is_some()),
            ];
            let is_set = others
                .into_iter()
                .filter_map(|(field, is_set)| is_set.then_some(field));
            let awaited = step.waits().map(|(field, _)| field);
            if let Some(field) = awaited.chain(is_set).next() {
                let problem =
                    "not allowed in set-up steps, which run in order until each has succeeded once";
                return invalid(format!("setup, step {}, {field}", at + 1), problem);
            }
        }
        for (field, step) in self.steps() {
            self.check_step(&field, step)?;
        }
        let total = (self.setup.len() as u64).saturating_add(self.calls());
        if total > STEPS_MAX {
            return invalid(
                "client, steps",
                format!(
                    "the plan has {total} steps including repetitions, the limit is {STEPS_MAX}"
                ),
            );
        }
        Ok(())
    }

    fn check_step(&self, field: &str, step: &PlanStep) -> CheckResult {
        let when = &step.when;
        if let Some(members) = &when.member {
            self.check_members(&format!("{field}, member"), members)?;
        }
        if let Some(pause) = when.after_ms {
            span(&format!("{field}, after_ms"), pause)?;
        }
        if let Some(timeout) = when.timeout_ms {
            time(&format!("{field}, timeout_ms"), timeout)?;
        }
        if !(1..=STEPS_MAX).contains(&step.times()) {
            return invalid(
                format!("{field}, repeat"),
                format!("must be 1 to {STEPS_MAX}, not {}", step.times()),
            );
        }
        if step.times() > 1 && when.label.is_some() {
            return invalid(
                format!("{field}, label"),
                "a repeated step cannot have a label",
            );
        }
        if when.anonymous && (when.session.is_some() || when.use_token_of.is_some()) {
            return invalid(
                format!("{field}, anonymous"),
                "cannot be combined with `session` or `use_token_of` in one step",
            );
        }
        let is_login = matches!(step.op, Op::Login { .. });
        for (name, is_set) in [
            ("anonymous", when.anonymous),
            ("use_token_of", when.use_token_of.is_some()),
        ] {
            if is_login && is_set {
                return invalid(
                    format!("{field}, {name}"),
                    "cannot be used on a login, which sends no token",
                );
            }
        }
        if when.session.is_some() && when.use_token_of.is_some() {
            let problem = "cannot be combined with `session` in one step";
            return invalid(format!("{field}, use_token_of"), problem);
        }
        self.check_target_member(field, &step.op)?;
        self.check_client_made_token(field, step)?;
        passwords::check(field, &step.op)?;
        transaction::check(field, &step.op, 1)
    }

    /// Validates the member number in `op`. A call that adds a member must name a spare machine, that is, a
    /// machine that is not a member at the start, or one that a `disk-loss` names. The other calls that name a member
    /// may name any machine.
    fn check_target_member(&self, field: &str, op: &Op) -> CheckResult {
        let path = |name: &str| format!("{field}, {name}");
        match op {
            Op::MemberAdd { new, .. } => self.check_spare(&path("new"), *new),
            Op::MemberPromote { new } => self.check_member(&path("new"), *new),
            Op::MemberRemove { old } => self.check_member(&path("old"), *old),
            Op::MoveLeader { to } => self.check_member(&path("to"), *to),
            Op::AlarmRaise { of } | Op::AlarmDisarm { of } | Op::MemberUpdate { of, .. } => {
                self.check_member(&path("of"), *of)
            }
            _ => Ok(()),
        }
    }

    fn check_spare(&self, field: &str, member: u64) -> CheckResult {
        let cluster = &self.cluster;
        let wipe = FaultKind::DiskLoss {
            member: super::MemberSelector::One(member),
        };
        let is_wiped = self.faults.iter().any(|fault| fault.kind == wipe);
        if is_wiped || (cluster.members + 1..=cluster.machines()).contains(&member) {
            return Ok(());
        }
        invalid(
            field,
            format!("machine {member} is not a spare; cluster.spares sets the number of spares"),
        )
    }

    fn check_labels(&self) -> CheckResult {
        let copied = |client: &&ClientSpec| {
            client.copies.is_some() && client.steps.iter().any(|step| step.when.label.is_some())
        };
        if let Some(client) = self.clients.iter().find(copied) {
            return invalid(
                format!("client \"{}\", copies", client.name),
                "a client that sets `copies` cannot have labelled steps",
            );
        }
        let mut labels: BTreeMap<&str, &PlanStep> = BTreeMap::new();
        for (field, step) in self.steps() {
            let Some(label) = &step.when.label else {
                continue;
            };
            name(&format!("{field}, label"), label)?;
            if labels.insert(label, step).is_some() {
                return invalid(
                    format!("{field}, label"),
                    format!("two steps are labelled \"{label}\""),
                );
            }
        }
        let known = |field: String, label: &str| match labels.get(label) {
            Some(step) => Ok(*step),
            None => Err(PlanError {
                field,
                problem: format!("no step is labelled \"{label}\""),
            }),
        };
        for (field, step) in self.steps() {
            for (name, label) in step.waits() {
                known(format!("{field}, {name}"), label)?;
            }
            if let Some(label) = &step.when.use_token_of {
                let field = format!("{field}, use_token_of");
                if !known(field.clone(), label)?.gives_token() {
                    return invalid(
                        field,
                        format!("the step labelled \"{label}\" is not a login"),
                    );
                }
            }
        }
        for (at, fault) in self.faults.iter().enumerate() {
            for (name, label) in [
                ("wait_for", &fault.when.wait_for),
                ("wait_for_start", &fault.when.wait_for_start),
            ] {
                if let Some(label) = label {
                    known(format!("fault {}, {name}", at + 1), label)?;
                }
            }
        }
        Ok(())
    }

    /// Checks that each user who logs in is created by some step of the plan. A login as a user that no step creates is
    /// probably a typo, so the plan is rejected. The exception is a login step that sets `expect`.
    fn check_users(&self) -> CheckResult {
        let created: BTreeSet<&str> = self
            .steps()
            .filter_map(|(_, step)| match &step.op {
                Op::UserAdd { user, .. } => Some(user.as_str()),
                _ => None,
            })
            .collect();
        for (field, step) in self.steps() {
            if let Op::Login { user, .. } = &step.op
                && !created.contains(user.as_str())
                && step.when.expect.is_none()
            {
                let problem = format!(
                    "no step creates the user \"{user}\"; if this is intended, set expect = \"refused\""
                );
                return invalid(format!("{field}, user"), problem);
            }
        }
        self.check_users_of_clients()?;
        match &self.liveness {
            Some(liveness) if !created.contains(liveness.user.as_str()) => invalid(
                "liveness.user",
                format!("no step creates \"{}\"", liveness.user),
            ),
            None if self.steps().any(|(_, step)| step.op == Op::AuthEnable {}) => invalid(
                "liveness",
                "this section is required in a plan that enables auth, so that the simulator can log in at the end \
                 and verify that the cluster has recovered; name a user with the role root and that user's final \
                 password",
            ),
            _ => Ok(()),
        }
    }

    fn check_fault(&self, field: &str, fault: &Fault) -> CheckResult {
        span(&format!("{field}, at_ms"), fault.when.at_ms)?;
        if let Some(duration) = fault.when.for_ms {
            span(&format!("{field}, for_ms"), duration)?;
            if !fault.kind.lasts() {
                return invalid(
                    format!("{field}, for_ms"),
                    "this kind of fault has no duration",
                );
            }
        }
        if fault.when.wait_for.is_some() && fault.when.wait_for_start.is_some() {
            return invalid(
                format!("{field}, wait_for"),
                "cannot be used with wait_for_start",
            );
        }
        match &fault.kind {
            FaultKind::Kill { member }
            | FaultKind::Crash { member }
            | FaultKind::Restart { member, .. }
            | FaultKind::Pause { member }
            | FaultKind::Resume { member }
            | FaultKind::CutOff { member, .. }
            | FaultKind::CutPeers { member }
            | FaultKind::ForceNewCluster { member }
            | FaultKind::Isolate { member } => {
                self.check_members(&format!("{field}, member"), member)?;
                versions::check_fault(field, &fault.kind)
            }
            FaultKind::Join { member } => self.check_spare(&format!("{field}, member"), *member),
            FaultKind::Partition { a, b, .. } => self.check_groups(field, a, b),
            FaultKind::SlowLink { a, b, ms, .. } => {
                latency(&format!("{field}, ms"), *ms)?;
                self.check_groups(field, a, b)
            }
            FaultKind::Latency { ms } => latency(&format!("{field}, ms"), *ms),
            FaultKind::Messages { fates } => {
                span(&format!("{field}, fates, ms"), fates.ms)?;
                rate(&format!("{field}, fates, lost"), fates.lost, 0.9)?;
                rate(&format!("{field}, fates, twice"), fates.twice, 0.9)?;
                rate(&format!("{field}, fates, late"), fates.late, 0.9)
            }
            FaultKind::Loss { rate: share } => rate(&format!("{field}, rate"), *share, 0.9),
            FaultKind::ClockDrift { member, .. } | FaultKind::ClockJump { member, .. } => {
                self.check_members(&format!("{field}, member"), member)?;
                clock::check_fault(field, &fault.kind)
            }
            FaultKind::PowerCut { member, .. }
            | FaultKind::DiskRot { member, .. }
            | FaultKind::DiskLoss { member }
            | FaultKind::DiskError { member, .. }
            | FaultKind::DiskFull { member, .. }
            | FaultKind::DiskStall { member }
            | FaultKind::DiskSlow { member, .. } => {
                self.check_members(&format!("{field}, member"), member)?;
                disk::check_fault(field, &fault.kind)
            }
            FaultKind::Heal {} => Ok(()),
        }
    }

    fn check_groups(&self, field: &str, a: &[MemberSelector], b: &[MemberSelector]) -> CheckResult {
        for (name, side) in [("a", a), ("b", b)] {
            let field = format!("{field}, {name}");
            if side.is_empty() {
                return invalid(field, "each of the two groups needs at least one member");
            }
            for it in side {
                match it.client() {
                    Some(name) if name.contains(['"', '#']) => {
                        return invalid(
                            field,
                            "the name of a client in a fault cannot contain `\"` or `#`",
                        );
                    }
                    Some(name) if self.clients.iter().any(|it| it.name == name) => {}
                    Some(name) => {
                        return invalid(
                            field,
                            format!(
                                "\"{name}\" is not the name of a client, nor \"any\", \"leader\", \"follower\" or \"last-follower\""
                            ),
                        );
                    }
                    None => self.check_members(&field, it)?,
                }
            }
        }
        if b.iter().all(|it| it.number().is_some() && a.contains(it)) {
            return invalid(format!("{field}, b"), "needs a member that is not in `a`");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
