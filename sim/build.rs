//! Checks the compiler's flags, and passes the git commit to the simulator, for `--version` and for its results.

fn main() {
    if std::env::var_os("CARGO_CFG_MADSIM").is_none() {
        println!(
            "cargo::error=the simulator must be built with `--cfg madsim`. Inside a checkout, cargo sets this flag \
             unless RUSTFLAGS is set: unset that variable, even if it is empty. Outside a checkout, run: \
             RUSTFLAGS='--cfg madsim --cfg getrandom_backend=\"linux_getrandom\"' cargo install --git URL gatehouse-sim"
        );
    }
    let packages = [
        ".",
        "sim",
        "sim/check",
        "sim/plans",
        "sim/judge",
        "sim/madsim",
    ];
    gatehouse_commit::emit("..", &packages);
    // The results of several machines with the same HEAD must name the same commit.
    gatehouse_commit::follow_head("..");
}
