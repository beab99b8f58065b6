"""Three members, a kube-apiserver and a controller manager on loopback, with their certificates and users.

All files are in the current directory. Each process writes its log to NAME.log.
"""

import http.client
import json
import os
import pathlib
import random
import socket
import ssl
import subprocess
import time

TIMEOUT_S = 180
MEMBERS = ["m1", "m2", "m3"]
# Variables that would configure the programs, or send their loopback traffic through a proxy.
ENVIRONMENT = {
    name: value
    for name, value in os.environ.items()
    if not name.startswith(("ETCD", "KUBE")) and not name.lower().endswith("_proxy")
}


class Failure(Exception):
    """A check has failed."""


def check(condition, message: str) -> None:
    if not condition:
        raise Failure(message)


def free_ports(count: int) -> list[int]:
    """Returns free ports below the ephemeral range, so no connection can take a member's port while it is down."""
    ports = set()
    while len(ports) < count:
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", random.randrange(10_000, 32_768)))
                ports.add(probe.getsockname()[1])
            except OSError:
                pass
    return list(ports)


def run(*command: str, may_fail: bool = False) -> subprocess.CompletedProcess:
    done = subprocess.run(command, capture_output=True, text=True, env=ENVIRONMENT, timeout=TIMEOUT_S)
    check(may_fail or done.returncode == 0, f"{' '.join(command)}: {done.stderr}")
    return done


def make_certificates() -> None:
    """Makes one CA for the members and their clients, and one for Kubernetes, as kubeadm does."""
    new_key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    pathlib.Path("extensions").write_text("subjectAltName=IP:127.0.0.1\nextendedKeyUsage=serverAuth,clientAuth\n")
    subjects = {
        "etcd-ca": {name: f"/CN={name}" for name in [*MEMBERS, "root", "apiserver", "backup"]},
        "kube-ca": {"kube": "/CN=kube", "admin": "/O=system:masters/CN=admin"},
    }
    for ca, issued in subjects.items():
        usage = "-addext keyUsage=keyCertSign"
        run(*f"openssl req -x509 {new_key} -keyout {ca}.key -out {ca}.crt -subj /CN={ca} {usage}".split())
        for name, subject in issued.items():
            run(*f"openssl req {new_key} -keyout {name}.key -out request -subj {subject}".split())
            signer = f"-CA {ca}.crt -CAkey {ca}.key -CAcreateserial"
            run(*f"openssl x509 -req -in request {signer} -extfile extensions -out {name}.crt".split())
    run(*"openssl genrsa -out service-accounts.key 2048".split())


class ControlPlane:
    """The processes under test. `server` is the Gatehouse binary, and `programs` the directory of all others."""

    def __init__(self, server: str, programs: str):
        self.server, self.programs = server, programs
        self.processes: dict[str, subprocess.Popen] = {}
        self.api_port, *ports = free_ports(1 + 2 * len(MEMBERS))
        urls = [f"https://127.0.0.1:{port}" for port in ports]
        self.client_urls = dict(zip(MEMBERS, urls))
        self.peer_urls = dict(zip(MEMBERS, urls[len(MEMBERS) :]))
        make_certificates()
        self.tls = ssl.create_default_context(cafile="kube-ca.crt")
        self.tls.load_cert_chain("admin.crt", "admin.key")

    def spawn(self, name: str, *command: str) -> None:
        with open(f"{name}.log", "ab") as log:
            self.processes[name] = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=ENVIRONMENT
            )

    def kill(self, *names: str) -> None:
        for name in names:
            process = self.processes.pop(name)
            process.kill()
            process.wait()

    def wait_until(self, what: str, condition) -> None:
        """Polls `condition`. Fails after a timeout, or as soon as a process has exited."""
        deadline = time.monotonic() + TIMEOUT_S
        while not condition():
            for name, process in self.processes.items():
                check(process.poll() is None, f"{name} exited with code {process.returncode}")
            check(time.monotonic() < deadline, f"timed out after {TIMEOUT_S} s waiting until {what}")
            time.sleep(0.25)

    def identity_flags(self, name: str) -> list[str]:
        """Returns the flags that a member and its restore have in common."""
        cluster = ",".join(f"{member}={url}" for member, url in self.peer_urls.items())
        return [
            f"--name={name}",
            f"--data-dir={name}.data",
            f"--initial-advertise-peer-urls={self.peer_urls[name]}",
            f"--initial-cluster={cluster}",
        ]

    def start_members(self, *names: str) -> None:
        for name in names:
            tls = [f"cert-file={name}.crt", f"key-file={name}.key", "trusted-ca-file=etcd-ca.crt", "client-cert-auth"]
            self.spawn(
                name,
                self.server,
                *self.identity_flags(name),
                f"--listen-client-urls={self.client_urls[name]}",
                f"--advertise-client-urls={self.client_urls[name]}",
                f"--listen-peer-urls={self.peer_urls[name]}",
                *[prefix + flag for prefix in ["--", "--peer-"] for flag in tls],
                f"--peer-cert-allowed-cn={','.join(MEMBERS)}",
                "--watch-progress-notify-interval=5s",
            )
        self.wait_until(
            "all members are healthy", lambda: self.etcdctl("root", "endpoint health", may_fail=True).returncode == 0
        )

    def etcdctl(self, user: str, line: str, member: str = "", may_fail: bool = False) -> subprocess.CompletedProcess:
        """Runs etcdctl with the certificate of `user`, on `member` or else on all members."""
        endpoints = self.client_urls[member] if member else ",".join(self.client_urls.values())
        flags = f"--endpoints={endpoints} --cacert=etcd-ca.crt --cert={user}.crt --key={user}.key"
        timeouts = "--dial-timeout=10s --command-timeout=20s"
        return run(f"{self.programs}/etcdctl", *f"{flags} {timeouts} {line}".split(), may_fail=may_fail)

    def enable_auth(self) -> None:
        for line in [
            "user add root --no-password",
            "user grant-role root root",
            "role add kubernetes",
            "role grant-permission kubernetes readwrite /registry/ --prefix",
            "role grant-permission kubernetes readwrite compact_rev_key",
            "role add gatehouse:compact",
            "user add apiserver --no-password",
            "user grant-role apiserver kubernetes",
            "user grant-role apiserver gatehouse:compact",
            "role add gatehouse:backup",
            "user add backup --no-password",
            "user grant-role backup gatehouse:backup",
            "auth enable",
        ]:
            self.etcdctl("root", line)

    def start_kubernetes(self) -> None:
        self.spawn(
            "kube-apiserver",
            f"{self.programs}/kube-apiserver",
            f"--etcd-servers={','.join(self.client_urls.values())}",
            *"--etcd-cafile=etcd-ca.crt --etcd-certfile=apiserver.crt --etcd-keyfile=apiserver.key".split(),
            "--etcd-compaction-interval=5s",
            *f"--bind-address=127.0.0.1 --advertise-address=127.0.0.1 --secure-port={self.api_port}".split(),
            # The reconciler rejects a loopback address.
            "--endpoint-reconciler-type=none",
            *"--tls-cert-file=kube.crt --tls-private-key-file=kube.key --client-ca-file=kube-ca.crt".split(),
            "--authorization-mode=RBAC",
            "--service-cluster-ip-range=10.96.0.0/24",
            f"--service-account-issuer=https://127.0.0.1:{self.api_port}",
            "--service-account-key-file=service-accounts.key",
            "--service-account-signing-key-file=service-accounts.key",
        )
        self.wait_until("kube-apiserver is ready", lambda: self.request("GET", "/readyz")[0] == 200)
        cluster = {"server": f"https://127.0.0.1:{self.api_port}", "certificate-authority": "kube-ca.crt"}
        kubeconfig = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "admin", "user": {"client-certificate": "admin.crt", "client-key": "admin.key"}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
            "current-context": "test",
        }
        pathlib.Path("kubeconfig").write_text(json.dumps(kubeconfig))
        self.spawn(
            "kube-controller-manager",
            f"{self.programs}/kube-controller-manager",
            "--kubeconfig=kubeconfig",
            "--secure-port=0",
            # An elected controller manager exits when a restore outlasts its lease.
            "--leader-elect=false",
            "--controllers=deployment,replicaset,serviceaccount,garbagecollector",
        )

    def connect(self) -> http.client.HTTPSConnection:
        return http.client.HTTPSConnection("127.0.0.1", self.api_port, context=self.tls, timeout=30)

    def request(self, method: str, path: str, body=None) -> tuple[int, dict]:
        """Calls kube-apiserver, and returns the status and the JSON body. The status is 0 without a response."""
        connection = self.connect()
        content_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        try:
            connection.request(method, path, json.dumps(body) if body else None, {"Content-Type": content_type})
            response = connection.getresponse()
            is_json = response.getheader("Content-Type") == "application/json"
            return response.status, json.load(response) if is_json else {}
        except (OSError, http.client.HTTPException):
            return 0, {}
        finally:
            connection.close()
