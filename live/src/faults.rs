//! Injects faults by running the shell commands given with `--on`. The program does not know what those commands do to
//! the cluster.

use crate::failure::Failure;
use crate::members::Members;
use gatehouse_clients::chance::{Purpose, Rng};
use gatehouse_clients::plan::{Fault, FaultKind, FaultTime, MemberName, Members as Chosen, Span};
use gatehouse_clients::site::Site;
use gatehouse_judge::record::What;
use std::collections::BTreeMap;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;

/// Names of the supported faults, each paired with the name of its recovery action.
pub(crate) const KINDS: [(&str, &str); 3] = [
    ("kill", "restart"),
    ("pause", "resume"),
    ("partition", "heal"),
];

/// Range of the delay before a generated fault, in milliseconds.
const BEGINS_MS: Span = Span {
    low: 0,
    high: 1_000,
};
/// Range of the duration of a generated fault, in milliseconds.
const LASTS_MS: Span = Span {
    low: 200,
    high: 3_000,
};

/// Probability that a generated plan contains a given kind of fault.
const STRIKES: f64 = 0.5;

/// Shell commands from `--on`, keyed by the name of the fault or recovery action.
#[derive(Clone, Debug, Default)]
pub(crate) struct Commands(pub(crate) BTreeMap<String, String>);

impl Commands {
    /// Generates the faults of a generated plan, using only kinds that have a command.
    pub(crate) fn draw(&self, seed: u64) -> Vec<Fault> {
        let mut rng = Rng::new(seed, Purpose::Faults);
        let mut faults = Vec::new();
        for (kind, _) in KINDS {
            let strikes = rng.chance(STRIKES);
            let member = Chosen::Named(
                *rng.pick(&[MemberName::Any, MemberName::Leader])
                    .expect("not empty"),
            );
            if strikes && self.0.contains_key(kind) {
                let kind = match kind {
                    "kill" => FaultKind::Kill { member },
                    "pause" => FaultKind::Pause { member },
                    _ => FaultKind::Isolate { member },
                };
                let when = FaultTime {
                    at_ms: BEGINS_MS,
                    for_ms: Some(LASTS_MS),
                    ..FaultTime::default()
                };
                faults.push(Fault { kind, when });
            }
        }
        faults
    }

    /// Records the action `what` in the history and runs its command on `member`. Does nothing if the action has no
    /// command.
    async fn run(
        &self,
        site: &dyn Site,
        members: &Members,
        what: &str,
        member: u64,
    ) -> Result<(), Failure> {
        let Some(command) = self.0.get(what) else {
            return Ok(());
        };
        site.event(What::Fault {
            what: format!("{what} n{member}"),
        });
        let mut shell = Command::new("sh");
        shell.arg("-c").arg(command);
        shell.env("MEMBER", member.to_string());
        shell.env("ENDPOINT", members.url(member));
        shell.stdin(Stdio::null()).stdout(Stdio::null());
        let ended = tokio::task::spawn_blocking(move || shell.status()).await;
        let failed = |why: String| Failure::Usage(format!("--on {what}={command}: {why}"));
        match ended {
            Ok(Ok(status)) if status.success() => Ok(()),
            Ok(Ok(status)) => Err(failed(status.to_string())),
            Ok(Err(error)) => Err(failed(error.to_string())),
            Err(error) => Err(failed(error.to_string())),
        }
    }
}

/// Maps a fault to its action, its recovery action and its target members. Returns `None` if no command can perform the
/// fault.
fn reading(kind: &FaultKind) -> Option<(&'static str, Option<&'static str>, Chosen)> {
    let one = |list: &Vec<u64>| Chosen::Rotate(list.clone());
    Some(match kind {
        FaultKind::Kill { member } => ("kill", Some("restart"), member.clone()),
        FaultKind::Restart {
            member,
            version: None,
        } => ("restart", None, member.clone()),
        FaultKind::Pause { member } => ("pause", Some("resume"), member.clone()),
        FaultKind::Resume { member } => ("resume", None, member.clone()),
        FaultKind::CutOff { member, .. }
        | FaultKind::CutPeers { member }
        | FaultKind::Isolate { member } => ("partition", Some("heal"), member.clone()),
        FaultKind::Partition { a, b, .. } => {
            let fewer = if a.len() <= b.len() { a } else { b };
            ("partition", Some("heal"), one(fewer))
        }
        _ => return None,
    })
}

/// Returns the names of the plan's faults that have no command.
pub(crate) fn left_out(faults: &[Fault], commands: &Commands) -> Vec<String> {
    let name = |fault: &Fault| {
        let written = serde_json::to_value(&fault.kind).ok()?;
        Some(written.get("kind")?.as_str()?.to_owned())
    };
    let is_left_out = |fault: &&Fault| {
        reading(&fault.kind).is_none_or(|(begin, ..)| !commands.0.contains_key(begin))
    };
    let mut names: Vec<String> = faults.iter().filter(is_left_out).filter_map(name).collect();
    names.sort();
    names.dedup();
    names
}

/// Injects a fault at its scheduled time, then runs its recovery action even if the plan has finished in the meantime.
pub(crate) async fn strike(
    site: Arc<dyn Site>,
    members: Arc<Members>,
    commands: Commands,
    (fault, number): (Fault, u64),
    mut is_over: watch::Receiver<bool>,
) -> Result<(), Failure> {
    let Some((begin, end, chosen)) = reading(&fault.kind) else {
        return Ok(());
    };
    if !commands.0.contains_key(begin) {
        return Ok(());
    }
    let mut rng = Rng::new(site.seed().wrapping_add(number), Purpose::Faults);
    let mut draw = |span: Span| Duration::from_millis(rng.between(span.low, span.high));
    let (at, lasts) = (draw(fault.when.at_ms), fault.when.for_ms.map(&mut draw));
    let its_time = async {
        if let Some(label) = &fault.when.wait_for_start {
            site.labels().wait_sent(label).await;
        }
        if let Some(label) = &fault.when.wait_for {
            site.labels().wait_returned(label).await;
        }
        sleep(at).await;
    };
    tokio::select! {
        biased;
        _ = is_over.wait_for(|is_over| *is_over) => return Ok(()),
        () = its_time => {}
    }
    let member = site.choose(&chosen, &mut 0, &mut rng);
    commands.run(&*site, &members, begin, member).await?;
    let Some(end) = end else { return Ok(()) };
    sleep(lasts.unwrap_or_default()).await;
    commands.run(&*site, &members, end, member).await
}
