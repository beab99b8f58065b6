//! Passes the git commit to the real build, for `--version`.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var_os("DEP_GATEHOUSE_SIMULATED").is_none() {
        gatehouse_commit::emit("../..", &["."]);
    }
}
