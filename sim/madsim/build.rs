//! Fails the build early, with instructions, if `--cfg madsim` is not set. The crate cannot simulate anything without
//! it.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var_os("CARGO_CFG_MADSIM").is_none() {
        println!(
            "cargo::error=gatehouse-madsim must be built with `--cfg madsim`: RUSTFLAGS='--cfg madsim --cfg getrandom_backend=\"linux_getrandom\"' cargo test"
        );
    }
}
