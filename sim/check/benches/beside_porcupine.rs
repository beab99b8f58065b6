//! Compares the checker's speed with that of porcupine, a linearizability checker in Go, on the same register and
//! key-value histories.
//!
//! `GATEHOUSE_HISTORIES=FOLDER cargo bench -p gatehouse-check --bench beside_porcupine` checks generated histories and
//! the files in each subfolder of `FOLDER`. Without the variable, it checks only the generated ones. The benchmark
//! fails if a verdict differs from porcupine's or if the checker exceeds its time limits. If Go is not installed, the
//! comparison is skipped.

mod made;

use gatehouse_check::jepsen::JepsenHistory;
use gatehouse_judge::verdict::VerdictKind;
use made::{HistoryGeneratorParams, history};
use std::collections::BTreeMap;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

/// Number of times each history is checked. The shortest time is reported.
const RUNS: u32 = 20;

/// Time limits for checking a group of history files. Each entry is `(prefix, limit in milliseconds)`. The limit
/// applies to every group whose name starts with the prefix, and covers all files of the group together.
const LIMITS_MS: [(&str, f64); 2] = [("etcd-register", 15.0), ("2,000 calls", 80.0)];

/// A group of history files whose results are reported together in one table row.
struct BenchmarkHistoryFileGroup {
    name: String,
    files: Vec<PathBuf>,
}

/// Results of one linearizability checker, keyed by history file. Each value holds whether the history is linearizable,
/// and how long the check took.
type CheckResults = BTreeMap<PathBuf, (bool, Duration)>;

#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
fn main() -> Result<ExitCode, Box<dyn Error>> {
    let directory = tempfile::tempdir()?;
    let mut groups = generate_groups(directory.path())?;
    if let Some(folder) = std::env::var_os("GATEHOUSE_HISTORIES") {
        groups.extend(read_groups(Path::new(&folder))?);
    }
    let program = build_porcupine(directory.path())?;
    let mut passed = true;
    println!(
        "| histories | calls | judge | with explanations | porcupine | ratio |\n|---|---|---|---|---|---|"
    );
    for group in &groups {
        let (mut calls, mut ours, mut explained) = (0, CheckResults::new(), Duration::ZERO);
        for file in &group.files {
            let recording = JepsenHistory::read(file, std::fs::File::open(file)?, None)?;
            calls += recording.len();
            let (kind, time) = shortest(|| recording.judge_briefly());
            explained += shortest(|| recording.judge().kind).1;
            if kind == VerdictKind::Undecided {
                println!("undecided: {}", file.display());
                passed = false;
            }
            ours.insert(file.clone(), (kind == VerdictKind::Ok, time));
        }
        let time = milliseconds(ours.values().map(|(_, time)| *time).sum());
        let mut comparison = "| |".to_owned();
        if let Some(program) = &program {
            let theirs = run_porcupine(program, &group.files)?;
            for (file, (is_linearizable, _)) in &theirs {
                if ours[file].0 != *is_linearizable {
                    println!(
                        "verdict differs from porcupine's (linearizable: {is_linearizable}): {}",
                        file.display()
                    );
                    passed = false;
                }
            }
            let theirs = milliseconds(theirs.values().map(|(_, time)| *time).sum());
            comparison = format!("{theirs:.2} ms | {:.1} |", theirs / time);
        }
        let (name, explained) = (&group.name, milliseconds(explained));
        println!("| {name} | {calls} | {time:.2} ms | {explained:.2} ms | {comparison}");
        for (_, limit) in LIMITS_MS
            .iter()
            .filter(|(start, _)| name.starts_with(start))
        {
            if time > *limit {
                println!("too slow: {limit} ms is the limit");
                passed = false;
            }
        }
    }
    Ok(if passed {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

fn shortest(check: impl Fn() -> VerdictKind) -> (VerdictKind, Duration) {
    let mut best = (VerdictKind::Undecided, Duration::MAX);
    for _ in 0..RUNS {
        let start = Instant::now();
        let kind = check();
        best = (kind, best.1.min(start.elapsed()));
    }
    best
}

fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

/// Generates histories with 50 clients each, writes them to `directory`, and returns them in groups.
fn generate_groups(directory: &Path) -> Result<Vec<BenchmarkHistoryFileGroup>, Box<dyn Error>> {
    let mut groups = Vec::new();
    for (what, lost, is_wrong) in [
        ("right", 0, false),
        ("one wrong get", 0, true),
        ("1 % lost", 1, false),
        ("1 % lost, one wrong get", 1, true),
    ] {
        let size = HistoryGeneratorParams {
            clients: 50,
            calls: 2_000,
            keys: 10,
            lost,
            is_wrong,
        };
        let file = directory.join(format!("{lost}-{is_wrong}.edn"));
        std::fs::write(&file, history(1, size))?;
        groups.push(BenchmarkHistoryFileGroup {
            name: format!("2,000 calls of 50 clients, {what}"),
            files: vec![file],
        });
    }
    Ok(groups)
}

/// Returns one group of history files for each subfolder of `folder`.
fn read_groups(folder: &Path) -> Result<Vec<BenchmarkHistoryFileGroup>, Box<dyn Error>> {
    let list = |folder: &Path| -> Result<Vec<PathBuf>, std::io::Error> {
        let entries = std::fs::read_dir(folder)?;
        let mut paths: Vec<PathBuf> = entries
            .map(|entry| Ok(entry?.path()))
            .collect::<Result<_, std::io::Error>>()?;
        paths.sort();
        Ok(paths)
    };
    let mut groups = Vec::new();
    for folder in list(folder)?.into_iter().filter(|path| path.is_dir()) {
        let files = list(&folder)?;
        let name = folder.file_name().unwrap_or_default().to_string_lossy();
        let name = format!("{name}, {} files", files.len());
        groups.push(BenchmarkHistoryFileGroup { name, files });
    }
    Ok(groups)
}

/// Builds the Go program that runs porcupine. Returns `None` if Go is not installed.
#[expect(
    clippy::print_stdout,
    reason = "the output must explain why porcupine's results are missing"
)]
fn build_porcupine(directory: &Path) -> Result<Option<PathBuf>, Box<dyn Error>> {
    let program = directory.join("porcupine");
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("benches/porcupine");
    let mut go = Command::new("go");
    go.args(["build", "-o"]).arg(&program).current_dir(source);
    match go.status() {
        Ok(status) if status.success() => Ok(Some(program)),
        Ok(_) => Err("cannot build the Go program in benches/porcupine".into()),
        Err(error) => {
            println!("skipping porcupine: cannot run go: {error}");
            Ok(None)
        }
    }
}

fn run_porcupine(program: &Path, files: &[PathBuf]) -> Result<CheckResults, Box<dyn Error>> {
    let output = Command::new(program)
        .arg(RUNS.to_string())
        .args(files)
        .output()?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into());
    }
    let mut times = CheckResults::new();
    for line in String::from_utf8(output.stdout)?.lines() {
        let fields: Vec<&str> = line.split('\t').collect();
        let [file, verdict, nanoseconds] = fields.as_slice() else {
            return Err(format!("unexpected output from the porcupine program: {line}").into());
        };
        let time = Duration::from_nanos(nanoseconds.parse()?);
        times.insert(PathBuf::from(file), (verdict.parse()?, time));
    }
    Ok(times)
}
