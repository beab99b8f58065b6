#!/usr/bin/env python3
"""Records concurrent calls to PostgreSQL for `gatehouse-check`; see docs/authorisation.md.

usage: postgresql.py delays|primary|standby|locked-row > history.jsonl

It starts its own temporary servers. Needs Debian's package postgresql, and psycopg from PyPI.
"""

import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import psycopg
from psycopg import Connection

from auth_recorder import Denied, record, run


def sql(db: Connection, statement: str) -> object:
    try:
        with db.cursor() as cursor:
            cursor.execute(statement)
            return cursor.fetchall()[0][0] if cursor.description else None
    except psycopg.errors.InsufficientPrivilege as error:
        raise Denied from error


def delays(host: str, admin: Connection) -> None:
    """The recorder runs its races on the primary, and on a standby that replays changes 200 ms late."""
    with server(standby_of=host, options="-c recovery_min_apply_delay=200ms") as replica:
        alice = {"primary": connect(host, "alice"), "standby": connect(replica, "alice")}
        run(
            grant=lambda: sql(admin, "GRANT SELECT ON notes TO alice"),
            revoke=lambda: sql(admin, "REVOKE SELECT ON notes FROM alice"),
            read=lambda node: sql(alice[node], "SELECT count(*) FROM notes") == 1,
            nodes=alice,
            rounds=3,
            settle=0.05,
            max_lag=1,
        )


def grant(admin: Connection) -> None:
    record("grant", lambda: sql(admin, "GRANT SELECT ON notes TO alice"), user="alice", action="read", resource="notes")


def revoke(admin: Connection) -> None:
    record("revoke", lambda: sql(admin, "REVOKE SELECT ON notes FROM alice"), user="alice", action="read", resource="notes")


def read(alice: Connection, clause: str = "") -> None:
    record("read", lambda: sql(alice, f"SELECT body FROM notes {clause}"), user="alice", resource="notes")


def write(bob: Connection, value: int) -> None:
    record("write", lambda: sql(bob, f"UPDATE notes SET body = {value}; COMMIT"), user="bob", resource="notes", value=value)


def primary(host: str, admin: Connection, bob: Connection) -> None:
    """Alice keeps reading while her permission changes. Bob writes whenever she has it. A last read shows that it can end."""

    def keep_reading(alice: Connection) -> None:
        for _ in range(500):
            read(alice)

    with ThreadPoolExecutor(1) as pool:
        reader = pool.submit(keep_reading, connect(host, "alice"))
        value = 0
        while not reader.done():
            revoke(admin)
            grant(admin)
            write(bob, value := value + 1)
        reader.result()
    revoke(admin)
    read(connect(host, "alice"))


def standby(host: str, admin: Connection, bob: Connection) -> None:
    """Alice reads at a standby that has not replayed the revocation, and again once it has."""
    write(bob, 1)
    with server(standby_of=host) as replica:
        operator = connect(replica, "postgres")
        sql(operator, "SELECT pg_wal_replay_pause()")
        wait_until(operator, "pg_get_wal_replay_pause_state() = 'paused'")
        revoke(admin)
        write(bob, 2)
        read(connect(replica, "alice"))
        sql(operator, "SELECT pg_wal_replay_resume()")
        wait_until(operator, "NOT has_table_privilege('alice', 'notes', 'SELECT')")
        read(connect(replica, "alice"))


def locked_row(host: str, admin: Connection, bob: Connection) -> None:
    """Alice's read waits for Bob's lock, and loses its permission before Bob writes."""
    sql(bob, "BEGIN; UPDATE notes SET body = NULL")
    with ThreadPoolExecutor(1) as pool:
        reader = pool.submit(read, connect(host, "alice"), "FOR UPDATE")
        wait_until(admin, "EXISTS (SELECT FROM pg_locks WHERE NOT granted)")
        revoke(admin)
        write(bob, 1)
        reader.result()


def connect(host: str, user: str) -> Connection:
    return psycopg.connect(host=host, user=user, dbname="postgres", options="-c statement_timeout=60s", autocommit=True)


def wait_until(db: Connection, condition: str) -> None:
    deadline = time.monotonic() + 60
    while not sql(db, f"SELECT {condition}"):
        if time.monotonic() > deadline:
            raise TimeoutError(condition)
        time.sleep(0.01)


@contextmanager
def server(standby_of: str | None = None, options: str = "") -> Iterator[str]:
    """Runs a server that listens only on a Unix socket, and yields the socket's directory."""
    programs = max(Path("/usr/lib/postgresql").glob("*/bin/initdb")).parent
    owner = "postgres" if os.geteuid() == 0 else None  # PostgreSQL refuses to run as root.

    def execute(program: str, *arguments: str) -> None:
        subprocess.run([programs / program, "-D", "data", *arguments], cwd=host, user=owner, stdout=subprocess.DEVNULL, check=True)

    with tempfile.TemporaryDirectory(dir="/tmp") as host:
        if owner:
            shutil.chown(host, owner)
        if standby_of:
            execute("pg_basebackup", "-h", standby_of, "-U", "postgres", "--write-recovery-conf", "--checkpoint=fast", "--no-sync")
        else:
            execute("initdb", "-U", "postgres", "--auth=trust", "--no-locale", "--no-sync")
        execute("pg_ctl", "start", "-l", "log", "-o", f"-k {host} -c listen_addresses= -c fsync=off {options}")
        try:
            yield host
        finally:
            execute("pg_ctl", "stop", "-m", "immediate")


def main() -> None:
    workloads = {"primary": primary, "standby": standby, "locked-row": locked_row}
    if len(sys.argv) != 2 or sys.argv[1] not in ["delays", *workloads]:
        sys.exit(__doc__)
    with server() as host:
        admin = connect(host, "postgres")
        sql(admin, "CREATE USER alice; CREATE USER bob; CREATE TABLE notes AS SELECT NULL::int AS body")
        if sys.argv[1] == "delays":
            return delays(host, admin)
        sql(admin, "GRANT UPDATE ON notes TO alice")  # FOR UPDATE needs this privilege too.
        record("grant", lambda: sql(admin, "GRANT UPDATE ON notes TO bob"), user="bob", action="write", resource="notes")
        # A history needs a denied and an allowed call.
        read(connect(host, "alice"))
        grant(admin)
        read(connect(host, "alice"))
        workloads[sys.argv[1]](host, admin, connect(host, "bob"))


if __name__ == "__main__":
    main()
