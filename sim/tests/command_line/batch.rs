//! Runs the job files in `docs/batch/` the way their batch systems would, and checks the combined report.

use super::{simulate, stderr, stdout};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/batch");

/// Number of shards into which these tests split the seeds.
const SHARES: usize = 2;

/// Runs `script` with `shell` once per shard, with the environment variables that `shard_env` returns for that shard.
/// Then asserts that the combined report covers all seeds.
fn check(shell: &str, script: &str, task: impl Fn(usize) -> Vec<(&'static str, String)>) {
    let scratch = tempfile::tempdir().unwrap();
    let programs = scratch.path().join("bin");
    fs::create_dir(&programs).unwrap();
    let program = Path::new(env!("CARGO_BIN_EXE_gatehouse-sim"));
    symlink(program, programs.join("gatehouse-sim")).unwrap();
    let path = std::env::var("PATH").unwrap();
    let reports = scratch.path().join("reports");
    for share in 0..SHARES {
        let output = Command::new(shell)
            .args(["-c", script])
            .current_dir(scratch.path())
            .env("PATH", format!("{}:{path}", programs.display()))
            .env("SEEDS", "1..4")
            .env("MINUTES", "5")
            .env("REPORTS", &reports)
            .envs(task(share))
            .output()
            .unwrap();
        // Exit code 5 (incomplete coverage) is expected with so few seeds.
        let code = output.status.code();
        assert!(matches!(code, Some(0 | 5)), "{code:?}: {}", stderr(&output));
    }
    let sum = simulate(&reports, &["report", reports.to_str().unwrap()]);
    let line = "fuzz-default       4  ok 4";
    assert!(stdout(&sum).contains(line), "{}", stdout(&sum));
}

#[test]
fn a_slurm_array_shares_the_seeds() {
    let script = fs::read_to_string(format!("{FOLDER}/slurm.sh")).unwrap();
    check("bash", &script, |share| {
        vec![
            ("SLURM_ARRAY_TASK_ID", (share + 1).to_string()),
            ("SLURM_ARRAY_TASK_COUNT", SHARES.to_string()),
        ]
    });
}

#[test]
fn a_kubernetes_job_shares_the_seeds() {
    let job = fs::read_to_string(format!("{FOLDER}/kubernetes.yaml")).unwrap();
    let script = job.split_once("- |\n").unwrap().1;
    let indent = " ".repeat(14);
    let lines = script.lines().map_while(|line| line.strip_prefix(&indent));
    let script: Vec<&str> = lines.collect();
    assert!(!script.is_empty());
    check("sh", &script.join("\n"), |share| {
        vec![
            ("JOB_COMPLETION_INDEX", share.to_string()),
            ("SHARES", SHARES.to_string()),
        ]
    });
    // The number of shards must equal the number of pods.
    for line in ["completions: 8", "name: SHARES, value: \"8\""] {
        assert!(job.contains(line), "{line}");
    }
}

#[test]
fn the_nightly_workflow_has_a_machine_for_each_share() {
    let file = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../.github/workflows/nightly.yml"
    );
    let workflow = fs::read_to_string(file).unwrap();
    let shares = workflow.split_once("share: [").unwrap().1;
    let shares: Vec<&str> = shares.split_once(']').unwrap().0.split(", ").collect();
    let expected: Vec<String> = (1..=shares.len()).map(|share| share.to_string()).collect();
    assert_eq!(shares, expected);
    let taken = format!("\"${{{{ matrix.share }}}}/{}\"", shares.len());
    assert!(workflow.contains(&taken), "{taken}");
}
