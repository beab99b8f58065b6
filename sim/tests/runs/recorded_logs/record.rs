//! Records the logs of the current cluster version: runs the slice of the matrix and the scenarios, and keeps the few logs
//! that together have all their *features*, such as a kind of entry with a result.

use super::replica::Replica;
use super::written::{self, WrittenLog};
use super::{encode, kinds};
use gatehouse::observer::{ObservedEvent, Observer};
use gatehouse::state::*;
use gatehouse_sim::plan::{Plan, scenarios, scenarios::Scenario};
use gatehouse_sim::run::{RunOptions, run};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

/// Number of bytes after which the log of a run is cut.
const LOG_BYTES_MAX: usize = 20_000;

/// The scenarios whose entries differ in ways that no feature describes, such as their keys. They are kept whole.
const WHOLE: [&str; 8] = [
    "auth-off-and-on",
    "maintenance-roles",
    "root-rules",
    "values-before",
    "nested-txn",
    "range-edges",
    "token-lifetime",
    "leases-of-several-owners",
];

/// The lines of a log, each with its features.
type Log = Vec<(String, Vec<String>)>;

/// The entries that the members of a run have applied, by index.
#[derive(Default)]
struct Entries(Mutex<BTreeMap<u64, (Option<Command>, StateMeta)>>);

impl Observer for Entries {
    fn observe(&self, event: ObservedEvent<'_>) {
        if let ObservedEvent::Applied { command, meta, .. } = event {
            let mut entries = self.0.lock().unwrap();
            let entry = entries.entry(meta.applied_index);
            entry.or_insert((command.cloned(), meta));
        }
    }
}

pub(super) fn current_version() -> String {
    let cells = gatehouse_sim::matrix::slice(1).into_iter();
    let mut plans = Vec::from_iter(cells.map(|cell| cell.plan()));
    for Scenario { file, plan } in scenarios::all().unwrap() {
        let is_in = |folder| file.parent().unwrap().ends_with(folder);
        if ["auth", "cluster", "data", "v2"].into_iter().any(is_in) {
            plans.push(Plan::clone(&plan));
        }
        if is_in("v2") {
            let mut plan = Plan::clone(&plan);
            plan.cluster.v2_checked_by_receiver = true;
            plans.push(plan);
        }
    }
    let logs = Vec::from_iter(
        plans
            .into_iter()
            .map(log_of_run)
            .chain(written::all().map(log_of_written)),
    );
    let (mut text, mut covered) = (String::new(), BTreeSet::new());
    // Repeatedly take the prefix of a log that has the most new features for its size.
    loop {
        let mut best = (0, &logs[0][..0]);
        for log in &logs {
            let (mut new, mut bytes) = (BTreeSet::new(), 0);
            for (last, (line, features)) in log.iter().enumerate() {
                new.extend(features.iter().filter(|it| !covered.contains(it)));
                bytes += line.len();
                // The square favours one long prefix over several short ones of the same log.
                let score = new.len().pow(2) * LOG_BYTES_MAX / bytes;
                if score > best.0 {
                    best = (score, &log[..=last]);
                }
            }
        }
        if best.1.is_empty() {
            return text;
        }
        for (line, features) in best.1 {
            text += line;
            covered.extend(features);
        }
    }
}

fn log_of_run(plan: Plan) -> Log {
    let (plan, entries) = (Arc::new(plan), Arc::new(Entries::default()));
    let options = RunOptions {
        brief: true,
        observer: Some(entries.clone()),
        ..RunOptions::default()
    };
    run(&plan, 1, &options);
    let entries = entries.0.lock().unwrap();
    let version = entries
        .get(&1)
        .map_or(Version::OLDEST, |(_, meta)| meta.version);
    let entries = entries
        .values()
        .map(|(command, meta)| (meta.applied_term, command.clone(), Some(meta.digest)));
    log(&plan.name, plan.cluster.members, version, entries)
}

fn log_of_written((name, members, version, operations): WrittenLog) -> Log {
    let command = |op| Command {
        request_id: 1,
        caller: Caller::INTERNAL,
        op,
    };
    let entries = operations
        .into_iter()
        .map(|op| (1, Some(command(op)), None));
    log(name, members, version, entries)
}

/// Applies `entries`. Each has its term, and the digest of the members if they have applied it.
fn log(
    name: &str,
    members: u64,
    version: Version,
    entries: impl Iterator<Item = (u64, Option<Command>, Option<u64>)>,
) -> Log {
    let mut log = vec![(format!("log {name} {members} {version}\n"), Vec::new())];
    let (mut replica, mut bytes) = (Replica::new(name, members, version), 0);
    for (term, command, digest) in entries {
        let (decision, data) = (
            replica.apply(term, command.as_ref()),
            encode(command.as_ref()),
        );
        let line = format!("{term} {data} {} {}\n", decision.hashes(), decision.result);
        bytes += line.len();
        // The digests differ after a recovery, which changes the state without an entry.
        if digest.is_some_and(|it| bytes > LOG_BYTES_MAX || it != decision.meta.digest) {
            break;
        }
        let mut features = command.map_or(Vec::new(), |it| {
            features(&it, &decision.result, &decision.meta)
        });
        features.extend(decision.rejection.map(str::to_owned));
        features.extend((digest.is_none() || WHOLE.contains(&name)).then(|| line.clone()));
        log.push((line, features));
    }
    log
}

/// Combines the result with the operation, the caller and each option that the operation has, and the operation with the
/// cluster version.
fn features(command: &Command, result: &str, meta: &StateMeta) -> Vec<String> {
    let (kinds, fields) = (kinds::of(command), format!("{:?}", command.op));
    let result = result.split(['(', '[']).next().unwrap();
    let operation = kinds[kinds.len() - 2];
    let options = fields.split([',', '{', '}', '(', ')', '[']).map(str::trim);
    let options = options.filter(|it| {
        let is_variant = it.starts_with(char::is_uppercase) && it.chars().all(char::is_alphabetic);
        is_variant || it.ends_with(": true") || it.starts_with("\"gatehouse:")
    });
    let options = options.map(|option| format!("{operation} {option} {result}"));
    let kinds = kinds.iter().map(|kind| format!("{kind} {result}"));
    let version = matches!(command.op, Op::Compact(_) | Op::RoleAdd(_)).then_some(meta.version);
    let context = format!("{operation} {} {version:?}", meta.auth_enabled);
    kinds.chain(options).chain([context]).collect()
}
