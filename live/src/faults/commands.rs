//! Injects faults by running the shell commands given with `--on`. The program does not know what those commands do to
//! the cluster.

use crate::error::LiveError;
use crate::members::{AdminClient, locked};
use gatehouse_judge::record::FaultEvent;
use gatehouse_plans::environment::ClientEnvironment;
use gatehouse_plans::plan::{
    Fault, FaultKind, FaultTime, MemberRole, MemberSelector as Chosen, RandomRange,
};
use gatehouse_plans::rng::{Rng, RngPurpose};
use std::collections::BTreeMap;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};

/// The faults that `--on` supports. Each entry holds the name of the fault and the name of the action that ends it,
/// such as `kill` and `restart`.
pub(crate) const FAULT_KINDS: [(&str, &str); 3] = [
    ("kill", "restart"),
    ("pause", "resume"),
    ("partition", "heal"),
];

/// Bounds of the random delay before a generated fault starts, in milliseconds.
const START_DELAY_MS: RandomRange = RandomRange {
    low: 0,
    high: 1_000,
};
/// Bounds of the random duration of a generated fault, in milliseconds.
const DURATION_MS: RandomRange = RandomRange {
    low: 200,
    high: 3_000,
};

/// Probability that a generated plan contains a given kind of fault.
const FAULT_PROBABILITY: f64 = 0.5;

/// Shell commands from `--on`. Clones share the set of active faults.
#[derive(Clone, Debug, Default)]
pub(crate) struct FaultCommands {
    /// The commands, keyed by the name of the fault or recovery action.
    commands: BTreeMap<String, String>,
    /// The recovery action and the member of each active fault, by its position in the plan.
    active: Arc<Mutex<BTreeMap<u64, (&'static str, u64)>>>,
}

impl FaultCommands {
    /// # Errors
    /// Returns [`LiveError::Usage`] if a command lacks its counterpart. The history would record the end of a fault
    /// that is still active, which causes false findings.
    pub(crate) fn new(commands: BTreeMap<String, String>) -> Result<FaultCommands, LiveError> {
        for (begin, end) in FAULT_KINDS {
            let reason = match [begin, end].map(|action| commands.contains_key(action)) {
                [true, false] => format!(
                    "--on {begin} needs --on {end}; if the fault ends by itself, give --on {end}=true"
                ),
                [false, true] => format!("--on {end} needs --on {begin}"),
                [true, true] | [false, false] => continue,
            };
            return Err(LiveError::Usage(reason));
        }
        let active = Arc::default();
        Ok(FaultCommands { commands, active })
    }

    /// Generates random faults for the plan with this seed. A kind of fault is used only if the user has given a shell
    /// command for it with `--on`.
    pub(super) fn generate_faults(&self, seed: u64) -> Vec<Fault> {
        let mut rng = Rng::new(seed, RngPurpose::Faults);
        let mut faults = Vec::new();
        for (kind, _) in FAULT_KINDS {
            let is_included = rng.chance(FAULT_PROBABILITY);
            let member = Chosen::Named(
                *rng.pick(&[MemberRole::Any, MemberRole::Leader])
                    .expect("the list of members to choose from is a constant and is not empty"),
            );
            if is_included && self.commands.contains_key(kind) {
                let kind = match kind {
                    "kill" => FaultKind::Kill { member },
                    "pause" => FaultKind::Pause { member },
                    _ => FaultKind::Isolate { member },
                };
                let when = FaultTime {
                    at_ms: START_DELAY_MS,
                    for_ms: Some(DURATION_MS),
                    ..FaultTime::default()
                };
                faults.push(Fault { kind, when });
            }
        }
        faults
    }

    /// Returns whether the user has given a shell command that injects this kind of fault.
    pub(super) fn supports(&self, kind: &FaultKind) -> bool {
        match kind {
            FaultKind::Heal {} => !self.commands.is_empty(),
            kind => {
                fault_actions(kind).is_some_and(|(begin, ..)| self.commands.contains_key(begin))
            }
        }
    }

    /// Runs the shell command that injects a fault of this kind. Once `wait_for_end` has returned, or if that command
    /// fails halfway, runs the command that ends the fault.
    pub(super) async fn inject(
        &self,
        site: &dyn ClientEnvironment,
        members: &AdminClient,
        (kind, number): (&FaultKind, u64),
        wait_for_end: impl Future<Output = ()>,
        rng: &mut Rng,
    ) -> Result<(), LiveError> {
        let Some((begin, end, chosen)) = fault_actions(kind) else {
            // Only `heal` is supported without actions of its own. It ends all faults.
            let (active, mut healed) = (locked(&self.active).clone(), Ok(()));
            for number in active.into_keys() {
                healed = healed.and(self.end(site, members, number).await);
            }
            return healed;
        };
        let member = site.choose(&chosen, &mut 0, rng);
        // A `restart` or `resume` of the plan ends earlier faults, unless it fails.
        let ended: Vec<_> = locked(&self.active)
            .extract_if(.., |_, fault| *fault == (begin, member))
            .collect();
        let begun = self.run(site, members, begin, member).await;
        let Some(end) = end else {
            return begun.inspect_err(|_| locked(&self.active).extend(ended));
        };
        locked(&self.active).insert(number, (end, member));
        if begun.is_ok() {
            wait_for_end.await;
        }
        begun.and(self.end(site, members, number).await)
    }

    /// Runs the recovery action of the fault `number`, unless the fault has ended already.
    async fn end(
        &self,
        site: &dyn ClientEnvironment,
        members: &AdminClient,
        number: u64,
    ) -> Result<(), LiveError> {
        let Some((action, member)) = locked(&self.active).remove(&number) else {
            return Ok(());
        };
        let ended = self.run(site, members, action, member).await;
        ended.inspect_err(|_| eprintln!("a fault may still be active at n{member}"))
    }

    /// Runs the shell command for the action `what` (such as `kill` or `restart`) on `member`, and records the action
    /// in the history.
    async fn run(
        &self,
        site: &dyn ClientEnvironment,
        members: &AdminClient,
        what: &str,
        member: u64,
    ) -> Result<(), LiveError> {
        let command =
            (self.commands.get(what)).expect("a supported fault has both of its commands");
        let links = &*format!("n{member}");
        let fault = match what {
            "kill" => FaultEvent::Kill { member },
            "restart" => FaultEvent::Restart { member },
            "pause" => FaultEvent::Pause { member },
            "resume" => FaultEvent::Resume { member },
            "partition" => FaultEvent::LivePartition { links },
            "heal" => FaultEvent::LiveHeal { links },
            _ => unreachable!("`{what}` is not an action of FAULT_KINDS"),
        };
        site.event(fault.into());
        let mut shell = Command::new("sh");
        shell.arg("-c").arg(command);
        shell.env("MEMBER", member.to_string());
        shell.env("ENDPOINT", members.url(member));
        shell.stdin(Stdio::null()).stdout(Stdio::null());
        let result = tokio::task::spawn_blocking(move || shell.status()).await;
        // The command is not shown, because it may contain a password.
        let failed =
            |reason: String| LiveError::Usage(format!("--on {what} for n{member}: {reason}"));
        match result {
            Ok(Ok(status)) if status.success() => Ok(()),
            Ok(Ok(status)) => Err(failed(status.to_string())),
            Ok(Err(error)) => Err(failed(error.to_string())),
            Err(error) => Err(failed(error.to_string())),
        }
    }
}

/// Returns how to inject a fault of this kind with the `--on` commands. The result holds the name of the action that
/// injects the fault, the name of the action that ends the fault (if any), and the targeted members. Returns `None` if
/// `--on` does not support this kind of fault.
fn fault_actions(kind: &FaultKind) -> Option<(&'static str, Option<&'static str>, Chosen)> {
    Some(match kind {
        FaultKind::Kill { member } | FaultKind::Crash { member } => {
            ("kill", Some("restart"), member.clone())
        }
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
            let b = Vec::from_iter(b.iter().filter(|it| !a.contains(it)).cloned());
            let minority = if a.len() <= b.len() { a } else { &b };
            let chosen = match minority.iter().map(Chosen::number).collect() {
                Some(numbers) => Chosen::Rotate(numbers),
                None => minority.first()?.clone(),
            };
            ("partition", Some("heal"), chosen)
        }
        _ => return None,
    })
}
