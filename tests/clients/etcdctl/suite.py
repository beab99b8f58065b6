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
NO_AUTH_ENDPOINTS = os.environ["NO_AUTH_ENDPOINTS"]
AUTH_ENDPOINTS = os.environ["ENDPOINTS"]
IS_ETCD = pathlib.Path(os.environ["SERVER"]).name == "etcd"


def enable_auth() -> None:
    """Creates the users and enables auth. alice can read and write keys under `app/`; bob has no permissions."""
    anonymous = Etcdctl(PROGRAMS[0], AUTH_ENDPOINTS)
    for name in ["root", "alice", "bob"]:
        anonymous.output("user", "add", f"{name}:{name}pw")
    for role in ["root", "app"]:
        anonymous.output("role", "add", role)
    anonymous.output("role", "grant-permission", "app", "readwrite", "app/", "app0")
    anonymous.output("user", "grant-role", "root", "root")
    anonymous.output("user", "grant-role", "alice", "app")
    anonymous.output("auth", "enable")


def raise_timeout(*_):
    raise TimeoutError("the suite timed out; a command is probably hanging")


def setUpModule():
    global CHECKS
    # The alarm repeats, because every remaining test may hang too. A test that times out stops its processes as after
    # any other failure.
    signal.signal(signal.SIGALRM, raise_timeout)
    signal.setitimer(signal.ITIMER_REAL, 240, 10)
    enable_auth()
    # The `check perf` commands take a minute, so they run in the background during the other tests.
    perf_clients = [Etcdctl(PROGRAMS[0], NO_AUTH_ENDPOINTS), Etcdctl(PROGRAMS[1], AUTH_ENDPOINTS, "root")]
    CHECKS = [ctl.start("check", "perf", "--load=s") for ctl in perf_clients]
    for check in CHECKS:
        unittest.addModuleCleanup(check.kill)


def for_each_release(*users):
    """Runs a test with every etcdctl release: on the cluster without auth, and as each given user on the other."""

    def decorate(test):
        def run(self):
            for program in PROGRAMS:
                clients = [Etcdctl(program, NO_AUTH_ENDPOINTS)]
                clients += [Etcdctl(program, AUTH_ENDPOINTS, user) for user in users]
                for ctl in clients:
                    with self.subTest(str(ctl)):
                        test(self, ctl)
                    # Release the locks of this subtest before the next one starts.
                    self.doCleanups()

        return run

    return decorate


def pin_on_etcd(ctl: Etcdctl) -> Etcdctl:
    """Pins a watching command to one member on etcd, which cancels a watch if the member has not applied the login."""
    return ctl.at_one_member() if IS_ETCD else ctl


class Commands(unittest.TestCase):
    def start(self, ctl, *args) -> subprocess.Popen:
        process = ctl.start(*args)
        self.addCleanup(process.stdout.close)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def read_key_value(self, process) -> str:
        """Reads the next key and value from the output of the process."""
        return process.stdout.readline() + process.stdout.readline()

    def interrupt(self, process) -> None:
        """Sends SIGINT, like Ctrl-C, and asserts that the process exits with 0 and prints nothing more."""
        process.send_signal(signal.SIGINT)
        self.assertEqual((process.wait(), process.stdout.read()), (0, ""))

    @for_each_release()
    def test_version(self, ctl):
        self.assertRegex(ctl.output("version"), r"^etcdctl version: 3\.\d+\.\d+\nAPI version: 3\.\d+\n$")

    @for_each_release("alice", "root")
    def test_health(self, ctl):
        args = ["endpoint", "health", "--cluster"]
        if ctl.user and ctl.program == PROGRAMS[0] and not IS_ETCD:
            # This release lists the members without sending its credentials, which servers reject since CVE-2026-33413.
            self.assertIn("etcdserver: user name is empty", ctl.run(*args).stderr)
            args.remove("--cluster")
        result = ctl.run(*args)
        # Some releases print the result to standard error. The client also logs JSON objects there, which report that
        # alice cannot read the key `health`.
        lines = sorted(line for line in (result.stdout + result.stderr).splitlines() if not line.startswith("{"))
        expected = [f"{url} is healthy: successfully committed proposal" for url in sorted(ctl.endpoints.split(","))]
        self.assertEqual((result.returncode, [line.split(": took")[0] for line in lines]), (0, expected))

    @for_each_release("alice", "root")
    def test_status(self, ctl):
        rows = [line.split("|")[1:-1] for line in ctl.output("endpoint", "status", "--write-out=table").splitlines()]
        rows = [[cell.strip() for cell in row] for row in rows if row]
        members = [dict(zip(rows[0], row)) for row in rows[1:]]
        self.assertEqual([member["ENDPOINT"] for member in members], ctl.endpoints.split(","))
        self.assertEqual([member["IS LEADER"] for member in members].count("true"), 1)
        for member in members:
            self.assertRegex(member["VERSION"], r"^3\.\d+\.\d+$")
            self.assertRegex(member["DB SIZE"], r"^[\d.]+ [kM]?B$")
            self.assertEqual((member["IS LEARNER"], member["ERRORS"]), ("false", ""))

    @for_each_release("alice")
    def test_lock(self, ctl):
        ctl = pin_on_etcd(ctl)
        holder = self.start(ctl, "lock", "app/door")
        self.assertRegex(self.read_key_value(holder), r"^app/door/[0-9a-f]+\n\n$")
        waiter = self.start(ctl, "lock", "app/door", "--", "sh", "-c", "echo $ETCD_LOCK_KEY")
        while len(ctl.output("get", "--prefix", "--keys-only", "app/door/").split()) < 2:
            self.assertIsNone(waiter.poll())
        self.interrupt(holder)
        stdout, _ = waiter.communicate()
        self.assertRegex(stdout, r"^app/door/[0-9a-f]+\n$")
        self.assertEqual(ctl.output("get", "--prefix", "app/door/"), "")

    @for_each_release("alice")
    def test_elect(self, ctl):
        ctl = pin_on_etcd(ctl)
        first = self.start(ctl, "elect", "app/leader", "first")
        self.assertRegex(self.read_key_value(first), r"^app/leader/[0-9a-f]+\nfirst\n$")
        observer = self.start(ctl, "elect", "--listen", "app/leader")
        self.assertRegex(self.read_key_value(observer), r"^app/leader/[0-9a-f]+\nfirst\n$")
        second = self.start(ctl, "elect", "app/leader", "second")
        self.interrupt(first)
        for each in [second, observer]:
            self.assertRegex(self.read_key_value(each), r"^app/leader/[0-9a-f]+\nsecond\n$")
        self.interrupt(observer)
        self.interrupt(second)

    def test_user_without_permission_is_denied(self):
        member = AUTH_ENDPOINTS.split(",")[0]
        commands = ["get app/x", "lock app/x", "elect app/x bob", "make-mirror --prefix=app/ 127.0.0.1:1", "snapshot save backup.db"]
        for program, command in itertools.product(PROGRAMS, commands):
            with self.subTest(f"{program} {command}"):
                result = Etcdctl(program, member, "bob").run(*command.split())
                self.assertNotEqual(result.returncode, 0)
                self.assertRegex(result.stderr, r": permission denied\n$")

    @for_each_release("root")
    def test_snapshot(self, ctl):
        ctl.output("put", "app/saved", "1")
        with tempfile.TemporaryDirectory() as folder:
            path = f"{folder}/backup.db"
            self.assertIn(f"Snapshot saved at {path}\n", ctl.at_one_member().output("snapshot", "save", path))
            # etcdctl 3.6 and later have no `snapshot status`, so use the oldest release.
            found = json.loads(Etcdctl(PROGRAMS[0], "").output("snapshot", "status", path, "--write-out=json"))
        self.assertGreater(min(found["revision"], found["totalKey"]), 1)

    def test_mirror(self):
        """Mirrors from the cluster with auth to the one without, and back if the release supports `--dest-user`."""
        for number, program in enumerate(PROGRAMS):
            root, anonymous = pin_on_etcd(Etcdctl(program, AUTH_ENDPOINTS, "root")), Etcdctl(program, NO_AUTH_ENDPOINTS)
            pairs = [(root, anonymous, [])]
            if program != PROGRAMS[0]:
                pairs.append((anonymous, root, ["--dest-user=root:rootpw"]))
            for source, destination, flags in pairs:
                with self.subTest(f"{source} → {destination}"):
                    self.mirror(source, destination, flags, f"app/original-{number}/", f"app/copy-{number}/")

    def mirror(self, source, destination, flags, original, copy):
        source.output("put", f"{original}1", "one")
        to = destination.at_one_member().endpoints.removeprefix("http://")
        mirror = self.start(source, "make-mirror", f"--prefix={original}", f"--dest-prefix={copy}", *flags, to)

        def wait_for_copy(expected):
            while destination.output("get", "--prefix", copy) != expected:
                self.assertIsNone(mirror.poll())

        wait_for_copy(f"{copy}1\none\n")
        source.output("put", f"{original}2", "two")
        source.output("del", f"{original}1")
        wait_for_copy(f"{copy}2\ntwo\n")


class Performance(unittest.TestCase):
    def test_check_perf(self):
        """Asserts that every put succeeds and that `check perf` completes. The measured speed does not matter."""
        for check in CHECKS:
            with self.subTest(" ".join(check.args)):
                stdout, _ = check.communicate()
                lines = re.split(r"[\r\n]+", stdout.strip())
                self.assertRegex(lines[-4], r"Throughput (is|too low:) \d+ writes/s$")
                self.assertRegex(lines[-3], r"Slowest request took (too long: )?[\d.]+s$")
                self.assertRegex(lines[-2], r"Stddev (is|too high:) [\d.]+s$")
                self.assertIn(lines[-1], ["PASS", "FAIL"])
                self.assertNotIn("ERROR", stdout)
        for ctl in [Etcdctl(PROGRAMS[0], NO_AUTH_ENDPOINTS), Etcdctl(PROGRAMS[0], AUTH_ENDPOINTS, "root")]:
            self.assertEqual(ctl.output("get", "--prefix", "/etcdctl-check-perf/", "--keys-only"), "")
