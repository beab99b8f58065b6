//! Hides a current `protoc` from the build script of raft-proto.
//!
//! protobuf-build accepts only `protoc` 3, and panics if `PROTOC` names a later release. Without a `protoc`, it uses one
//! that it brings along. Releases from 0.15 on would compile `protoc` from its C++ sources instead.

use std::env;
use std::ffi::OsStr;
use std::process::Command;

/// The entry point that raft-proto's build script calls.
pub struct Builder;

impl Builder {
    /// Returns protobuf-build's builder. Changes the environment of the build script, which has only one thread.
    #[expect(clippy::new_ret_no_self, reason = "raft-proto calls this name")]
    #[must_use]
    pub fn new() -> original::Builder {
        if !env::var_os("PROTOC").is_some_and(is_accepted) {
            env::remove_var("PROTOC");
            if !is_accepted("protoc") {
                env::set_var("PATH", "/nonexistent");
            }
        }
        original::Builder::new()
    }
}

fn is_accepted(protoc: impl AsRef<OsStr>) -> bool {
    let output = Command::new(protoc).arg("--version").output();
    output.is_ok_and(|output| output.stdout.starts_with(b"libprotoc 3."))
}
