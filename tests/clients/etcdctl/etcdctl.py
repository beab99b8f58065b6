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

    def command(self, *words: str) -> list[str]:
        user = [f"--user={self.user}:{self.user}pw"] if self.user else []
        # On a busy machine a login may take longer than the client's default timeout of two seconds.
        patience = ["--dial-timeout=30s", "--command-timeout=30s"]
        return [self.program, f"--endpoints={self.endpoints}", *patience, *user, *words]

    def run(self, *words: str) -> subprocess.CompletedProcess:
        return subprocess.run(self.command(*words), capture_output=True, text=True, timeout=60)

    def says(self, *words: str) -> str:
        """Runs the command and returns its standard output. Raises AssertionError if the command fails."""
        answer = self.run(*words)
        if answer.returncode != 0:
            raise AssertionError(f"{self}: {words} exited with {answer.returncode}: {answer.stdout}{answer.stderr}")
        return answer.stdout

    def start(self, *words: str) -> subprocess.Popen:
        """Starts a command that runs until it is interrupted, and returns its process."""
        return subprocess.Popen(self.command(*words), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
