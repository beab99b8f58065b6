"""A wrapper that runs one etcdctl release against one cluster as one user."""

import subprocess


class Etcdctl:
    def __init__(self, program: str, endpoints: str, user: str | None = None):
        self.program = program
        self.endpoints = endpoints
        self.user = user

    def __str__(self) -> str:
        return f"{self.program} as {self.user}"

    def at_one_member(self) -> "Etcdctl":
        return Etcdctl(self.program, self.endpoints.split(",")[0], self.user)

    def command(self, *args: str) -> list[str]:
        user = [f"--user={self.user}:{self.user}pw"] if self.user else []
        # On a busy machine a login may take longer than the client's default timeout of two seconds.
        timeouts = ["--dial-timeout=30s", "--command-timeout=30s"]
        return [self.program, f"--endpoints={self.endpoints}", *timeouts, *user, *args]

    def run(self, *args: str) -> subprocess.CompletedProcess:
        return subprocess.run(self.command(*args), capture_output=True, text=True, timeout=60)

    def output(self, *args: str) -> str:
        """Runs the command and returns its standard output. Raises AssertionError if the command fails."""
        result = self.run(*args)
        if result.returncode != 0:
            raise AssertionError(f"{self}: {args} exited with {result.returncode}: {result.stdout}{result.stderr}")
        return result.stdout

    def start(self, *args: str) -> subprocess.Popen:
        """Starts a command that runs until it is interrupted, and returns its process."""
        return subprocess.Popen(self.command(*args), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
