"""The cluster that Patroni uses as its configuration store, managed through the JSON gateway."""

import base64
import json
import os
import pathlib
import subprocess
import urllib.error
import urllib.request

ROOT_PASSWORD = "root-password"


def members(*arguments: object) -> str:
    command = [os.environ["MEMBERS"], *map(str, arguments)]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


class Store:
    names = ["n1", "n2", "n3"]

    def __init__(self, directory: pathlib.Path):
        self.directory = directory
        self.endpoints: list[str] = []

    def start(self, token_ttl_s: int) -> None:
        flags = [f"--auth-token-ttl={token_ttl_s}", "--bcrypt-cost=4"]
        self.endpoints = members("start", self.directory, len(self.names), *flags).split(",")

    def call(self, path: str, body: dict, token: str | None = None) -> dict:
        request = urllib.request.Request(f"{self.endpoints[0]}/v3/{path}", json.dumps(body).encode())
        if token:
            request.add_header("Authorization", token)
        with urllib.request.urlopen(request, timeout=30) as response:
            return json.load(response)

    def login(self, user: str, password: str) -> str:
        return self.call("auth/authenticate", {"name": user, "password": password})["token"]

    def enable_auth(self, user: str, password: str, prefix: str) -> None:
        """Creates root and a user that can read and write only keys under the prefix, then enables auth."""
        start = prefix.encode()
        end = start[:-1] + bytes([start[-1] + 1])
        permission = {"permType": "READWRITE", "key": encoded(start), "range_end": encoded(end)}
        for name, secret in (("root", ROOT_PASSWORD), (user, password)):
            self.call("auth/user/add", {"name": name, "password": secret})
            self.call("auth/role/add", {"name": name})
            self.call("auth/user/grant", {"user": name, "role": name})
        self.call("auth/role/grant", {"name": user, "perm": permission})
        self.call("auth/enable", {})

    def change_password(self, user: str, password: str) -> None:
        self.call("auth/user/changepw", {"name": user, "password": password}, self.login("root", ROOT_PASSWORD))

    def status_of_put(self, key: str, token: str) -> int:
        try:
            self.call("kv/put", {"key": encoded(key.encode()), "value": ""}, token)
            return 200
        except urllib.error.HTTPError as error:
            return error.code

    def restart(self, name: str) -> None:
        members("restart", self.directory, name)

    def kill(self, name: str) -> None:
        members("kill", self.directory, name)

    def stop(self) -> None:
        if (self.directory / "members.json").exists():
            members("stop", self.directory)


def encoded(raw: bytes) -> str:
    return base64.b64encode(raw).decode()
