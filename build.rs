//! Sets `cfg(simulated)` if the server's library is a simulation build; see `src/build.rs`.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(simulated)");
    if std::env::var_os("DEP_GATEHOUSE_SIMULATED").is_some() {
        println!("cargo::rustc-cfg=simulated");
    }
}
