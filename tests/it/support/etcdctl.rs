//! Wrapper around Debian's `etcdctl` (package `etcd-client`), which serves as an independent client.

use std::io::{BufRead as _, BufReader, Read as _};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

/// Exit code and output of one `etcdctl` invocation.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct EtcdctlOutput {
    pub(crate) code: i32,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl EtcdctlOutput {
    /// Asserts that the command succeeded and printed exactly `stdout`.
    #[track_caller]
    pub(crate) fn assert_stdout(self, stdout: &str) {
        assert_eq!(
            (self.code, self.stdout.as_str()),
            (0, stdout),
            "stderr: {}",
            self.stderr
        );
    }

    /// Asserts that the command succeeded and that its standard output contains `text`.
    #[track_caller]
    pub(crate) fn assert_contains(self, text: &str) {
        let found = self.code == 0 && self.stdout.contains(text);
        assert!(
            found,
            "expected success and {text:?} in the output, got {:?} {}",
            self.stdout, self.stderr
        );
    }

    /// Asserts that the exit code is `code` and that the last line of standard error is `Error: ` followed by `text`.
    #[track_caller]
    pub(crate) fn assert_error(self, code: i32, text: &str) {
        let last = self.stderr.lines().last().unwrap_or_default();
        assert_eq!(
            (self.code, last),
            (code, format!("Error: {text}").as_str()),
            "{}",
            self.stdout
        );
    }
}

/// Helper that runs `etcdctl` commands. It passes the same endpoints, user and flags to every command.
#[derive(Clone)]
pub(crate) struct EtcdctlRunner {
    endpoints: String,
    user: Option<String>,
    flags: Vec<String>,
}

impl EtcdctlRunner {
    /// Creates an `etcdctl` runner that connects to `endpoints` and sends no credentials.
    pub(crate) fn anonymous(endpoints: &str) -> EtcdctlRunner {
        EtcdctlRunner {
            endpoints: endpoints.to_owned(),
            user: None,
            flags: Vec::new(),
        }
    }

    /// Adds the space-separated `flags` to every command.
    pub(crate) fn with_flags(mut self, flags: &str) -> EtcdctlRunner {
        self.flags.extend(flags.split(' ').map(ToOwned::to_owned));
        self
    }

    /// Returns a copy of this runner that connects to `endpoints`.
    pub(crate) fn with_endpoints(&self, endpoints: &str) -> EtcdctlRunner {
        EtcdctlRunner {
            endpoints: endpoints.to_owned(),
            ..self.clone()
        }
    }

    /// Creates an `etcdctl` runner that logs in as `user`. The argument has the form `NAME:PASSWORD`.
    pub(crate) fn user(endpoints: &str, user: &str) -> EtcdctlRunner {
        EtcdctlRunner::anonymous(endpoints).with_user(user)
    }

    /// Sets the user to log in as, given as `NAME:PASSWORD`.
    pub(crate) fn with_user(mut self, user: &str) -> EtcdctlRunner {
        self.user = Some(user.to_owned());
        self
    }

    /// Runs `etcdctl` with the given whitespace-separated arguments, and waits for it to exit.
    pub(crate) fn run(&self, line: &str) -> EtcdctlOutput {
        self.run_with_input(line, "")
    }

    /// Runs `etcdctl` with the whitespace-separated arguments in `line`, and waits for it to exit. `input` is written
    /// to its standard input.
    pub(crate) fn run_with_input(&self, line: &str, input: &str) -> EtcdctlOutput {
        use std::io::Write as _;
        let mut child = self.spawn(line);
        // A write error is ignored, because most commands read no input and may have exited already.
        let _ = child
            .stdin
            .take()
            .expect("stdin is piped")
            .write_all(input.as_bytes());
        collect_output(child)
    }

    /// Starts a long-running command, such as `etcdctl watch` or `etcdctl lock`. Dropping the result kills the process.
    pub(crate) fn run_in_background(&self, line: &str) -> EtcdctlProcess {
        let mut child = self.spawn(line);
        let stdout = child.stdout.take().expect("stdout is piped");
        let (lines, stdout_lines) = mpsc::channel();
        std::thread::spawn(move || {
            for line in BufReader::new(stdout).lines() {
                if lines.send(line.unwrap() + "\n").is_err() {
                    return;
                }
            }
        });
        EtcdctlProcess {
            child,
            stdout_lines,
        }
    }

    fn spawn(&self, line: &str) -> Child {
        let mut command = Command::new("etcdctl");
        command
            .env("ETCDCTL_API", "3")
            .args(["--endpoints", &self.endpoints])
            .args(&self.flags);
        if let Some(user) = &self.user {
            command.args(["--user", user]);
        }
        command.args(line.split_whitespace());
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("etcdctl is installed (Debian: etcd-client)")
    }
}

/// Waits for the process to exit and collects its output.
fn collect_output(child: Child) -> EtcdctlOutput {
    let output = child.wait_with_output().unwrap();
    EtcdctlOutput {
        code: output.status.code().unwrap_or(-1),
        stdout: String::from_utf8(output.stdout).unwrap(),
        stderr: String::from_utf8(output.stderr).unwrap(),
    }
}

/// Background `etcdctl` process, which is killed on drop.
pub(crate) struct EtcdctlProcess {
    child: Child,
    stdout_lines: mpsc::Receiver<String>,
}

impl EtcdctlProcess {
    /// Asserts that the next text on standard output is exactly `expected`.
    #[track_caller]
    pub(crate) fn assert_next_output(&mut self, expected: &str) {
        let mut received = String::new();
        while received.len() < expected.len() {
            let line = self.stdout_lines.recv_timeout(Duration::from_secs(20));
            received += &line.unwrap_or_else(|_| panic!("no further output after {received:?}"));
        }
        assert_eq!(received, expected);
    }

    /// Waits for the next line of standard output and returns it without trailing whitespace.
    #[track_caller]
    pub(crate) fn next_line(&mut self) -> String {
        let line = self.stdout_lines.recv_timeout(Duration::from_secs(20));
        line.expect("etcdctl prints another line")
            .trim_end()
            .to_owned()
    }

    /// Returns whether the process has printed a line that has not been read yet. Does not wait. If there is such a
    /// line, it is discarded.
    pub(crate) fn has_output(&mut self) -> bool {
        self.stdout_lines.try_recv().is_ok()
    }

    /// Waits for the process to exit and returns its remaining output.
    pub(crate) fn wait_for_exit(mut self) -> EtcdctlOutput {
        let mut stdout = String::new();
        loop {
            match self.stdout_lines.recv_timeout(Duration::from_secs(120)) {
                Ok(line) => stdout += &line,
                // The sender is dropped at the end of the output.
                Err(RecvTimeoutError::Disconnected) => break,
                Err(RecvTimeoutError::Timeout) => panic!("etcdctl still runs after {stdout:?}"),
            }
        }
        let mut stderr = String::new();
        let mut pipe = self.child.stderr.take().expect("stderr is piped");
        pipe.read_to_string(&mut stderr).unwrap();
        EtcdctlOutput {
            code: self.child.wait().unwrap().code().unwrap_or(-1),
            stdout,
            stderr,
        }
    }
}

impl Drop for EtcdctlProcess {
    fn drop(&mut self) {
        // Errors are ignored because the process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Creates the standard test users and enables auth, asserting the output of each command.
///
/// The user `root` has the password `rootpw`. The user `alice` has the password `alicepw`, and may read the keys in
/// `[foo, fop)`. Returns `etcdctl` runners for `root` and `alice`, in that order.
pub(crate) fn set_up_auth(endpoints: &str) -> (EtcdctlRunner, EtcdctlRunner) {
    set_up_auth_with(&EtcdctlRunner::anonymous(endpoints))
}

/// Creates the standard test users `root` and `alice`, and enables auth. The commands are run through `anonymous`, so
/// they use its endpoints and flags. Returns `etcdctl` runners for `root` and `alice`, in that order.
pub(crate) fn set_up_auth_with(anonymous: &EtcdctlRunner) -> (EtcdctlRunner, EtcdctlRunner) {
    anonymous
        .run("user add root:rootpw")
        .assert_stdout("User root created\n");
    anonymous
        .run("user grant-role root root")
        .assert_stdout("Role root is granted to user root\n");
    anonymous
        .run("role add reader")
        .assert_stdout("Role reader created\n");
    anonymous
        .run("role grant-permission reader read foo fop")
        .assert_stdout("Role reader updated\n");
    anonymous
        .run("user add alice:alicepw")
        .assert_stdout("User alice created\n");
    anonymous
        .run("user grant-role alice reader")
        .assert_stdout("Role reader is granted to user alice\n");
    anonymous
        .run("auth enable")
        .assert_stdout("Authentication Enabled\n");
    (
        anonymous.clone().with_user("root:rootpw"),
        anonymous.clone().with_user("alice:alicepw"),
    )
}
