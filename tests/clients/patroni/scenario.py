"""Runs a primary and a standby under Patroni through member crashes, token expiry, a password change and a failover.

Patroni logs in as a user with access to its own keys only. There must never be two primaries at the same time.
"""

import math
import pathlib
import shutil
import signal
import sys
import tempfile
import time

import psycopg

from node import Node
from primary_monitor import PrimaryMonitor
from store import Store

# The shortest TTL that Patroni allows, with the longest retry timeout that this TTL permits, to tolerate busy machines.
SETTINGS = {"ttl": 20, "loop_wait": 1, "retry_timeout": 9, "postgresql": {"use_pg_rewind": True}}
# Time allowed for a failover beyond the leader's TTL: to detect the expiry, elect a new leader and start accepting
# writes.
FAILOVER_S = 10
TIMEOUT_S = 120
TOKEN_TTL_S = 3
USER, PREFIX = "patroni", "/service/"
PASSWORDS = ["first-password", "second-password"]

started = time.monotonic()


def log(what: str) -> None:
    print(f"{time.monotonic() - started:5.1f} s  {what}", flush=True)


def wait_until(what: str, condition, timeout_s: float = TIMEOUT_S) -> None:
    deadline = time.monotonic() + timeout_s
    while not condition():
        assert time.monotonic() < deadline, f"timed out after {timeout_s} s waiting until {what}"
        time.sleep(0.1)


def configure(nodes: list[Node], store: Store, password: int) -> None:
    # The tag appears in each Patroni's status and shows which configuration it has loaded.
    access = {"hosts": [url.removeprefix("http://") for url in store.endpoints], "username": USER, "password": PASSWORDS[password]}
    for node in nodes:
        node.configure(access, {"password": password})


def check_replication(primary: Node, standby: Node, what: str) -> None:
    """Checks that both nodes still reach the cluster and that a write on the primary is replicated to the standby."""
    now = math.ceil(time.time())
    for node in (primary, standby):
        wait_until(f"{node.name} reaches the cluster", lambda: node.status().get("dcs_last_seen", 0) > now)
    with primary.connect() as connection:
        connection.execute("CREATE TABLE IF NOT EXISTS notes (what text)")
        connection.execute("INSERT INTO notes VALUES (%s)", [what])
    wait_until(f"{standby.name} has replicated the write from {primary.name}", lambda: has_note(standby, what))
    role = primary.status()["role"]
    assert role == "primary", f"{primary.name} is {role} after: {what}"
    log(what)


def has_note(node: Node, what: str) -> bool:
    try:
        with node.connect() as connection:
            return connection.execute("SELECT 1 FROM notes WHERE what = %s", [what]).fetchone() is not None
    except psycopg.Error:
        return False


def inject_faults(store: Store, first: Node, second: Node) -> None:
    """Injects faults that must not cause a failover: member crashes, token expiry and a password change."""
    for name in store.names:
        store.kill(name)
        check_replication(first, second, f"{name} was killed")
        store.restart(name)
    check_replication(first, second, "all members were restarted")

    # Every request keeps the token alive, so pause the standby's Patroni for longer than the token TTL.
    before = second.logins()
    second.signal(signal.SIGSTOP)
    time.sleep(TOKEN_TTL_S + 2)
    second.signal(signal.SIGCONT)
    check_replication(first, second, "the standby's token expired")
    assert second.logins() > before, f"{second.name} did not log in again after its token expired"

    configure([first, second], store, password=1)
    for node in (first, second):
        node.signal(signal.SIGHUP)
        wait_until(f"{node.name} reloads its configuration", lambda: node.status().get("tags") == {"password": 1})
    check_replication(first, second, "both nodes loaded the new password")
    before = first.logins(), second.logins()
    store.change_password(USER, PASSWORDS[1])
    check_replication(first, second, "the password was changed")
    for node, logins in zip((first, second), before):
        wait_until(f"{node.name} logs in with the new password", lambda: node.logins() > logins)


def fail_over(first: Node, second: Node) -> None:
    killed = time.monotonic()
    first.crash()
    limit_s = SETTINGS["ttl"] + FAILOVER_S
    wait_until(f"{second.name} takes over", lambda: second.status().get("role") == "primary", limit_s)
    log(f"{second.name} took over {time.monotonic() - killed:.1f} s after {first.name} was killed")
    first.start()
    check_replication(second, first, f"{first.name} rejoined as a standby")


def run_scenario(directory: pathlib.Path, packages: pathlib.Path, cleanups: list) -> None:
    store = Store(directory / "members")
    cleanups.append(store.stop)
    store.start(TOKEN_TTL_S)
    store.enable_auth(USER, PASSWORDS[0], PREFIX)
    status = store.status_of_put("/elsewhere", store.login(USER, PASSWORDS[0]))
    assert status == 403, f"put outside {PREFIX}: expected status 403, got {status}"

    first, second = nodes = [Node(name, directory, packages, SETTINGS) for name in ("first", "second")]
    cleanups += [node.crash for node in nodes]
    configure(nodes, store, password=0)
    first.start()
    wait_until("the first node is primary", lambda: first.status().get("role") == "primary")
    second.start()
    monitor = PrimaryMonitor(nodes)
    check_replication(first, second, "the primary and the standby are running")
    inject_faults(store, first, second)
    fail_over(first, second)
    monitor.finish()
    log(f"never saw two primaries in {monitor.polls} polls")


def main() -> None:
    # Turn SIGTERM into an exception, so that the cleanup below stops all child processes.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    directory = pathlib.Path(tempfile.mkdtemp(prefix="gatehouse-patroni-"))
    directory.chmod(0o755)
    # Copy the packages, because the postgres user may not have read access to this checkout.
    packages = pathlib.Path(shutil.copytree(sys.argv[1], directory / "packages"))
    cleanups = []
    try:
        run_scenario(directory, packages, cleanups)
    except BaseException:
        print(f"logs are in {directory}", file=sys.stderr)
        raise
    finally:
        for cleanup in reversed(cleanups):
            cleanup()
    shutil.rmtree(directory)


main()
