//! Generates the Rust code in `src/pb/` from `proto/`. Run it with `cargo run -p gatehouse-proto-gen`.
//!
//! The `.proto` compiler is pure Rust, so `protoc` is not needed. The generator is a separate crate and its output is
//! checked in, so that building the server does not require building the compiler.

use prost::Message as _;
use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

/// The `.proto` files to compile. Their imports are compiled too.
const PROTOS: [&str; 6] = [
    "rpc.proto",
    "lock.proto",
    "election.proto",
    "lease.proto",
    "internal.proto",
    "test/probe.proto",
];

/// The `.proto` files whose services are also served over HTTP, for which the server needs the message descriptors.
const SERVICES: [&str; 3] = ["rpc.proto", "lock.proto", "election.proto"];

/// Name of the output file that holds the descriptors of [`SERVICES`].
const SERVICES_FILE: &str = "services.bin";

fn main() -> Result<(), Box<dyn Error>> {
    let files = generate_files()?;
    let folder = output_dir();
    fs::create_dir_all(&folder)?;
    for name in read_generated_files(&folder)?.into_keys() {
        if !files.contains_key(&name) {
            fs::remove_file(folder.join(&name))?;
            eprintln!("removed src/pb/{name}");
        }
    }
    for (name, text) in files {
        fs::write(folder.join(&name), text)?;
        eprintln!("wrote src/pb/{name}");
    }
    Ok(())
}

fn root() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
}

/// Returns the directory of the checked-in generated files.
fn output_dir() -> PathBuf {
    root().join("src/pb")
}

/// Generates the expected contents of `src/pb/` by file name: the code of each package, and [`SERVICES_FILE`].
fn generate_files() -> Result<BTreeMap<String, Vec<u8>>, Box<dyn Error>> {
    let descriptors = protox::compile(PROTOS, [root().join("proto")])?;
    let folder = tempfile::tempdir()?;
    tonic_prost_build::configure()
        // Use `Bytes`, so that keys and values pass from the socket to the store without a copy.
        .bytes(".")
        .build_transport(false)
        .emit_rerun_if_changed(false)
        .out_dir(folder.path())
        .compile_fds(descriptors)?;
    let mut files = read_generated_files(folder.path())?;
    for (name, code) in &mut files {
        *code = [file_header(name).as_bytes(), code].concat();
    }
    files.insert(SERVICES_FILE.to_owned(), service_descriptors()?);
    Ok(files)
}

/// Returns the encoded descriptors of the services and their messages, without source comments.
fn service_descriptors() -> Result<Vec<u8>, Box<dyn Error>> {
    let mut descriptors = protox::compile(SERVICES, [root().join("proto")])?;
    for file in &mut descriptors.file {
        file.source_code_info = None;
    }
    Ok(descriptors.encode_to_vec())
}

/// Returns the header comment for a generated file, which explains how to regenerate it.
fn file_header(name: &str) -> String {
    let package = name.trim_end_matches(".rs");
    format!(
        "//! Package `{package}` of `proto/`, written by `cargo run -p gatehouse-proto-gen`: change the `.proto` file and run\n\
         //! that again. It may be long because nobody writes it by hand.\n\n"
    )
}

/// Reads every file in `folder` by name, except the handwritten `mod.rs`.
fn read_generated_files(folder: &Path) -> Result<BTreeMap<String, Vec<u8>>, Box<dyn Error>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if name != "mod.rs" {
            files.insert(name, fs::read(entry.path())?);
        }
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checked_in_code_matches_proto_files() {
        let generated = generate_files().expect("proto/ compiles");
        let checked_in = read_generated_files(&output_dir()).expect("src/pb is readable");
        let mut differing: Vec<&String> = generated.keys().chain(checked_in.keys()).collect();
        differing.sort();
        differing.dedup();
        differing.retain(|name| generated.get(*name) != checked_in.get(*name));
        assert!(
            differing.is_empty(),
            "src/pb is out of date with proto/ in {differing:?}; run `cargo run -p gatehouse-proto-gen`"
        );
    }
}
