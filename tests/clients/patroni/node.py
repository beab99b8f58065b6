"""A PostgreSQL server and the Patroni process that manages it, both running as a non-root user."""

import json
import os
import pathlib
import pwd
import random
import signal
import socket
import subprocess
import urllib.request

import psutil
import psycopg

SUPERUSER = {"username": "postgres", "password": "superuser-password"}
REPLICATION = {"username": "replicator", "password": "replication-password"}
BINARIES = max(pathlib.Path("/usr/lib/postgresql").glob("*/bin"), key=lambda each: float(each.parent.name))


def free_port() -> int:
    """Returns a free port below the ephemeral range, so no connection can take it while the node is down."""
    while True:
        port = random.randrange(10_000, 32_768)
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
                return port
            except OSError:
                continue


class Node:
    def __init__(self, name: str, directory: pathlib.Path, packages: pathlib.Path, settings: dict):
        self.name, self.directory, self.packages = name, directory / name, packages
        self.data = self.directory / "data"
        self.port, self.api = free_port(), f"127.0.0.1:{free_port()}"
        self.settings = settings
        self.patroni: subprocess.Popen | None = None
        self.user = {"user": "postgres", "group": "postgres", "extra_groups": []} if os.geteuid() == 0 else {}
        self.directory.mkdir(mode=0o700)
        if self.user:
            os.chown(self.directory, pwd.getpwnam("postgres").pw_uid, -1)

    def configure(self, store: dict, tags: dict) -> None:
        """Writes the configuration file. A running Patroni reloads it on SIGHUP."""
        local = f"127.0.0.1:{self.port}"
        configuration = {
            "scope": "orders",
            "name": self.name,
            "restapi": {"listen": self.api, "connect_address": self.api},
            "etcd3": store,
            "bootstrap": {"dcs": self.settings, "initdb": [{"encoding": "UTF8"}, {"locale": "C"}, "data-checksums"]},
            "postgresql": {
                "listen": local,
                "connect_address": local,
                "data_dir": str(self.data),
                "bin_dir": str(BINARIES),
                "pgpass": str(self.directory / "pgpass"),
                "authentication": {"superuser": SUPERUSER, "replication": REPLICATION},
                "parameters": {"unix_socket_directories": str(self.directory)},
                "pg_hba": ["host all all 127.0.0.1/32 scram-sha-256", "host replication all 127.0.0.1/32 scram-sha-256"],
            },
            "tags": tags,
        }
        # JSON is valid YAML.
        (self.directory / "patroni.yml").write_text(json.dumps(configuration, indent=1))

    def start(self) -> None:
        environment = {"PATH": os.environ["PATH"], "PYTHONPATH": str(self.packages), "LANG": "C", "HOME": str(self.directory)}
        with open(self.directory / "log", "ab") as log:
            self.patroni = subprocess.Popen(
                ["/usr/bin/python3", "-B", "-m", "patroni", str(self.directory / "patroni.yml")],
                cwd=self.directory, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log, **self.user,
            )

    def signal(self, signum: signal.Signals) -> None:
        self.patroni.send_signal(signum)

    def status(self) -> dict:
        """Returns the status from Patroni's REST API, or an empty dict if Patroni does not respond."""
        try:
            with urllib.request.urlopen(f"http://{self.api}/patroni", timeout=2) as response:
                return json.load(response)
        except (OSError, ValueError):
            return {}

    def logins(self) -> int:
        """Returns the number of login attempts in Patroni's log."""
        return (self.directory / "log").read_text().count("Trying to authenticate on Etcd")

    def connect(self) -> psycopg.Connection:
        return psycopg.connect(
            host="127.0.0.1", port=self.port, dbname="postgres", user=SUPERUSER["username"], password=SUPERUSER["password"],
            connect_timeout=2, autocommit=True,
        )

    def postgresql(self) -> list[psutil.Process]:
        """Returns the PostgreSQL processes, starting with the postmaster."""
        try:
            postmaster = psutil.Process(int((self.data / "postmaster.pid").read_text().split()[0]))
            uses_data_dir = str(self.data) in postmaster.cmdline()
            return [postmaster, *postmaster.children(recursive=True)] if uses_data_dir else []
        except (OSError, ValueError, IndexError, psutil.NoSuchProcess):
            return []

    def crash(self) -> None:
        """Kills Patroni and all PostgreSQL processes, simulating a power loss."""
        if self.patroni:
            self.patroni.kill()
            self.patroni.wait()
        processes = self.postgresql()
        for each in processes:
            try:
                each.kill()
            except psutil.NoSuchProcess:
                pass
        psutil.wait_procs(processes, timeout=10)
