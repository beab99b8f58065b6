//! Passes the git commit to the program, for `--version`.

fn main() {
    gatehouse_commit::emit("..", &[".", "live", "sim/plans", "sim/judge"]);
}
