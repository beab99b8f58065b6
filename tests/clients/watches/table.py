"""Runs each client against each way in which its token can end, before or during its watch, and prints the table.

Arguments select the cases whose names contain one of them. If SERVER is etcd, the table is only printed.

A watcher is a program with the arguments URL and COUNT. It logs in COUNT clients as `app`, and each reads `key`. After a
line on standard input, each watches the key from the next revision. A line of output has the client's number and one of:

    ready    the client has read the key
    VALUE    the value of an event
    ended    the library has reported the end of the watch, so the program watches again from the next revision
"""

import base64
import concurrent.futures
import contextlib
import dataclasses
import json
import os
import pathlib
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Callable

INSTALLED = os.environ["INSTALLED"]
IS_ETCD = pathlib.Path(os.environ["SERVER"]).name == "etcd"
TIMEOUT_S = 40 if IS_ETCD else 120
# Longer than the delays of the watchers and their libraries before a retry, so that a second watch would exist by then.
SETTLE_S = 5
TOKEN_TTL_S = 3
# The password `app` at cost 13. Checking it for all clients of a storm takes one core longer than the request timeout.
SLOW_HASH = "$2b$13$YpNI4M7jTTDEnf3a90kfUeB0mLFX/usPNV.2orO9n8dOrt4oaeQda"

JVM = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", f"{INSTALLED}/java/jars/*:{INSTALLED}/watches"]
WATCHERS = {
    "Go 3.6": [f"{INSTALLED}/watches/go-3.6"],
    "Go 3.5": [f"{INSTALLED}/watches/go-3.5"],
    "jetcd": [*JVM, "Watcher"],
    "etcd3": ["node", "watcher.js"],
    "aetcd": [sys.executable, "watcher.py"],
    "proxy": [f"{INSTALLED}/watches/go-3.5"],
}

# Every event arrived once, and the program noticed nothing or had to watch again. Or none arrived after the token's end.
ONCE, REOPENED, STOPPED = "once", "reopened", "stopped"


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def wait_until(condition: Callable[[], bool]) -> bool:
    deadline = time.monotonic() + TIMEOUT_S
    while not (result := condition()) and time.monotonic() < deadline:
        time.sleep(0.1)
    return result


class Member:
    """A member with auth enabled, and the client of its user root. It runs on one core, so it checks one password at a time."""

    def __init__(self, directory: pathlib.Path, flags: list[str]):
        self.directory, self.headers = directory, {}
        self.url = self.control("start", "1", "--bcrypt-cost=4", *flags)

    def control(self, command: str, *arguments: str) -> str:
        one_core = ["taskset", "--cpu-list", str(min(os.sched_getaffinity(0)))]
        line = [*one_core, os.environ["MEMBERS"], command, self.directory, *arguments]
        return subprocess.check_output(line, text=True).strip()

    def send(self, path: str, **body) -> dict:
        request = urllib.request.Request(f"{self.url}/v3/{path}", json.dumps(body).encode(), self.headers)
        with urllib.request.urlopen(request, timeout=TIMEOUT_S) as response:
            return json.load(response)

    def call(self, path: str, **body) -> None:
        try:
            self.send(path, **body)
        except urllib.error.HTTPError as error:
            if error.code not in (400, 401):
                raise
            self.log_in()
            self.send(path, **body)

    def log_in(self) -> None:
        self.headers = {"Authorization": self.send("auth/authenticate", name="root", password="root")["token"]}

    def put(self, value: str) -> None:
        self.call("kv/put", key=encoded("key"), value=encoded(value))

    def enable_auth(self) -> None:
        for name in ["root", "app"]:
            self.call("auth/user/add", name=name, password=name)
            self.call("auth/role/add", name=name)
            self.call("auth/user/grant", user=name, role=name)
        self.call("auth/role/grant", name="app", perm={"permType": "READ", "key": encoded("key")})
        self.call("auth/enable")

    def expire_tokens(self) -> None:
        time.sleep(2 * TOKEN_TTL_S + 1)

    def set_same_password(self) -> None:
        self.call("auth/user/changepw", name="app", password="app")

    def set_new_password(self) -> None:
        self.call("auth/user/changepw", name="app", password="new")

    def switch_auth_off_and_on(self) -> None:
        self.call("auth/disable")
        self.call("auth/enable")

    def restart(self) -> None:
        self.control("restart", "n1")

    def cause_login_storm(self) -> None:
        self.call("auth/user/changepw", name="app", hashedPassword=encoded(SLOW_HASH))


@dataclasses.dataclass
class Case:
    name: str
    end_token: Callable[[Member], None]
    # The watchers whose libraries cannot recover alone. docs/differences.md explains why.
    reopening: tuple[str, ...] = ()
    flags: tuple[str, ...] = ()
    clients: int = 1
    ends_access: bool = False

    def expected(self, watcher: str) -> str:
        return STOPPED if self.ends_access else REOPENED if watcher in self.reopening else ONCE


# The proxy's client logs in for its new stream, so the proxy gets a valid token for a new watch.
BEFORE, DURING = ("etcd3", "aetcd"), ("etcd3", "aetcd", "proxy")
SHORT_TTL, AS_ETCD = (f"--auth-token-ttl={TOKEN_TTL_S}",), () if IS_ETCD else ("--watch-auth=create",)
CASES = [
    Case("storm, before", Member.cause_login_storm, BEFORE, clients=4),
    Case("storm, during", Member.cause_login_storm, DURING, clients=4),
    Case("expiry, before", Member.expire_tokens, BEFORE, SHORT_TTL),
    Case("expiry, during", Member.expire_tokens, (), SHORT_TTL),
    Case("same password, before", Member.set_same_password, BEFORE),
    Case("same password, during", Member.set_same_password, DURING),
    Case("same password, during, --watch-auth=create", Member.set_same_password, (), AS_ETCD),
    Case("off and on, before", Member.switch_auth_off_and_on, BEFORE),
    Case("off and on, during", Member.switch_auth_off_and_on, DURING),
    Case("off and on, during, --watch-auth=create", Member.switch_auth_off_and_on, (), AS_ETCD),
    Case("restart, before", Member.restart),
    Case("restart, during", Member.restart, ("aetcd",)),
    Case("new password, during", Member.set_new_password, ends_access=True),
]


class Watcher:
    def __init__(self, process: subprocess.Popen, output: pathlib.Path, clients: int):
        self.process, self.output, self.clients = process, output, clients

    def words(self) -> list[list[str]]:
        """Returns what each client has printed."""
        lines = [line.partition(" ") for line in self.output.read_text().splitlines()]
        return [[word for who, _, word in lines if who == str(number)] for number in range(self.clients)]

    def has_printed(self, word: str) -> bool:
        return all(word in words for words in self.words())

    def outcome(self) -> str:
        outcomes = set()
        for words in self.words():
            values = "".join(word for word in words if word.isdigit())
            complete = REOPENED if "ended" in words else ONCE
            outcomes.add({"1234": complete, "1": STOPPED}.get(values, f"got {values or 'none'}"))
        return "/".join(sorted(outcomes))


def spawn(stack: contextlib.ExitStack, command: list[str], output: pathlib.Path) -> subprocess.Popen:
    with open(output, "w") as stdout, open(f"{output}.log", "w") as stderr:
        process = subprocess.Popen(command, bufsize=0, stdin=subprocess.PIPE, stdout=stdout, stderr=stderr)
    stack.enter_context(process)
    stack.callback(process.kill)
    return process


def start_proxy(stack: contextlib.ExitStack, member: Member) -> str:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        address = "%s:%d" % probe.getsockname()
    flags = [f"--endpoints={member.url}", f"--listen-addr={address}", f"--advertise-client-url={address}"]
    flags.append(f"--data-dir={member.directory}/proxy.data")
    spawn(stack, [os.environ["PROXY"], "grpc-proxy", "start", *flags], member.directory / "grpc-proxy")
    return f"http://{address}"


def run_watchers(case: Case, member: Member, watchers: list[Watcher]) -> None:
    def all_print(word: str) -> bool:
        return wait_until(lambda: all(watcher.has_printed(word) for watcher in watchers))

    def start_watches() -> None:
        for watcher in watchers:
            watcher.process.stdin.write(b"\n")

    is_before = "before" in case.name
    if not is_before:
        start_watches()
    if not all_print("ready"):
        raise TimeoutError(f"{case.name}: not all watchers have logged in")
    if is_before:
        case.end_token(member)
        start_watches()
    member.put("1")
    if not is_before:
        all_print("1")
        case.end_token(member)
    # These events happen while the clients recover, and the last one after that.
    member.put("2")
    member.put("3")
    if not case.ends_access:
        all_print("3")
    time.sleep(SETTLE_S)
    member.put("4")
    if not case.ends_access:
        wait_until(lambda: all(it.has_printed("4") for it in watchers if it.has_printed("3")))
    time.sleep(1)


def run_case(case: Case) -> dict[str, str]:
    """Runs all watchers at once against a member of their own, and returns their outcomes."""
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        member = Member(directory, list(case.flags))
        stack.callback(member.control, "stop")
        member.enable_auth()
        member.put("0")
        watchers = {}
        for name, command in WATCHERS.items():
            url = start_proxy(stack, member) if name == "proxy" else member.url
            process = spawn(stack, [*command, url, str(case.clients)], directory / name)
            watchers[name] = Watcher(process, directory / name, case.clients)
        run_watchers(case, member, list(watchers.values()))
        outcomes = {name: watcher.outcome() for name, watcher in watchers.items()}
        for name, outcome in outcomes.items():
            if not IS_ETCD and outcome != case.expected(name):
                errors = "".join(log.read_text()[-2_000:] for log in directory.glob(f"*{name}.log"))
                print(f"{case.name}: {name} must be `{case.expected(name)}`: {watchers[name].words()}\n{errors}")
        return outcomes


def main() -> None:
    cases = [it for it in CASES if any(part in it.name for part in sys.argv[1:] or [""])]
    if not cases:
        sys.exit(__doc__)
    with concurrent.futures.ThreadPoolExecutor(max_workers=5) as pool:
        results = list(zip(cases, pool.map(run_case, cases)))
    for name, cells in [("", WATCHERS), *((case.name, outcomes.values()) for case, outcomes in results)]:
        print(f"{name:44}", *(f"{cell:9}" for cell in cells))
    is_right = all(outcome == case.expected(name) for case, row in results for name, outcome in row.items())
    sys.exit(0 if is_right or IS_ETCD else 1)


main()
