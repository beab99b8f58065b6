"""The cluster under test and its users. alice can read and write the keys of the tests; bob has no permissions."""

import base64
import functools
import os
from urllib.parse import urlsplit

from etcd3gw import Etcd3Client

MEMBERS = [urlsplit(url) for url in os.environ["ENDPOINTS"].split(",")]
PASSWORDS = {"root": "rootpw", "alice": "alicepw", "bob": "bobpw"}
# etcd3gw stores all locks under `/locks/`.
PREFIXES = ["app/", "/locks/app/"]


def anonymous_client() -> Etcd3Client:
    return Etcd3Client(MEMBERS[0].hostname, MEMBERS[0].port, timeout=30)


def encoded(key: str) -> str:
    return base64.b64encode(key.encode()).decode()


@functools.cache
def enable_auth() -> None:
    """Creates the users and enables auth, once for all tests."""
    client = anonymous_client()

    def post(path: str, **body) -> None:
        client.post(client.get_url(path), json=body)

    for name, password in PASSWORDS.items():
        post("/auth/user/add", name=name, password=password)
    for role in ["root", "app"]:
        post("/auth/role/add", name=role)
    for prefix in PREFIXES:
        after = prefix.removesuffix("/") + "0"
        permission = {"permType": "READWRITE", "key": encoded(prefix), "range_end": encoded(after)}
        post("/auth/role/grant", name="app", perm=permission)
    post("/auth/user/grant", user="root", role="root")
    post("/auth/user/grant", user="alice", role="app")
    post("/auth/enable")
