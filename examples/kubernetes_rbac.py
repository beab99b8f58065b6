#!/usr/bin/env python3
"""Records how late two API servers of Kubernetes follow a role binding and a deleted token; see docs/authorisation.md.

usage: kubernetes_rbac.py > history.jsonl

It starts its own temporary servers on loopback. Needs kube-apiserver, etcd and openssl in PATH.
"""

import json
import secrets
import shutil
import socket
import ssl
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from http.client import HTTPSConnection
from pathlib import Path
from typing import Any

from auth_recorder import Denied, run

ADMIN = secrets.token_hex()
CORE = "/api/v1/namespaces/default"
RBAC = "/apis/rbac.authorization.k8s.io/v1/namespaces/default"
PORTS: dict[str, int] = {}
TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)


def grant() -> None:
    subject = dict(kind="ServiceAccount", name="app", namespace="default")
    request("POST", f"{RBAC}/rolebindings", metadata=dict(name="app"), subjects=[subject], roleRef=dict(kind="Role", name="reader"))


def revoke() -> None:
    request("DELETE", f"{RBAC}/rolebindings/app")


def read(node: str, token: str) -> bool:
    request("GET", f"{CORE}/configmaps", node, token)
    return True


def login() -> object:
    if not any(it["metadata"]["name"] == "app" for it in request("GET", f"{CORE}/serviceaccounts")["items"]):
        request("POST", f"{CORE}/serviceaccounts", metadata=dict(name="app"))
    return request("POST", f"{CORE}/serviceaccounts/app/token", spec={})["status"]["token"]


def logout(token: str) -> None:
    request("DELETE", f"{CORE}/serviceaccounts/app")


def request(method: str, path: str, node: str = "api-1", token: str = ADMIN, **body: object) -> Any:
    connection = HTTPSConnection("127.0.0.1", PORTS[node], context=TLS, timeout=30)
    try:
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        connection.request(method, path, json.dumps(body) if body else None, headers)
        response = connection.getresponse()
        if response.status in (401, 403):
            raise Denied
        if response.status >= 300:
            raise OSError(f"{method} {path}: status {response.status}")
        return json.load(response)
    finally:
        connection.close()


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


@contextmanager
def cluster() -> Iterator[None]:
    with tempfile.TemporaryDirectory() as folder, open(f"{folder}/log", "w") as log, ExitStack() as stack:

        def start(command: str) -> subprocess.Popen[bytes]:
            process = stack.enter_context(subprocess.Popen(command.split(), cwd=folder, stdout=log, stderr=log))
            stack.callback(process.kill)
            return process

        start("openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out cert -subj /CN=test -addext subjectAltName=IP:127.0.0.1").wait()
        TLS.load_verify_locations(f"{folder}/cert")
        Path(folder, "tokens").write_text(f"{ADMIN},admin,0,system:masters\n")
        store, peer = (f"http://127.0.0.1:{free_port()}" for _ in range(2))
        start(f"""etcd --listen-client-urls {store} --advertise-client-urls {store} --listen-peer-urls {peer}
            --initial-advertise-peer-urls {peer} --initial-cluster default={peer}""")
        for node in ["api-1", "api-2"]:
            PORTS[node] = free_port()
            server = start(f"""kube-apiserver --etcd-servers {store} --bind-address 127.0.0.1 --secure-port {PORTS[node]}
                --advertise-address 127.0.0.1 --endpoint-reconciler-type none --service-cluster-ip-range 127.1.0.0/24
                --tls-cert-file cert --tls-private-key-file key --authorization-mode RBAC --token-auth-file tokens
                --service-account-key-file key --service-account-signing-key-file key --service-account-issuer https://127.0.0.1""")
            deadline = time.monotonic() + 180
            while not is_ready(node):
                if server.poll() is not None or time.monotonic() > deadline:
                    sys.exit(f"{node} did not start:\n{Path(log.name).read_text()[-2000:]}")
                time.sleep(0.5)
        yield


def is_ready(node: str) -> bool:
    try:
        return bool(request("GET", CORE, node))
    except (OSError, Denied):
        return False


def main() -> None:
    if len(sys.argv) != 1 or not all(map(shutil.which, ["kube-apiserver", "etcd", "openssl"])):
        sys.exit(__doc__)
    with cluster():
        request("POST", f"{RBAC}/roles", metadata=dict(name="reader"), rules=[dict(apiGroups=[""], resources=["configmaps"], verbs=["list"])])
        run(grant, revoke, read, nodes=PORTS, login=login, logout=logout, rounds=3, max_lag=2)


if __name__ == "__main__":
    main()
