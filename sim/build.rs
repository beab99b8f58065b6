//! Passes the git commit to the simulator, for `--version` and for its results.

fn main() {
    let packages = [
        ".",
        "sim",
        "sim/check",
        "sim/clients",
        "sim/judge",
        "sim/members",
    ];
    gatehouse_commit::emit("..", &packages);
    // The results of several machines with the same HEAD must name the same commit.
    gatehouse_commit::follow_head("..");
}
