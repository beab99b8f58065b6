//! The model of what a member reports about its condition: the health checks with their metrics, and Status.

use super::checked::{Checked, expect};
use super::client::response;
use crate::support::session::{Session, metric};
use gatehouse_plans::rng::Rng;
use serde_json::{Value, json};
use tonic_health::pb::health_check_response::ServingStatus::Serving;
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

/// The condition of a member. The default is a healthy voter.
#[derive(Default)]
pub(super) struct Condition {
    /// `docs/running.md`: "`/health`, `/readyz` and gRPC's health service report the member as not ready, and `/livez`
    /// succeeds".
    pub(super) is_starting: bool,
    pub(super) lacks_leader: bool,
    pub(super) is_learner: bool,
    /// The id of the member and the name of each active alarm.
    pub(super) alarms: Vec<(u64, &'static str)>,
}

impl Condition {
    fn has_alarm(&self, name: &str) -> bool {
        self.alarms.iter().any(|(_, alarm)| *alarm == name)
    }

    /// Checks everything that the member of `session` reports.
    pub(super) async fn check(&self, session: &Session, rng: &mut Rng) -> Checked {
        if !self.is_starting {
            self.check_status(session).await?;
        }
        let mut client = HealthClient::new(session.channel.clone());
        let status = response(client.check(HealthCheckRequest::default())).await?;
        let is_serving = status.status() == Serving;
        expect("gRPC's health", is_serving, !self.is_starting)?;
        let page = &mut session.http("GET", "/metrics").await?.1;
        let gauges = ["etcd_server_has_leader", "etcd_server_is_learner"];
        expect(
            "has_leader and is_learner",
            gauges.map(|name| metric(page, name)),
            [!self.lacks_leader, self.is_learner].map(|is_set| Some(is_set.into())),
        )?;
        self.check_health(session, page, rng).await?;
        let checks = [("serializable_read", true)];
        let selection = random_selection(&checks, rng);
        check_probe(session, page, ("livez", &checks), selection).await?;
        let checks = [
            ("data_corruption", !self.has_alarm("CORRUPT")),
            ("serializable_read", true),
            ("linearizable_read", !self.lacks_leader),
            ("non_learner", !self.is_learner),
        ];
        let checks = checks.map(|(name, passes)| (name, passes && !self.is_starting));
        for selection in [[None; 2], random_selection(&checks, rng)] {
            check_probe(session, page, ("readyz", &checks), selection).await?;
        }
        Ok(())
    }

    async fn check_status(&self, session: &Session) -> Checked {
        let status = session.member_status().await?;
        let alarms = self.alarms.iter().map(|(id, name)| match id {
            0 => format!("alarm:{name} "),
            _ => format!("memberID:{id} alarm:{name} "),
        });
        let no_leader = self
            .lacks_leader
            .then(|| "etcdserver: no leader".to_owned());
        expect(
            "the status (errors, no leader, learner)",
            (status.errors, status.leader == 0, status.is_learner),
            (
                alarms.chain(no_leader).collect(),
                self.lacks_leader,
                self.is_learner,
            ),
        )
    }

    /// `page` has the metrics from before the request, and is replaced by those after it.
    async fn check_health(&self, session: &Session, page: &mut String, rng: &mut Rng) -> Checked {
        let (excluded, serializable) = (rng.one_of(&["", "NOSPACE", "CORRUPT"]), rng.chance(0.5));
        let path = format!("/health?exclude={excluded}&serializable={serializable}");
        let counters = ["etcd_server_health_success", "etcd_server_health_failures"];
        let mut counts = counters.map(|name| metric(page, name).unwrap_or(0));
        let (status, body) = session.http("GET", &path).await?;
        let body: Value = serde_json::from_str(&body).unwrap_or_default();
        let mut alarms = ["NOSPACE", "CORRUPT"].into_iter();
        let reason = match alarms.find(|name| *name != excluded && self.has_alarm(name)) {
            _ if self.is_starting => body["reason"].as_str().unwrap_or("any").to_owned(),
            Some(name) => format!("ALARM {name}"),
            None if self.lacks_leader && !serializable => "RAFT NO LEADER".to_owned(),
            None => String::new(),
        };
        let is_healthy = reason.is_empty() && !self.is_starting;
        let expected = json!({ "health": is_healthy.to_string(), "reason": reason });
        expect(&path, (status, body), (status_of(is_healthy), expected))?;
        counts[usize::from(!is_healthy)] += 1;
        *page = session.http("GET", "/metrics").await?.1;
        expect(
            "the counts of /health",
            counters.map(|name| metric(page, name)),
            counts.map(Some),
        )
    }
}

fn status_of(is_healthy: bool) -> u16 {
    if is_healthy { 200 } else { 503 }
}

/// Draws the only check to run, and a check to exclude.
fn random_selection<'a>(checks: &[(&'a str, bool)], rng: &mut Rng) -> [Option<&'a str>; 2] {
    [(); 2].map(|()| rng.chance(0.5).then(|| rng.one_of(checks).0))
}

/// Runs the selected `checks` of `probe`, each given with whether it must pass, and updates the `page` of metrics.
async fn check_probe(
    session: &Session,
    page: &mut String,
    (probe, checks): (&str, &[(&str, bool)]),
    [only, excluded]: [Option<&str>; 2],
) -> Checked {
    let suffix = only.map(|name| format!("/{name}")).unwrap_or_default();
    let path = format!(
        "/{probe}{suffix}?verbose&exclude={}",
        excluded.unwrap_or_default()
    );
    let (status, body) = session.http("GET", &path).await?;
    let before = std::mem::replace(page, session.http("GET", "/metrics").await?.1);
    let after = &*page;
    let (mut lines, mut is_healthy) = (body.lines(), true);
    for &(name, passes) in checks {
        let is_listed = only.is_none_or(|only| only == name);
        let has_run = is_listed && excluded != Some(name);
        is_healthy &= passes || !has_run;
        if is_listed {
            let expected = match (has_run, passes) {
                (false, _) => format!("[+]{name} excluded"),
                (true, true) => format!("[+]{name} ok"),
                (true, false) => format!("[-]{name} failed"),
            };
            let line = lines.next().and_then(|line| line.split(':').next());
            expect(&format!("a line of {path}"), line, Some(&expected))?;
        }
        for (result, is_counted) in [("success", passes), ("error", !passes)] {
            let labels = format!(r#"{{name="{name}",status="{result}",type="{probe}"}}"#);
            let series = format!("etcd_server_healthchecks_total{labels}");
            let [before, after] = [&before, after].map(|page| metric(page, &series).unwrap_or(0));
            expect(&series, after, before + u64::from(has_run && is_counted))?;
        }
        let series = format!(r#"etcd_server_healthcheck{{name="{name}",type="{probe}"}}"#);
        let last = has_run
            .then_some(passes.into())
            .or(metric(&before, &series));
        expect(&series, metric(after, &series), last)?;
    }
    expect(
        &format!("the status of {path}"),
        status,
        status_of(is_healthy),
    )
}
