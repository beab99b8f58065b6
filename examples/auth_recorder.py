"""Races reads against grants and revocations, and prints the history for `gatehouse-check`.

Copy this file next to your script, and call `run`. It needs Python 3.10 and no packages. See docs/authorisation.md.
"""

import json
import random
import sys
import threading
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

_OUTPUT_LOCK = threading.Lock()
_EPOCH = time.time() - time.perf_counter()


class Denied(Exception):
    """The system refused a call for lack of permission, or of a valid token."""


def run(
    grant: Callable[[], object],
    revoke: Callable[[], object],
    read: Callable[..., bool],
    *,
    nodes: Iterable[object] = (),
    login: Callable[[], object] | None = None,
    logout: Callable[[Any], object] | None = None,
    rounds: int = 5,
    timeout: float = 60,
    settle: float = 0.5,
) -> None:
    """Grants and revokes one user's access `rounds` times, while one thread for each node keeps reading.

    The user must have no access at first. `read` returns whether it was allowed. It gets the keyword `node` if there
    are `nodes`, and `token` if there is a `login`, which returns one. `logout(token)` invalidates that token.
    The run ends early if a change takes over `timeout` seconds to hold. Reading goes on for `settle` seconds after
    access has ended, to see whether it comes back.
    """
    if logout and not login:
        raise ValueError("logout needs login")
    readers = _Readers(read, list(nodes) or [None], timeout)
    permission = dict(user="user", action="read", resource="resource")
    if login:
        readers.log_in(login)
    # This also raises any error in `read`, which would later count as an unknown outcome.
    if any(readers.read_once(node) for node in readers.nodes):
        raise RuntimeError("a read was allowed before the first grant; start without access")
    try:
        for number in range(rounds):
            delay = readers.race(lambda: record("grant", grant, **permission), True, 0)
            # A cache is stale for longest if it has just been filled. Every other round tries a later moment.
            time.sleep(number % 2 * random.uniform(0, delay))
            if login and logout:
                readers.race(lambda: record("logout", lambda: logout(readers.token), token=readers.label), False, settle)
                readers.log_in(login)
                readers.race(lambda: None, True, 0)
            delay = readers.race(lambda: record("revoke", revoke, **permission), False, settle)
            # Without this pause, every round would begin in the same phase of a periodic expiry.
            time.sleep(random.uniform(0, delay - settle))
    except _NotInEffect as error:
        print(f"auth_recorder: {error}", file=sys.stderr)


def record(f: str, call: Callable[[], object], **fields: object) -> bool:
    """Makes one call, prints its line, and returns whether it was allowed. A `read` must return the value that it read.

    Any exception but `Denied` is recorded as an unknown outcome, and raised again. `fields` must hold no secret.
    """
    line = {"process": threading.get_native_id(), "f": f, **fields, "start": _now(), "type": "info"}
    try:
        result = call()
        line.update({"value": result} if f == "read" else {}, type="ok")
    except Denied:
        line.update(type="fail", error="denied")
    finally:
        line["end"] = _now()
        with _OUTPUT_LOCK:
            print(json.dumps(line, default=str), flush=True)
    return line["type"] == "ok"


def _now() -> float:
    return _EPOCH + time.perf_counter()


class _NotInEffect(Exception):
    """A node did not follow a change in time."""


class _Readers:
    """Reads at all nodes with the current token."""

    def __init__(self, read: Callable[..., bool], nodes: list[object], timeout: float) -> None:
        self.read, self.nodes, self.timeout = read, nodes, timeout
        self.token: object = None
        self.label = 0

    def log_in(self, login: Callable[[], object]) -> None:
        self.label += 1
        if not record("login", lambda: setattr(self, "token", login()), user="user", token=self.label):
            raise Denied("the login was denied")

    def name(self, node: object) -> str | None:
        """A URL or a client may hold a password, so such a node is named by its position."""
        if isinstance(node, (str, int)) and not set(str(node)) & set("@?="):
            return str(node)
        return None if node is None else f"node {self.nodes.index(node) + 1}"

    def read_once(self, node: object) -> bool:
        def call() -> None:
            arguments = ({} if node is None else {"node": node}) | ({"token": self.token} if self.label else {})
            is_allowed = self.read(**arguments)
            if not isinstance(is_allowed, bool):
                raise TypeError(f"read must return True or False, not {type(is_allowed).__name__}")
            if not is_allowed:
                raise Denied

        caller: dict[str, object] = {"token": self.label} if self.label else {"user": "user"}
        return record("ask", call, **caller, action="read", resource="resource", node=self.name(node))

    def race(self, change: Callable[[], object], expected: bool, settle: float) -> float:
        """Reads during `change`, and until all nodes have decided as `expected` for `settle` seconds. Returns the wait."""
        is_over, changed_at = threading.Event(), float("inf")
        steady_for = [-1.0] * len(self.nodes)
        outcomes = ["no response"] * len(self.nodes)

        def keep_reading(index: int) -> None:
            since = float("inf")
            # The pause grows with the delay, which keeps the range within 1 % and the history short.
            while not is_over.wait(max(0.002, (_now() - changed_at) / 100)):
                start = _now()
                try:
                    is_allowed = self.read_once(self.nodes[index])
                except Exception as error:
                    outcomes[index] = type(error).__name__  # Its message may hold a token.
                    continue
                outcomes[index] = "allowed" if is_allowed else "denied"
                since = min(since, start) if is_allowed == expected and start > changed_at else float("inf")
                steady_for[index] = start - since

        with ThreadPoolExecutor(len(self.nodes)) as pool:
            try:
                pool.map(keep_reading, range(len(self.nodes)))
                if change() is False:
                    raise Denied("the change was denied")
                changed_at = _now()
                while min(steady_for) < settle:
                    if _now() > changed_at + self.timeout + settle:
                        raise _NotInEffect(f"a change did not hold within {self.timeout} s; last reads: {', '.join(outcomes)}")
                    time.sleep(0.002)
            finally:
                is_over.set()
        return _now() - changed_at
