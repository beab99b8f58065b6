"""Stands in for the modules `time` and `threading`. One thread runs at a time, and the clock advances only when all wait."""

import threading
from collections.abc import Callable
from math import inf
from types import SimpleNamespace
from typing import Any, NamedTuple


class Waiter(NamedTuple):
    is_ready: Callable[[], object]
    deadline: float
    resume: threading.Lock


class VirtualTime:
    get_native_id = staticmethod(threading.get_native_id)

    def __init__(self) -> None:
        self.now = 0.0
        self.waiters: list[Waiter] = []

    def perf_counter(self) -> float:
        self.now += 1.3e-6  # No two events have the same time.
        return self.now

    def sleep(self, seconds: float) -> None:
        self.wait_for(lambda: False, seconds)

    def Thread(self, target: Callable[..., None], args: tuple[Any, ...], daemon: bool) -> SimpleNamespace:
        def run(resume: threading.Lock) -> None:
            resume.acquire()
            try:
                target(*args)
            finally:
                self.resume_next()

        return SimpleNamespace(start=lambda: threading.Thread(target=run, args=(self.enqueue(lambda: True, inf),), daemon=daemon).start())

    def Condition(self) -> VirtualTime:
        """Threads switch only while they wait, so they need no lock. Every switch tests all predicates."""
        return self

    def __enter__(self) -> None:
        pass

    def __exit__(self, *error: object) -> None:
        pass

    def notify_all(self) -> None:
        pass

    def wait_for(self, is_ready: Callable[[], object], timeout: float = inf) -> object:
        if not is_ready():
            resume = self.enqueue(is_ready, self.now + timeout)
            self.resume_next()
            resume.acquire()
        return is_ready()

    def enqueue(self, is_ready: Callable[[], object], deadline: float) -> threading.Lock:
        resume = threading.Lock()
        resume.acquire()
        self.waiters.append(Waiter(is_ready, deadline, resume))
        return resume

    def resume_next(self) -> None:
        waiter = next((it for it in self.waiters if it.is_ready()), None)
        if waiter is None:
            waiter = min(self.waiters, key=lambda it: it.deadline)
            self.now = max(self.now, waiter.deadline)
        self.waiters.remove(waiter)
        waiter.resume.release()
