//! Selects the real build or, with `cfg(simulated)`, the simulation build.
//!
//! `--cfg madsim` selects the simulation build; without it the build is real. In a checkout, `.cargo/config.toml` sets
//! that flag for every build, including `cargo install --path`, which cannot use other flags. A release build of the
//! server alone is therefore treated as real in a checkout. The `real` feature also selects the real build. It keeps
//! the same flags, so that both builds share their compiled dependencies.

use std::env;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed=GATEHOUSE_CHECKOUT");
    println!("cargo::rustc-check-cfg=cfg(simulated)");
    let is_set = |variable: &str| env::var_os(variable).is_some();
    let madsim = is_set("CARGO_CFG_MADSIM");
    if madsim && is_set("CARGO_CFG_REAL") {
        println!("cargo::error=`--cfg madsim` and `--cfg real` cannot be used together");
    }
    let is_optimised = env::var("PROFILE").is_ok_and(|profile| profile == "release");
    let is_real = is_set("CARGO_FEATURE_REAL") || is_optimised && is_set("GATEHOUSE_CHECKOUT");
    if madsim && (is_set("CARGO_FEATURE_SIMULATION") || !is_real) {
        println!("cargo::rustc-cfg=simulated");
    }
}
