#!/usr/bin/python3
"""Records concurrent calls to PostgreSQL for `gatehouse-check`; see docs/authorisation.md.

usage: postgresql.py primary|standby|locked-row > history.jsonl

It starts its own temporary servers. Needs Debian's packages postgresql and python3-psycopg2.
For another system, keep `record`, and replace `sql`, `server` and the statements.
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import psycopg2
import psycopg2.errors
from psycopg2.extensions import connection as Connection

LOCK = threading.Lock()


class Denied(Exception):
    """The system refused a call for lack of permission."""


class Unknown(Exception):
    """A call may or may not have taken effect, as after a timeout."""


def record(f: str, call: Callable[[], object], **arguments: object) -> None:
    """Prints one event before `call` and one after it. A read returns its value, and a login its token's label."""

    def event(kind: str, **more: str) -> None:
        with LOCK:
            fields = {"process": threading.get_native_id(), "type": kind, "f": f, "value": arguments}
            print(json.dumps({**fields, **more, "time": time.monotonic_ns()}), flush=True)

    event("invoke")
    try:
        result = call()
    except Denied:
        event("fail", error="denied")
    except Unknown:
        event("info")
    else:
        if name := {"read": "value", "login": "token"}.get(f):
            arguments[name] = result
        event("ok")


def sql(db: Connection, statement: str) -> object:
    try:
        with db.cursor() as cursor:
            cursor.execute(statement)
            return cursor.fetchall()[0][0] if cursor.description else None
    except psycopg2.errors.InsufficientPrivilege as error:
        raise Denied from error
    except psycopg2.OperationalError as error:
        raise Unknown from error


def grant(admin: Connection) -> None:
    record("grant", lambda: sql(admin, "GRANT SELECT ON notes TO alice"), user="alice", action="read", resource="notes")


def revoke(admin: Connection) -> None:
    record("revoke", lambda: sql(admin, "REVOKE SELECT ON notes FROM alice"), user="alice", action="read", resource="notes")


def read(alice: Connection, clause: str = "") -> None:
    record("read", lambda: sql(alice, f"SELECT body FROM notes {clause}"), user="alice", resource="notes")


def write(bob: Connection, value: int) -> None:
    record("write", lambda: sql(bob, f"UPDATE notes SET body = {value}; COMMIT"), user="bob", resource="notes", value=value)


def primary(host: str, admin: Connection, bob: Connection) -> None:
    """Alice keeps reading while her permission changes. Bob writes whenever she has it."""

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


def standby(host: str, admin: Connection, bob: Connection) -> None:
    """Alice reads at a standby that has not replayed the revocation."""
    write(bob, 1)
    with server(standby_of=host) as replica:
        operator = connect(replica, "postgres")
        sql(operator, "SELECT pg_wal_replay_pause()")
        wait_until(operator, "pg_get_wal_replay_pause_state() = 'paused'")
        revoke(admin)
        write(bob, 2)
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
    db = psycopg2.connect(host=host, user=user, dbname="postgres", options="-c statement_timeout=60s")
    db.autocommit = True
    return db


def wait_until(db: Connection, condition: str) -> None:
    deadline = time.monotonic() + 60
    while not sql(db, f"SELECT {condition}"):
        if time.monotonic() > deadline:
            raise TimeoutError(condition)
        time.sleep(0.01)


@contextmanager
def server(standby_of: str | None = None) -> Iterator[str]:
    """Runs a server that listens only on a Unix socket, and yields the socket's directory."""
    programs = max(Path("/usr/lib/postgresql").glob("*/bin/initdb")).parent
    owner = "postgres" if os.geteuid() == 0 else None  # PostgreSQL refuses to run as root.

    def run(program: str, *arguments: str) -> None:
        subprocess.run([programs / program, "-D", "data", *arguments], cwd=host, user=owner, stdout=subprocess.DEVNULL, check=True)

    with tempfile.TemporaryDirectory(dir="/tmp") as host:
        if owner:
            shutil.chown(host, owner)
        if standby_of:
            run("pg_basebackup", "-h", standby_of, "-U", "postgres", "--write-recovery-conf", "--checkpoint=fast", "--no-sync")
        else:
            run("initdb", "-U", "postgres", "--auth=trust", "--no-locale", "--no-sync")
        run("pg_ctl", "start", "-l", "log", "-o", f"-k {host} -c listen_addresses= -c fsync=off")
        try:
            yield host
        finally:
            run("pg_ctl", "stop", "-m", "immediate")


def main() -> None:
    workloads = {"primary": primary, "standby": standby, "locked-row": locked_row}
    if len(sys.argv) != 2 or sys.argv[1] not in workloads:
        sys.exit(__doc__)
    with server() as host:
        admin = connect(host, "postgres")
        sql(admin, "CREATE USER alice; CREATE USER bob; CREATE TABLE notes AS SELECT NULL::int AS body")
        sql(admin, "GRANT UPDATE ON notes TO alice")  # FOR UPDATE needs this privilege too.
        record("grant", lambda: sql(admin, "GRANT UPDATE ON notes TO bob"), user="bob", action="write", resource="notes")
        # A history needs a denied and an allowed call.
        read(connect(host, "alice"))
        grant(admin)
        read(connect(host, "alice"))
        workloads[sys.argv[1]](host, admin, connect(host, "bob"))


if __name__ == "__main__":
    main()
