//! Decides whether this is the real build or the simulation build, and sets `cfg(simulated)` for the simulation build.
//!
//! The simulation build needs `--cfg madsim`. In a git checkout, `.cargo/config.toml` sets that flag for every build,
//! even for `cargo install --path`, which cannot use other flags. So two cases count as the real build despite the
//! flag:
//!
//! - a release build of only the server, in a checkout;
//! - a build with `--cfg real`, or with the `real` feature. With the feature, the compiler flags stay the same, so both
//!   builds share their compiled dependencies.
//!
//! In a simulation build, the build scripts of the packages that use this one get the variable `DEP_GATEHOUSE_SIMULATED`.

use std::env;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed=GATEHOUSE_CHECKOUT");
    println!("cargo::rustc-check-cfg=cfg(simulated)");
    let is_set = |variable: &str| env::var_os(variable).is_some();
    let madsim = is_set("CARGO_CFG_MADSIM");
    let is_for_simulator = is_set("CARGO_FEATURE_SIMULATION");
    if madsim && is_for_simulator && is_set("CARGO_CFG_REAL") {
        println!("cargo::error=the simulator cannot be built with `--cfg real`");
    }
    let is_optimised = env::var("PROFILE").is_ok_and(|profile| profile == "release");
    let is_real = is_set("CARGO_FEATURE_REAL")
        || is_set("CARGO_CFG_REAL")
        || is_optimised && is_set("GATEHOUSE_CHECKOUT");
    if madsim && (is_for_simulator || !is_real) {
        println!("cargo::rustc-cfg=simulated");
        println!("cargo::metadata=simulated=yes");
    }
}
