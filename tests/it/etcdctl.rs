//! Wrapper around Debian's `etcdctl` (package `etcd-client`), which serves as an independent client.

use std::io::{BufRead as _, BufReader, Read as _};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

/// Exit code and output of one `etcdctl` invocation.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Answer {
    pub(crate) code: i32,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Answer {
    /// Asserts that the command succeeded and printed exactly `stdout`.
    #[track_caller]
    pub(crate) fn says(self, stdout: &str) {
        assert_eq!(
            (self.code, self.stdout.as_str()),
            (0, stdout),
            "stderr: {}",
            self.stderr
        );
    }

    /// Asserts that the command succeeded and that its standard output contains `text`.
    #[track_caller]
    pub(crate) fn has(self, text: &str) {
        let has = self.code == 0 && self.stdout.contains(text);
        assert!(has, "{text:?} is not in {:?} {}", self.stdout, self.stderr);
    }

    /// Asserts that the exit code is `code` and that the last line of standard error is `Error: ` followed by `text`.
    #[track_caller]
    pub(crate) fn refuses(self, code: i32, text: &str) {
        let last = self.stderr.lines().last().unwrap_or_default();
        assert_eq!(
            (self.code, last),
            (code, format!("Error: {text}").as_str()),
            "{}",
            self.stdout
        );
    }
}

/// Runner for `etcdctl` commands with fixed endpoints, user and flags.
#[derive(Clone)]
pub(crate) struct Etcdctl {
    endpoints: String,
    user: Option<String>,
    flags: Vec<String>,
}

impl Etcdctl {
    /// Creates a runner that sends no credentials.
    pub(crate) fn anonymous(endpoints: &str) -> Etcdctl {
        Etcdctl {
            endpoints: endpoints.to_owned(),
            user: None,
            flags: Vec::new(),
        }
    }

    /// Adds the space-separated `flags` to every command.
    pub(crate) fn with_flags(mut self, flags: &str) -> Etcdctl {
        self.flags.extend(flags.split(' ').map(ToOwned::to_owned));
        self
    }

    /// Returns a copy of this runner that connects to `endpoints`.
    pub(crate) fn at(&self, endpoints: &str) -> Etcdctl {
        Etcdctl {
            endpoints: endpoints.to_owned(),
            ..self.clone()
        }
    }

    /// Creates a runner that logs in as `user`, given as `NAME:PASSWORD`.
    pub(crate) fn user(endpoints: &str, user: &str) -> Etcdctl {
        Etcdctl::anonymous(endpoints).named(user)
    }

    /// Sets the user to log in as, given as `NAME:PASSWORD`.
    pub(crate) fn named(mut self, user: &str) -> Etcdctl {
        self.user = Some(user.to_owned());
        self
    }

    /// Runs `etcdctl` with the given whitespace-separated arguments, and waits for it to exit.
    pub(crate) fn run(&self, line: &str) -> Answer {
        self.run_with_input(line, "")
    }

    /// Runs `etcdctl` with the given arguments and `input` on standard input, and waits for it to exit.
    pub(crate) fn run_with_input(&self, line: &str, input: &str) -> Answer {
        use std::io::Write as _;
        let mut child = self.spawn(line);
        // A write error is ignored, because most commands read no input and may have exited already.
        let _ = child
            .stdin
            .take()
            .expect("piped")
            .write_all(input.as_bytes());
        end(child)
    }

    /// Starts a long-running command, such as `etcdctl watch` or `etcdctl lock`. Dropping the result kills the process.
    pub(crate) fn watch(&self, line: &str) -> Watching {
        let mut child = self.spawn(line);
        let stdout = child.stdout.take().expect("piped");
        let (lines, told) = mpsc::channel();
        std::thread::spawn(move || {
            for line in BufReader::new(stdout).lines() {
                if lines.send(line.unwrap() + "\n").is_err() {
                    return;
                }
            }
        });
        Watching { child, told }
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
fn end(child: Child) -> Answer {
    let output = child.wait_with_output().unwrap();
    Answer {
        code: output.status.code().unwrap_or(-1),
        stdout: String::from_utf8(output.stdout).unwrap(),
        stderr: String::from_utf8(output.stderr).unwrap(),
    }
}

/// Background `etcdctl` process, which is killed on drop.
pub(crate) struct Watching {
    child: Child,
    told: mpsc::Receiver<String>,
}

impl Watching {
    /// Asserts that the next text on standard output is exactly `expected`.
    #[track_caller]
    pub(crate) fn tells(&mut self, expected: &str) {
        let mut told = String::new();
        while told.len() < expected.len() {
            let line = self.told.recv_timeout(Duration::from_secs(20));
            told += &line.unwrap_or_else(|_| panic!("after {told:?} nothing comes"));
        }
        assert_eq!(told, expected);
    }

    /// Waits for the next line of standard output and returns it without trailing whitespace.
    #[track_caller]
    pub(crate) fn line(&mut self) -> String {
        let line = self.told.recv_timeout(Duration::from_secs(20));
        line.expect("a line").trim_end().to_owned()
    }

    /// Whether an unread line of output is available. Consumes that line.
    pub(crate) fn has_told(&mut self) -> bool {
        self.told.try_recv().is_ok()
    }

    /// Waits for the process to exit and returns its remaining output.
    pub(crate) fn ends(mut self) -> Answer {
        // The sender is dropped at the end of the output.
        let stdout = self.told.iter().collect();
        let mut stderr = String::new();
        let mut pipe = self.child.stderr.take().expect("piped");
        pipe.read_to_string(&mut stderr).unwrap();
        Answer {
            code: self.child.wait().unwrap().code().unwrap_or(-1),
            stdout,
            stderr,
        }
    }
}

impl Drop for Watching {
    fn drop(&mut self) {
        // Errors are ignored because the process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Creates the standard test users and enables auth, asserting the output of each command.
///
/// The users are `root` (password `rootpw`) and `alice` (password `alicepw`), who may read `[foo, fop)`. Returns
/// runners for root and alice, in that order.
pub(crate) fn guard(endpoints: &str) -> (Etcdctl, Etcdctl) {
    guard_as(&Etcdctl::anonymous(endpoints))
}

/// Creates the standard test users, root and alice, and enables auth, using the endpoints and flags of the given
/// runner.
pub(crate) fn guard_as(anyone: &Etcdctl) -> (Etcdctl, Etcdctl) {
    anyone
        .run("user add root:rootpw")
        .says("User root created\n");
    anyone
        .run("user grant-role root root")
        .says("Role root is granted to user root\n");
    anyone.run("role add reader").says("Role reader created\n");
    anyone
        .run("role grant-permission reader read foo fop")
        .says("Role reader updated\n");
    anyone
        .run("user add alice:alicepw")
        .says("User alice created\n");
    anyone
        .run("user grant-role alice reader")
        .says("Role reader is granted to user alice\n");
    anyone.run("auth enable").says("Authentication Enabled\n");
    (
        anyone.clone().named("root:rootpw"),
        anyone.clone().named("alice:alicepw"),
    )
}
