"""Generates plans whose calls the model `auth` has, and reduces the simulator's histories to that model's format."""

import json
from pathlib import Path
from random import Random
from typing import Any

Json = dict[str, Any]

ERRORS = {
    "etcdserver: permission denied": "denied",
    "etcdserver: authentication failed, invalid user ID or password": "denied",
    "etcdserver: invalid auth token": "invalid-token",
}
ACCOUNT_CALLS = {
    "user-add": "create-user",
    "user-delete": "delete-user",
    "change-password": "set-password",
    "grant-role": "give-role",
    "revoke-role": "take-role",
    "login": "login",
}
USERS = ["alice", "bob"]
# Each role is named after the only action that it gets, because a revocation in etcd names no action.
ROLES = ["read", "write"]
RANGES = [{"key": "a/", "range_end": "a0"}, {"key": "a/x"}, {"key": "b"}]


def plan(rng: Random) -> str:
    def change() -> list[Json]:
        user, role, keys = rng.choice(USERS), rng.choice(ROLES), rng.choice(RANGES)
        choices: list[list[Json]] = [
            [dict(do="grant-permission", role=role, grant=dict(kind=role, **keys))],
            [dict(do="revoke-permission", role=role, **keys)],
            [dict(do=name, user=user, role=role) for name in ["revoke-role", "grant-role"]],
            [dict(do="change-password", user=user, password=rng.choice(["p-1", "p-2"]))],
            [dict(do="user-delete", user=user), dict(do="user-add", user=user, password="p-1")],
        ]
        return rng.choices(choices, [3, 3, 3, 2, 1])[0]

    def access(user: str) -> Json:
        key, password = rng.choice(["a/x", "a/y", "b"]), rng.choice(["p-1", "p-2"])
        put = dict(do="put", key=key, value=str(rng.getrandbits(32)))
        return rng.choices([dict(do="get", key=key), put, dict(do="login", user=user, password=password)], [3, 2, 1])[0]

    def client(name: str, user: str, steps: list[Json]) -> Json:
        timed = [dict(step, after_ms=[0, 80], timeout_ms=rng.choice([25] + [2000] * 9)) for step in steps]
        # No user may read this key, so that every history has a denial.
        first = [dict(do="login", user=user, password="p-1"), dict(do="get", key="secret")]
        return dict(name=name, member="any", steps=first + timed)

    setup: list[Json] = [dict(do="user-add", user=user, password="p-1") for user in ["root", *USERS]]
    for role in ROLES:
        setup += [dict(do="role-add", role=role), dict(do="grant-permission", role=role, grant=dict(kind=role, **RANGES[0]))]
        setup += [dict(do="grant-role", user=user, role=role) for user in USERS]
    setup += [dict(do="grant-role", user="root", role="root"), dict(do="auth-enable")]
    clients = [client(f"admin{n}", "root", [step for _ in range(4) for step in change()]) for n in range(2)]
    clients += [client(f"{user}{n}", user, [access(user) for _ in range(10)]) for user in USERS for n in range(2)]
    fault = dict(kind=rng.choice(["kill", "pause", "cut-off"]), member=rng.randint(1, 3), at_ms=[300, 700], for_ms=[100, 1500])
    liveness = dict(user="root", password="p-1")
    fields = dict(version=1, name="auth", why="Calls race with changes.", setup=setup, liveness=liveness, client=clients, fault=[fault])
    fields["expect"] = dict(failing_steps=True)
    return "".join(f"{name} = {json.dumps(value, separators=(', ', ' = '))}\n" for name, value in fields.items())


def translate(invoke: Json) -> list[tuple[str, Json]]:
    """Returns the calls that stand for one of etcd's. A grant of `readwrite` becomes two."""
    op = dict(invoke["op"])
    name, token = op.pop("do"), invoke.get("token", "none")
    if name in ACCOUNT_CALLS:
        return [(ACCOUNT_CALLS[name], op)]
    match name:
        case "grant-permission" | "revoke-permission":
            grant = op.get("grant", op)
            target = {"role": op["role"], "prefix" if "range_end" in grant else "resource": grant["key"]}
            actions = [action for action in ["read", "write"] if action in grant.get("kind", op["role"])]
            return [(name.removesuffix("-permission"), dict(target, action=action)) for action in actions]
        case "auth-enable":
            return [("grant", dict(role="root", action=action, prefix="")) for action in ["read", "write"]]
        case "put":
            return [("write", dict(token=token, resource=op["key"], value=op["value"]))]
        case "get" if "range_end" not in op:
            return [("read", dict(token=token, resource=op["key"]))]
        case "role-add":
            return []
    raise ValueError(f"the model has no call for {invoke}")


def reduce(history: Path) -> str:
    calls: dict[int, list[tuple[str, Json]]] = {}
    lines = []
    for event in map(json.loads, history.read_text().splitlines()):
        if event.get("event") == "invoke":
            calls[event["call"]] = translate(event)
        elif event.get("event") != "return":
            continue
        outcome = event.get("outcome", {})
        kind = {None: "invoke", "ok": "ok", "refused": "fail", "unknown": "info"}[outcome.get("outcome")]
        for part, (f, value) in enumerate(calls[event["call"]]):
            if (kind, f) == ("ok", "login"):
                value["token"] = event["call"]
            if (kind, f) == ("ok", "read"):
                value["value"] = outcome.get("kvs", [{}])[0].get("value")
            fields = dict(process=f"{event['call']}.{part}", type=kind, f=f, value=value, time=event["at_us"] * 1000)
            lines.append(json.dumps(dict(fields, error=ERRORS.get(outcome.get("message")))))
    return "\n".join(lines)
