//! Stops a build of the simulator if the variable `RUSTFLAGS` has replaced the flags of `.cargo/config.toml`.
//!
//! Cargo builds first what most crates wait for. In `cargo test`, this script therefore runs within seconds, whereas the
//! simulator's own check runs after nearly all dependencies of the server.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let is_set = |variable| std::env::var_os(variable).is_some();
    // With `--target`, the flags do not apply to this crate, so only the variable shows what the simulator will get.
    let lacks_flag = option_env!("RUSTFLAGS").is_some_and(|flags| !flags.contains("madsim"));
    if is_set("CARGO_FEATURE_SIMULATION") && !is_set("CARGO_CFG_MADSIM") && lacks_flag {
        println!(
            "cargo::error=the simulator must be built with `--cfg madsim`, which RUSTFLAGS lacks. Inside a checkout, \
             unset that variable, even if it is empty. Outside a checkout, add: \
             --cfg madsim --cfg getrandom_backend=\"linux_getrandom\""
        );
    }
}
