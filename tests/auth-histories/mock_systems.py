"""Mock systems that keep revoked access for a known time, and their recording in virtual time."""

import io
import random
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from math import inf
from pathlib import Path
from typing import Any, NamedTuple
from unittest import mock

from virtual_time import VirtualTime

sys.path.append(str(Path(__file__).resolve().parents[2] / "examples"))
import auth_recorder

CAUSES = ["cache", "cache of allowed reads", "cache for each token", "replica", "session", "claims", "replica that asks before it denies"]


@dataclass
class Design:
    """Times are in seconds."""

    cause: str = "cache"
    retention: float = 0
    """Longest time for which access outlives a revocation."""
    bound: float = 1
    nodes: int = 1
    backends: int = 1
    is_round_robin: bool = True
    is_sticky: bool = False
    """Whether the balancer chooses a backend for each connection, and not for each read."""
    is_one_backend_stale: bool = False
    """Whether a cache or a replica is only at the last backend of the last node."""
    has_login: bool = False
    has_logout: bool = False
    token_lifetime: float = inf
    latency: float = 0.005
    error_rate: float = 0
    """Share of the reads at the first node that time out."""
    outage: tuple[float, float] = (inf, inf)
    """Period in which every read at the first node times out."""


def draw(seed: int) -> Design:
    """An even seed keeps its bound, and an odd one keeps access for at least twice as long."""
    rng = random.Random(seed)
    cause, bound = CAUSES[seed // 2 % len(CAUSES)], rng.choice([1, 2, 5])
    design = Design(cause, bound * (rng.uniform(2, 3) if seed % 2 else rng.uniform(0, 1)), bound)
    design.nodes, design.backends = rng.randint(1, 3), rng.choice([1, 1, 2, 3, 4, 6, 8, 8])
    design.is_round_robin, design.is_one_backend_stale = rng.random() < 0.5, rng.random() < 0.5
    design.has_login = cause in ["cache for each token", "claims"] or rng.random() < 0.4
    design.has_logout = design.has_login and rng.random() < 0.3
    design.latency = rng.choice([0.002, 0.01, 0.03, 0.1])
    if cause == "claims":
        design.token_lifetime = design.retention = max(design.retention, bound / 2)
    elif rng.random() < 0.5:
        # Access that belongs to one token or its connection cannot outlive the token.
        shortest = 1 if cause in ["cache for each token", "session"] else 0.2
        design.token_lifetime = max(design.retention, bound) * shortest * (3 / shortest) ** rng.random()
    failure, start = rng.random(), rng.uniform(1, 10)
    if failure < 0.15:
        design.error_rate = rng.uniform(0.02, 0.2)
    elif failure < 0.3:
        design.outage = (start, start + rng.uniform(1, 10))
    elif failure < 0.34:
        design.outage = (start, inf)
    design.is_sticky = rng.random() < 0.3
    return design


class Token(NamedTuple):
    number: int
    may_read: bool
    expires: float


class System:
    def __init__(self, design: Design, clock: VirtualTime, rng: random.Random) -> None:
        self.design, self.clock, self.rng = design, clock, rng
        self.changes: list[float] = []
        self.tokens: list[bool] = []
        self.reads = [0] * design.nodes
        self.caches: dict[object, tuple[bool, float]] = {}
        self.connection = threading.local()

    def travel(self) -> None:
        self.clock.sleep(self.design.latency * self.rng.uniform(0.25, 0.75))

    def is_granted(self, age: float = 0) -> bool:
        return sum(time <= self.clock.now - age for time in self.changes) % 2 == 1

    def toggle(self) -> None:
        self.travel()
        self.changes.append(self.clock.now)
        self.travel()

    def login(self) -> Token:
        self.travel()
        token = Token(len(self.tokens), self.is_granted(), self.clock.now + self.design.token_lifetime)
        self.tokens.append(True)
        self.travel()
        return token

    def logout(self, token: Token) -> None:
        self.travel()
        self.tokens[token.number] = False

    def read(self, node: int, token: Token | None = None) -> bool:
        design = self.design
        self.reads[node] += 1
        is_failing = design.outage[0] < self.clock.now < design.outage[1] or self.rng.random() < design.error_rate
        if node == 0 and self.reads[node] > 1 and is_failing:
            self.clock.sleep(5 * design.latency)
            raise TimeoutError
        self.travel()
        is_valid = token is None or self.tokens[token.number] and self.clock.now < token.expires
        is_allowed = is_valid and self.decide(node, token)
        self.travel()
        return is_allowed

    def decide(self, node: int, token: Token | None) -> bool:
        design = self.design
        backend = self.reads[node] % design.backends if design.is_round_robin else self.rng.randrange(design.backends)
        if design.is_sticky:
            backend = vars(self.connection).setdefault(f"backend of {node}", backend)
        if design.cause == "claims" and token:
            return token.may_read
        if design.cause == "session":
            return self.cached(vars(self.connection), node, keeps_denials=False)
        if design.is_one_backend_stale and (node, backend) != (design.nodes - 1, design.backends - 1):
            return self.is_granted()
        if design.cause == "replica":
            return self.is_granted(age=design.retention)
        if design.cause == "replica that asks before it denies":
            return self.is_granted(age=design.retention) or self.is_granted()
        key = (node, backend, token if design.cause == "cache for each token" else None)
        return self.cached(self.caches, key, keeps_denials=design.cause != "cache of allowed reads")

    def cached(self, cache: dict[Any, tuple[bool, float]], key: object, keeps_denials: bool) -> bool:
        is_allowed, expires = cache.get(key, (False, -inf))
        if self.clock.now >= expires or not (is_allowed or keeps_denials):
            cache[key] = (self.is_granted(), self.clock.now + self.design.retention)
        return cache[key][0]


@contextmanager
def virtual_time(seed: int = 0) -> Iterator[VirtualTime]:
    clock = VirtualTime()
    with mock.patch.multiple(auth_recorder, time=clock, threading=clock, random=random.Random(seed), _EPOCH=1.8e9):
        yield clock


def record(design: Design, seed: int = 0, **options: Any) -> str:
    history = io.StringIO()
    with virtual_time(seed) as clock, suppress(auth_recorder.GaveUp):
        system = System(design, clock, random.Random(seed))
        login, logout = system.login if design.has_login else None, system.logout if design.has_logout else None
        auth_recorder.run(
            system.toggle, system.toggle, system.read, nodes=range(design.nodes), login=login, logout=logout, history=history, **options
        )
    return history.getvalue()
