"""Tests etcdctl commands that need more than one response, on a cluster without auth and on one with auth enabled."""

import itertools
import json
import os
import pathlib
import re
import signal
import subprocess
import tempfile
import unittest

from etcdctl import Etcdctl

PROGRAMS = os.environ["ETCDCTLS"].split(":")
OPEN = os.environ["OPEN"]
GUARDED = os.environ["ENDPOINTS"]
IS_ETCD = pathlib.Path(os.environ["SERVER"]).name == "etcd"


def guard() -> None:
    """Creates the users and enables auth. alice can read and write keys under `app/`; bob has no permissions."""
    anyone = Etcdctl(PROGRAMS[0], GUARDED)
    for name in ["root", "alice", "bob"]:
        anyone.says("user", "add", f"{name}:{name}pw")
    for role in ["root", "app"]:
        anyone.says("role", "add", role)
    anyone.says("role", "grant-permission", "app", "readwrite", "app/", "app0")
    anyone.says("user", "grant-role", "root", "root")
    anyone.says("user", "grant-role", "alice", "app")
    anyone.says("auth", "enable")


def give_up(*_):
    raise TimeoutError("the suite timed out; a command is probably hanging")


def setUpModule():
    global CHECKS
    # The alarm repeats, because every remaining test may hang too. A test that times out stops its processes as after
    # any other failure.
    signal.signal(signal.SIGALRM, give_up)
    signal.setitimer(signal.ITIMER_REAL, 240, 10)
    guard()
    # The `check perf` commands take a minute, so they run in the background during the other tests.
    asked = [Etcdctl(PROGRAMS[0], OPEN), Etcdctl(PROGRAMS[1], GUARDED, "root")]
    CHECKS = [ctl.start("check", "perf", "--load=s") for ctl in asked]
    for check in CHECKS:
        unittest.addModuleCleanup(check.kill)


def with_each(*users):
    """Runs a test with every etcdctl release: on the cluster without auth, and as each given user on the other."""

    def decorate(test):
        def run(self):
            for program in PROGRAMS:
                everybody = [Etcdctl(program, OPEN)]
                everybody += [Etcdctl(program, GUARDED, user) for user in users]
                for ctl in everybody:
                    with self.subTest(str(ctl)):
                        test(self, ctl)
                    # Release the locks of this subtest before the next one starts.
                    self.doCleanups()

        return run

    return decorate


def steady(ctl: Etcdctl) -> Etcdctl:
    """Pins a watching command to one member on etcd, which cancels a watch if the member has not applied the login."""
    return ctl.at_one_member() if IS_ETCD else ctl


class Commands(unittest.TestCase):
    def start(self, ctl, *words) -> subprocess.Popen:
        started = ctl.start(*words)
        self.addCleanup(started.stdout.close)
        self.addCleanup(started.wait)
        self.addCleanup(started.kill)
        return started

    def pair(self, started) -> str:
        """Reads the next key and value from the output of the process."""
        return started.stdout.readline() + started.stdout.readline()

    def interrupt(self, started) -> None:
        """Sends SIGINT, like Ctrl-C, and asserts that the process exits with 0 and prints nothing more."""
        started.send_signal(signal.SIGINT)
        self.assertEqual((started.wait(), started.stdout.read()), (0, ""))

    @with_each()
    def test_version(self, ctl):
        self.assertRegex(ctl.says("version"), r"^etcdctl version: 3\.\d+\.\d+\nAPI version: 3\.\d+\n$")

    @with_each("alice", "root")
    def test_health(self, ctl):
        words = ["endpoint", "health", "--cluster"]
        if ctl.user and ctl.program == PROGRAMS[0] and not IS_ETCD:
            # This release lists the members without sending its credentials, which servers reject since CVE-2026-33413.
            self.assertIn("etcdserver: user name is empty", ctl.run(*words).stderr)
            words.remove("--cluster")
        answer = ctl.run(*words)
        # Some releases print the result to standard error. The client also logs JSON objects there, which report that
        # alice cannot read the key `health`.
        told = sorted(line for line in (answer.stdout + answer.stderr).splitlines() if not line.startswith("{"))
        expected = [f"{url} is healthy: successfully committed proposal" for url in sorted(ctl.endpoints.split(","))]
        self.assertEqual((answer.returncode, [line.split(": took")[0] for line in told]), (0, expected))

    @with_each("alice", "root")
    def test_status(self, ctl):
        rows = [line.split("|")[1:-1] for line in ctl.says("endpoint", "status", "--write-out=table").splitlines()]
        rows = [[cell.strip() for cell in row] for row in rows if row]
        members = [dict(zip(rows[0], row)) for row in rows[1:]]
        self.assertEqual([member["ENDPOINT"] for member in members], ctl.endpoints.split(","))
        self.assertEqual([member["IS LEADER"] for member in members].count("true"), 1)
        for member in members:
            self.assertRegex(member["VERSION"], r"^3\.\d+\.\d+$")
            self.assertRegex(member["DB SIZE"], r"^[\d.]+ [kM]?B$")
            self.assertEqual((member["IS LEARNER"], member["ERRORS"]), ("false", ""))

    @with_each("alice")
    def test_lock(self, ctl):
        ctl = steady(ctl)
        holder = self.start(ctl, "lock", "app/door")
        self.assertRegex(self.pair(holder), r"^app/door/[0-9a-f]+\n\n$")
        waiter = self.start(ctl, "lock", "app/door", "--", "sh", "-c", "echo $ETCD_LOCK_KEY")
        while len(ctl.says("get", "--prefix", "--keys-only", "app/door/").split()) < 2:
            self.assertIsNone(waiter.poll())
        self.interrupt(holder)
        said, _ = waiter.communicate()
        self.assertRegex(said, r"^app/door/[0-9a-f]+\n$")
        self.assertEqual(ctl.says("get", "--prefix", "app/door/"), "")

    @with_each("alice")
    def test_elect(self, ctl):
        ctl = steady(ctl)
        first = self.start(ctl, "elect", "app/leader", "first")
        self.assertRegex(self.pair(first), r"^app/leader/[0-9a-f]+\nfirst\n$")
        observer = self.start(ctl, "elect", "--listen", "app/leader")
        self.assertRegex(self.pair(observer), r"^app/leader/[0-9a-f]+\nfirst\n$")
        second = self.start(ctl, "elect", "app/leader", "second")
        self.interrupt(first)
        for each in [second, observer]:
            self.assertRegex(self.pair(each), r"^app/leader/[0-9a-f]+\nsecond\n$")
        self.interrupt(observer)
        self.interrupt(second)

    def test_user_without_permission_is_denied(self):
        member = GUARDED.split(",")[0]
        commands = ["get app/x", "lock app/x", "elect app/x bob", "make-mirror --prefix=app/ 127.0.0.1:1", "snapshot save backup.db"]
        for program, command in itertools.product(PROGRAMS, commands):
            with self.subTest(f"{program} {command}"):
                answer = Etcdctl(program, member, "bob").run(*command.split())
                self.assertNotEqual(answer.returncode, 0)
                self.assertRegex(answer.stderr, r": permission denied\n$")

    @with_each("root")
    def test_snapshot(self, ctl):
        ctl.says("put", "app/saved", "1")
        with tempfile.TemporaryDirectory() as folder:
            path = f"{folder}/backup.db"
            self.assertIn(f"Snapshot saved at {path}\n", ctl.at_one_member().says("snapshot", "save", path))
            # etcdctl 3.6 and later have no `snapshot status`, so use the oldest release.
            found = json.loads(Etcdctl(PROGRAMS[0], "").says("snapshot", "status", path, "--write-out=json"))
        self.assertGreater(min(found["revision"], found["totalKey"]), 1)

    def test_mirror(self):
        """Mirrors from the cluster with auth to the one without, and back if the release supports `--dest-user`."""
        for number, program in enumerate(PROGRAMS):
            root, anyone = steady(Etcdctl(program, GUARDED, "root")), Etcdctl(program, OPEN)
            pairs = [(root, anyone, [])]
            if program != PROGRAMS[0]:
                pairs.append((anyone, root, ["--dest-user=root:rootpw"]))
            for source, destination, flags in pairs:
                with self.subTest(f"{source} → {destination}"):
                    self.mirror(source, destination, flags, f"app/original-{number}/", f"app/copy-{number}/")

    def mirror(self, source, destination, flags, original, copy):
        source.says("put", f"{original}1", "one")
        to = destination.at_one_member().endpoints.removeprefix("http://")
        mirror = self.start(source, "make-mirror", f"--prefix={original}", f"--dest-prefix={copy}", *flags, to)

        def becomes(expected):
            while destination.says("get", "--prefix", copy) != expected:
                self.assertIsNone(mirror.poll())

        becomes(f"{copy}1\none\n")
        source.says("put", f"{original}2", "two")
        source.says("del", f"{original}1")
        becomes(f"{copy}2\ntwo\n")


class Performance(unittest.TestCase):
    def test_check_perf(self):
        """Asserts that every put succeeds and that `check perf` completes. The measured speed does not matter."""
        for check in CHECKS:
            with self.subTest(" ".join(check.args)):
                said, _ = check.communicate()
                lines = re.split(r"[\r\n]+", said.strip())
                self.assertRegex(lines[-4], r"Throughput (is|too low:) \d+ writes/s$")
                self.assertRegex(lines[-3], r"Slowest request took (too long: )?[\d.]+s$")
                self.assertRegex(lines[-2], r"Stddev (is|too high:) [\d.]+s$")
                self.assertIn(lines[-1], ["PASS", "FAIL"])
                self.assertNotIn("ERROR", said)
        for ctl in [Etcdctl(PROGRAMS[0], OPEN), Etcdctl(PROGRAMS[0], GUARDED, "root")]:
            self.assertEqual(ctl.says("get", "--prefix", "/etcdctl-check-perf/", "--keys-only"), "")
