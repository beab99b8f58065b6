//! The handle of a running `gatehouse mirror`.

use crate::harness::{eventually, gatehouse};
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, ExitStatus};
use tempfile::TempDir;

/// Running `gatehouse mirror` process, which is killed on drop.
pub(super) struct MirrorProcess {
    directory: TempDir,
    pub(super) child: Child,
}

impl MirrorProcess {
    /// Starts a `gatehouse mirror` process that copies keys from the cluster at `from` to the cluster at `to`. Both
    /// addresses have the form `host:port`, and the connections do not use TLS.
    pub(super) fn start(from: &str, to: &str, flags: &[&str]) -> MirrorProcess {
        let directory = TempDir::new().unwrap();
        let mut command = gatehouse();
        command.args(["mirror", "--from", &format!("http://{from}")]);
        command.args(["--to", &format!("http://{to}")]).args(flags);
        let log = File::create(directory.path().join("log")).unwrap();
        let output = File::create(directory.path().join("output")).unwrap();
        let child = command.stdout(output).stderr(log).spawn().unwrap();
        MirrorProcess { directory, child }
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(super) fn log(&self) -> String {
        fs::read_to_string(self.file("log")).unwrap()
    }

    /// Waits until the mirror has finished its initial synchronisation of the keys and is watching the source for new
    /// changes.
    pub(super) fn wait_until_following(&self) {
        eventually("the mirror to start following the source", || {
            self.log().contains("following").then_some(())
        });
    }

    /// Waits until the mirror's latest output says that it has caught up, and returns that line.
    pub(super) fn wait_for_zero_lag(&self) -> String {
        eventually("the mirror to catch up", || {
            let line = self.log().lines().last()?.to_owned();
            line.starts_with("following: 0 revisions behind")
                .then_some(line)
        })
    }

    pub(super) fn wait_for_exit(&mut self) -> ExitStatus {
        eventually("the mirror to exit", || self.child.try_wait().unwrap())
    }

    /// Asserts that the mirror exits with code 1, logs `reason`, and does not log the password.
    #[track_caller]
    pub(super) fn assert_fails_with(mut self, reason: &str) {
        let code = self.wait_for_exit().code();
        let log = self.log();
        assert!(log.contains(reason), "{log}");
        assert_eq!(code, Some(1), "{log}");
        assert!(!log.contains("rootpw"), "{log}");
    }

    pub(super) fn kill(mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    /// Stops the mirror with SIGINT and returns its standard output.
    pub(super) fn stop(mut self) -> String {
        let id = i32::try_from(self.child.id()).unwrap().to_string();
        let mut kill = std::process::Command::new("kill");
        assert!(kill.args(["-INT", &id]).status().unwrap().success());
        assert_eq!(self.wait_for_exit().code(), Some(0), "{}", self.log());
        fs::read_to_string(self.file("output")).unwrap()
    }
}

impl Drop for MirrorProcess {
    fn drop(&mut self) {
        // Errors are ignored because the process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            eprintln!("---- mirror\n{}", self.log());
        }
    }
}
