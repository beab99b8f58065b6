//! Runs the job files in `docs/batch/` the way their batch systems would, and checks the combined report.

use super::{simulate, stderr, stdout};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/batch");

/// Number of shards into which these tests split the seeds.
const SHARDS: usize = 2;

/// Tests a batch script that splits the fuzz seeds into shards. Runs `script` in `shell` once per shard, with the
/// environment variables that `shard_env` returns for that shard. Then asserts that the shards together have run all
/// seeds.
fn assert_shards_cover_all_seeds(
    shell: &str,
    script: &str,
    shard_env: impl Fn(usize) -> Vec<(&'static str, String)>,
) {
    let scratch = tempfile::tempdir().unwrap();
    let programs = scratch.path().join("bin");
    fs::create_dir(&programs).unwrap();
    let program = Path::new(env!("CARGO_BIN_EXE_gatehouse-sim"));
    symlink(program, programs.join("gatehouse-sim")).unwrap();
    let path = std::env::var("PATH").unwrap();
    let reports = scratch.path().join("reports");
    for shard in 0..SHARDS {
        let output = Command::new(shell)
            .args(["-c", script])
            .current_dir(scratch.path())
            .env("PATH", format!("{}:{path}", programs.display()))
            .env("SEEDS", "1..2")
            .env("MINUTES", "5")
            .env("REPORTS", &reports)
            .envs(shard_env(shard))
            .output()
            .unwrap();
        // Exit code 5 (incomplete coverage) is expected with so few seeds.
        let code = output.status.code();
        assert!(matches!(code, Some(0 | 5)), "{code:?}: {}", stderr(&output));
    }
    let summary = simulate(&reports, &["report", reports.to_str().unwrap()]);
    let line = "fuzz-default       2  ok 2";
    assert!(stdout(&summary).contains(line), "{}", stdout(&summary));
}

/// Returns the shell script of a Kubernetes job.
fn script_of(job: &str) -> String {
    let script = job.split_once("- |\n").unwrap().1;
    let indent = " ".repeat(14);
    let lines = script.lines().map_while(|line| line.strip_prefix(&indent));
    let script: Vec<&str> = lines.collect();
    assert!(!script.is_empty());
    script.join("\n")
}

#[test]
fn seeds_follow_from_the_date_by_default() {
    let read = |name| fs::read_to_string(format!("{FOLDER}/{name}")).unwrap();
    // Slurm's job was submitted on day 2 after the epoch, and both jobs run on day 3.
    let mocks = "squeue() { echo 172800; }; date() { echo 259200; }; exec() { echo \"$@\"; }";
    for (script, seeds) in [
        (read("slurm.sh"), "--seeds 2000001..3000000 "),
        (
            script_of(&read("kubernetes.yaml")),
            "--seeds 3000001..4000000 ",
        ),
    ] {
        let output = Command::new("bash")
            .args(["-c", &format!("{mocks}\n{script}")])
            .envs([("SEEDS", ""), ("REPORTS", "reports")])
            .envs([
                ("SLURM_ARRAY_TASK_ID", "1"),
                ("SLURM_ARRAY_TASK_COUNT", "1"),
            ])
            .output()
            .unwrap();
        assert!(stdout(&output).contains(seeds), "{output:?}");
    }
}

#[test]
fn slurm_batch_script_splits_the_fuzz_seeds_across_tasks() {
    let script = fs::read_to_string(format!("{FOLDER}/slurm.sh")).unwrap();
    assert_shards_cover_all_seeds("bash", &script, |shard| {
        vec![
            ("SLURM_ARRAY_TASK_ID", (shard + 1).to_string()),
            ("SLURM_ARRAY_TASK_COUNT", SHARDS.to_string()),
        ]
    });
}

#[test]
fn kubernetes_job_template_splits_the_fuzz_seeds_across_pods() {
    let job = fs::read_to_string(format!("{FOLDER}/kubernetes.yaml")).unwrap();
    assert_shards_cover_all_seeds("sh", &script_of(&job), |shard| {
        vec![
            ("JOB_COMPLETION_INDEX", shard.to_string()),
            ("SHARES", SHARDS.to_string()),
        ]
    });
    // The number of shards must equal the number of pods.
    for line in ["completions: 8", "name: SHARES, value: \"8\""] {
        assert!(job.contains(line), "{line}");
    }
}

#[test]
fn nightly_ci_workflow_runs_one_job_per_shard_of_seeds() {
    let file = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../.github/workflows/nightly.yml"
    );
    let workflow = fs::read_to_string(file).unwrap();
    let shards = workflow.split_once("shard: [").unwrap().1;
    let shards: Vec<&str> = shards.split_once(']').unwrap().0.split(", ").collect();
    let expected: Vec<String> = (1..=shards.len()).map(|shard| shard.to_string()).collect();
    assert_eq!(shards, expected);
    let shard_argument = format!("\"${{{{ matrix.shard }}}}/{}\"", shards.len());
    assert!(workflow.contains(&shard_argument), "{shard_argument}");
}
