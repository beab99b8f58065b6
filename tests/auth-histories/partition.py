"""Records serializable reads at three real members, of which a follower is cut off before a revocation.

usage: partition.py SERVER [FLAG...] > history.jsonl
"""

import base64
import json
import os
import select
import socket
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import ExitStack, closing, suppress
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[2] / "examples"))
from auth_recorder import Denied, run

HOST = "127.0.0.1"
KEY = base64.b64encode(b"key").decode()


class Member:
    """A server whose peers reach it through a proxy."""

    def __init__(self, name: str) -> None:
        self.name, self.proxy, self.is_cut_off, self.pid = name, socket.create_server((HOST, 0)), False, 0
        with socket.create_server((HOST, 0)) as client, socket.create_server((HOST, 0)) as peer:
            self.port, self.peer_port = client.getsockname()[1], peer.getsockname()[1]
        self.url = f"http://{HOST}:{self.proxy.getsockname()[1]}"

    def start(self, members: list["Member"], stack: ExitStack) -> None:
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        flags = f"""--name {self.name} --bcrypt-cost 4 --log-level error
            --listen-client-urls http://{HOST}:{self.port} --advertise-client-urls http://{HOST}:{self.port}
            --listen-peer-urls http://{HOST}:{self.peer_port} --initial-advertise-peer-urls {self.url}
            --initial-cluster {",".join(f"{it.name}={it.url}" for it in members)}"""
        process = stack.enter_context(subprocess.Popen([*sys.argv[1:], "--data-dir", folder, *flags.split()], stdout=sys.stderr))
        stack.callback(process.kill)
        self.pid = process.pid

    def accept(self, members: list["Member"]) -> None:
        while True:
            source, (_, port) = self.proxy.accept()
            ends = [self, *(member for member in members if member.owns(port))]
            threading.Thread(target=self.forward, args=(source, ends), daemon=True).start()

    def forward(self, source: socket.socket, ends: list["Member"]) -> None:
        with suppress(OSError), source, socket.create_connection((HOST, self.peer_port)) as target:
            while data := (ready := select.select([source, target], [], [])[0][0]).recv(65536):
                if not any(member.is_cut_off for member in ends):
                    (target if ready is source else source).sendall(data)

    def owns(self, port: int) -> bool:
        """Whether this member opened the connection that comes from `port`."""
        rows = map(str.split, Path("/proc/net/tcp").read_text().splitlines())
        sockets = {f"socket:[{row[9]}]" for row in rows if row[1].endswith(f":{port:04X}")}
        for descriptor in Path(f"/proc/{self.pid}/fd").glob("*"):
            with suppress(OSError):
                if os.readlink(descriptor) in sockets:
                    return True
        return False

    def call(self, path: str, token: str = "", **body: object) -> Any:
        with closing(HTTPConnection(HOST, self.port, timeout=10)) as connection:
            connection.request("POST", f"/v3/{path}", json.dumps(body), {"Authorization": token} if token else {})
            response = connection.getresponse()
            if response.status == 403:
                raise Denied
            if response.status != 200:
                raise OSError(f"{path}: {response.read().decode()}")
            return json.load(response)


def find_leader(members: list[Member]) -> Member:
    for _ in range(300):
        with suppress(OSError):
            for member, status in [(member, member.call("maintenance/status")) for member in members]:
                if status.get("leader") == status["header"]["member_id"]:
                    return member
        time.sleep(0.1)
    raise TimeoutError("no leader")


def race(members: list[Member]) -> None:
    leader = find_leader(members)
    cut_off, follower = (member for member in members if member is not leader)
    nodes = {"leader": leader, "follower": follower, "cut-off": cut_off}
    for user in ["root", "alice"]:
        leader.call("auth/user/add", name=user, password="test")
        leader.call("auth/role/add", name=user)
        leader.call("auth/user/grant", user=user, role=user)
    leader.call("auth/enable")
    root, alice = (leader.call("auth/authenticate", name=user, password="test")["token"] for user in ["root", "alice"])
    for member in members:
        member.call("kv/range", root, key=KEY)  # Waits until the member has applied the set-up.

    def grant() -> None:
        leader.call("auth/role/grant", root, name="alice", perm=dict(permType="READ", key=KEY))

    def revoke() -> None:
        cut_off.is_cut_off = True
        leader.call("auth/role/revoke", root, role="alice", key=KEY)

    def read(node: str) -> bool:
        return bool(nodes[node].call("kv/range", alice, key=KEY, serializable=True))

    run(grant, revoke, read, nodes=nodes, rounds=1, timeout=5, max_lag=0)


def main() -> None:
    members = [Member(f"n{number}") for number in range(1, 4)]
    with ExitStack() as stack:
        for member in members:
            member.start(members, stack)
        for member in members:
            threading.Thread(target=member.accept, args=(members,), daemon=True).start()
        race(members)


if __name__ == "__main__":
    main()
