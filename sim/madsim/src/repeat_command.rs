//! Builds the shell command that repeats one seed of a test.

use crate::fault_selection::FAULTS;
use std::collections::BTreeMap;
use std::env;
use std::os::unix::process::parent_id;
use std::path::Path;

/// madsim's variable for the seed.
pub(crate) const SEED: &str = "MADSIM_TEST_SEED";

/// Variable for the real seconds that a task may run without yielding.
pub(crate) const STALL_LIMIT: &str = "GATEHOUSE_MADSIM_STALL_LIMIT";

/// Name prefixes of the other variables that affect the build or the run. `CARGO_` alone would also print the tokens
/// of registries.
const VARIABLES: [&str; 11] = [
    FAULTS,
    STALL_LIMIT,
    "MADSIM_TEST_CONFIG",
    "MADSIM_TEST_TIME_LIMIT",
    "MADSIM_TEST_CHECK_DETERMINISM",
    "MADSIM_ALLOW_SYSTEM_THREAD",
    "CARGO_BUILD_",
    "CARGO_ENCODED_RUSTFLAGS",
    "CARGO_PROFILE_",
    "CARGO_TARGET_",
    "RUSTFLAGS",
];

/// `faults` replaces the value of [`FAULTS`].
pub(crate) fn repeat_command(test: &str, seed: u64, faults: Option<&str>) -> String {
    let quote = |word: &str| shlex::try_quote(word).unwrap_or_default().into_owned();
    let mut variables = BTreeMap::from_iter(env::vars_os());
    variables.extend(faults.map(|faults| (FAULTS.into(), faults.into())));
    let variables = variables.iter().filter_map(|(name, value)| {
        let (name, value) = (name.to_str()?, value.to_str()?);
        let has_effect = VARIABLES.iter().any(|prefix| name.starts_with(prefix));
        has_effect.then(|| format!("{name}={}", quote(value)))
    });
    let own_program = || vec![env::current_exe().unwrap_or_default().display().to_string()];
    let program = cargo_command().unwrap_or_else(own_program);
    let mut words = vec![format!("{SEED}={seed}")];
    words.extend(variables.chain(program.iter().map(|word| quote(word))));
    if env::args_os().any(|word| word == "--ignored" || word == "--include-ignored") {
        words.push("--include-ignored".to_owned());
    }
    format!("{} --exact {}", words.join(" "), quote(test))
}

/// Returns the cargo command that started this process, up to and including `--`. Only that command knows the package,
/// features and profile, and unlike the test's program, it picks up a fix.
fn cargo_command() -> Option<Vec<String>> {
    let line = std::fs::read_to_string(format!("/proc/{}/cmdline", parent_id())).ok()?;
    let mut words = line.split_terminator('\0');
    let is_cargo = Path::new(words.next()?).ends_with("cargo");
    let arguments = words.take_while(|word| *word != "--");
    let words = ["cargo"].into_iter().chain(arguments).chain(["--"]);
    is_cargo.then(|| words.map(ToOwned::to_owned).collect())
}
