//! Keeps the baseline's findings beside its build, so that each step of a bisection runs only the tested build.
//!
//! Runs are deterministic, so the cache changes no result. If it cannot be read or written, the plans run again.

use gatehouse_sim::etcd::Etcd;
use gatehouse_sim::run::{RunSpec, plan_hash};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use xxhash_rust::xxh3::{xxh3_64_with_seed, xxh3_128};

/// The findings of earlier runs, for one build of the simulator and one of etcd. Each line of the file is the key and
/// the findings of a run, in JSON.
#[derive(Default)]
pub(super) struct FindingCache {
    findings: BTreeMap<u128, Vec<String>>,
    file: Option<File>,
}

impl FindingCache {
    pub(super) fn open(etcd: &Etcd) -> io::Result<FindingCache> {
        let builds = xxh3_64_with_seed(&fs::read("/proc/self/exe")?, etcd.binary_hash());
        let path = etcd
            .build_directory()
            .join(format!("findings-{builds:016x}.jsonl"));
        let file = File::options().create(true).append(true).open(&path)?;
        let text = fs::read(path)?;
        let lines = text.split(|byte| *byte == b'\n');
        Ok(FindingCache {
            findings: lines
                .filter_map(|line| serde_json::from_slice(line).ok())
                .collect(),
            file: Some(file),
        })
    }

    /// Returns a hash of all that determines the findings of a run, apart from the builds.
    pub(super) fn key(spec: &RunSpec) -> u128 {
        let etcd = spec.options.etcd.as_deref().map(Etcd::description);
        let run = (
            &spec.plan.name,
            plan_hash(&spec.plan),
            spec.plan.variation.to_string(),
            spec.seed,
            spec.options.general,
            etcd,
        );
        xxh3_128(&serde_json::to_vec(&run).expect("numbers and strings are valid JSON"))
    }

    pub(super) fn get(&self, key: u128) -> Option<&[String]> {
        self.findings.get(&key).map(Vec::as_slice)
    }

    /// Stores the findings of a run for later commands.
    pub(super) fn store(&mut self, key: u128, findings: &[String]) {
        let line =
            serde_json::to_string(&(key, findings)).expect("numbers and strings are valid JSON");
        if let Some(file) = &mut self.file {
            // A single write keeps the lines of concurrent commands apart.
            let _ = file.write_all((line + "\n").as_bytes());
        }
    }
}
