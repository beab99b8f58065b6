"""Races reads against grants and revocations, and writes the history for `gatehouse-check`.

Copy this file next to your script, and call `run`. It needs Python 3.15 and no packages. See docs/authorisation.md.
"""

import json
import os
import random
import sys
import threading
import time
from collections.abc import Callable, Iterable
from contextlib import ExitStack, suppress
from functools import partial
from math import inf
from typing import Any, TextIO

__version__ = "3"

# A balancer that chooses at random misses a given backend in fewer than 1 % of such series.
_READS_PER_BACKEND = 5
_ROUNDS_MIN, _ROUNDS_SLOW, _ROUNDS_MAX = 5, 20, 40
# Seconds in which a series of reads must reach all backends, so that a few rounds test a bound of that length.
_SERIES_TIME_MAX = 1
_PAUSE_MIN = 0.002
# Longest pause between two expected decisions, and the seconds for which the last round keeps its grant. A replica that
# replays that grant late gets the series of reads that reaches eight backends.
_PAUSE_MAX, _LAST_GRANT_TIME = 0.05, 2
_PERMISSION = {"action": "read", "resource": "resource"}
_OUTPUT_LOCK = threading.Lock()
_EPOCH = time.time() - time.perf_counter()


class Denied(Exception):
    """The system refused a call for lack of permission, or of a valid token."""


class GaveUp(Exception):
    """A node did not follow a change in time."""


class Result(int):
    """Outcome of `run`, which is true unless it gave up. Only `gatehouse-check` gives a verdict.

    It is the integer 0, so that a script that ends with `sys.exit(run(...))` exits with 0.
    """

    rounds: int
    """Number of completed rounds."""
    longest_delay: float
    """Longest time after a revocation or logout at which a read was still allowed, in seconds."""
    gave_up: str | None
    """Reason why the run ended early."""

    def __new__(cls, *_: object) -> Result:
        return super().__new__(cls)

    def __init__(self, rounds: int, longest_delay: float, gave_up: str | None) -> None:
        self.rounds, self.longest_delay, self.gave_up = rounds, longest_delay, gave_up

    def __bool__(self) -> bool:
        return self.gave_up is None

    def __repr__(self) -> str:
        return f"Result(rounds={self.rounds}, longest_delay={self.longest_delay}, gave_up={self.gave_up!r})"


def run(
    grant: Callable[[], object],
    revoke: Callable[[], object],
    read: Callable[..., bool],
    *,
    nodes: Iterable[object] = (),
    login: Callable[[], object] | None = None,
    logout: Callable[[Any], object] | None = None,
    rounds: int | None = None,
    timeout: float = 60,
    settle: float = 0.5,
    backends: int = 8,
    max_lag: float = 30,
    history: str | os.PathLike[str] | TextIO | None = None,
) -> Result:
    """Grants and revokes one user's access `rounds` times, and keeps reading at each node, one call at a time.

    The user must have no access at first. `read` returns whether it was allowed. It gets the keyword `node` if there
    are `nodes`, and `token` if there is a `login`, which returns one. `logout(token)` invalidates that token.
    After access has ended, reading goes on for `settle` seconds, and for enough calls to reach `backends` servers
    behind each node. By default there are 5 rounds, or 20 to 40 if reads are slow. In one more round, reading goes on
    for `max_lag` seconds, in which a lagging replica may replay the grant. `max_lag=0` leaves out that round.

    `read` may also raise `Denied`. After the first read at each node, any other exception is an unknown outcome. A token
    that stops working, or never follows a grant, is replaced, also after a revocation. Its denials are recorded with the
    error `outdated-token`, which the checker ignores.

    Access has ended after five denials in a row for each backend, which miss a given server in under 1 % of cases. With
    eight backends, a bound that is shorter than thirty reads can pass by chance. Each token uses twice as many threads as
    there are backends.

    Returns the completed `rounds`, the `longest_delay` in seconds, and the reason why the run `gave_up`, if it did.
    The run gives up if a change takes over `timeout` seconds to hold, and the history then cannot pass. With a path or
    an open file as `history`, that raises `GaveUp`. Without one, the history goes to standard output, and the reason to
    standard error.
    """
    if logout and not login:
        raise ValueError("logout needs login")
    if backends < 1:
        raise ValueError("backends must be at least 1")
    with ExitStack() as stack:
        output = stack.enter_context(open(history, "w", encoding="utf-8")) if isinstance(history, (str, os.PathLike)) else history
        race = _Race(read, list(nodes) or [None], login, timeout, backends, output)
        stack.callback(race.stop)
        completed, reads = 0, _READS_PER_BACKEND * backends
        # Many reads fill the caches of all backends, but a cache is stale for longest if it has just been filled.
        warm_ups = [2 * backends, 1, reads, backends, 3 * backends]
        try:
            race.start()
            while completed < (race.rounds_needed(reads) if rounds is None else rounds):
                warm_up = warm_ups[completed] if completed < len(warm_ups) else random.randint(1, backends)
                delay = race.play_round(grant, revoke, logout, warm_up, settle)
                # Without this pause, every round would begin in the same phase of a periodic expiry.
                time.sleep(random.uniform(0, delay + backends * race.mean_read_time()))
                completed += 1
            if max_lag > 0:
                race.play_round(grant, revoke, logout, reads, max_lag, hold=min(max_lag, _LAST_GRANT_TIME))
        except GaveUp as error:
            race.record_giving_up(str(error))
            if history is not None:
                raise
            print(f"auth_recorder: {error}", file=sys.stderr)
            return Result(completed, race.longest_delay, str(error))
    return Result(completed, race.longest_delay, None)


def record(f: str, call: Callable[[], object], **fields: object) -> bool:
    """Makes one call, prints its line, and returns whether it was allowed. A `read` must return the value that it read.

    Any exception but `Denied` is recorded as an unknown outcome, and raised again. `fields` must hold no secret.
    """
    return _record(None, f, call, fields)


def _record(output: TextIO | None, f: str, call: Callable[[], object], fields: dict[str, object]) -> bool:
    line = _new_line(f, fields)
    try:
        result = call()
        line.update({"value": result} if f == "read" else {}, type="ok")
    except Denied:
        line.update(type="fail", error="denied")
    finally:
        _write(output, {**line, "end": _now()})
    return bool(line["type"] == "ok")


def _new_line(f: str, fields: dict[str, object]) -> dict[str, Any]:
    return {"process": threading.get_native_id(), "f": f, **fields, "start": _now(), "type": "info"}


def _write(output: TextIO | None, line: dict[str, Any]) -> None:
    with _OUTPUT_LOCK:
        print(json.dumps({**line, "recorder": __version__}, default=str), file=output, flush=True)


def _now() -> float:
    return _EPOCH + time.perf_counter()


class _Node:
    """An address, and its reads since the last change."""

    def __init__(self, value: object, number: int) -> None:
        self.value = value
        # A URL or a client may hold a password, so such a node is named by its position.
        is_plain = isinstance(value, (str, int)) and not set(str(value)) & set("@?=")
        self.name = str(value) if is_plain else None if value is None else f"node {number}"
        self.turn: _Session | None = None
        self.undecided_denials: list[dict[str, Any]] = []
        self.reset()

    def reset(self) -> None:
        self.outcomes: dict[_Session, str] = {}
        self.last_outcome = "no response"
        self.denied_at: dict[_Session, float] = {}
        # The current series of reads with the expected decision: their number, and the starts of the first and last.
        self.count, self.first, self.last = 0, inf, -inf


class _Session:
    """A token, or none, with its own connections to each node."""

    def __init__(self, token: object, label: int, has_access: bool) -> None:
        self.token, self.label, self.has_access = token, label, has_access
        self.opened_at = _now()
        self.first_results: dict[_Node, bool | BaseException] = {}


class _Connection:
    """A thread that makes calls on request. A connection that `read` keeps for its thread lasts until `close`."""

    def __init__(self) -> None:
        self.state = threading.Condition()
        self.task: Callable[[], None] | None = None
        self.is_closed = False
        threading.Thread(target=self.serve, args=(), daemon=True).start()

    def call(self, task: Callable[[], None]) -> None:
        with self.state:
            self.task = task
            self.state.notify_all()
            self.state.wait_for(lambda: not self.task)

    def close(self) -> None:
        with self.state:
            self.is_closed = True
            self.state.notify_all()

    def serve(self) -> None:
        with self.state:
            while self.state.wait_for(lambda: self.task or self.is_closed) and self.task:
                self.task()
                self.task = None
                self.state.notify_all()


class _Race:
    """Makes changes, while the open sessions take turns to read at each node. `state` guards all that they share."""

    def __init__(
        self,
        read: Callable[..., bool],
        nodes: list[object],
        login: Callable[[], object] | None,
        timeout: float,
        backends: int,
        output: TextIO | None,
    ) -> None:
        self.read, self.login, self.timeout, self.backends, self.output = read, login, timeout, backends, output
        self.nodes = [_Node(node, number) for number, node in enumerate(nodes, 1)]
        self.state = threading.Condition()
        self.sessions: list[_Session] = []
        self.logins = self.threads = self.wanted_reads = self.reads = 0
        self.has_access = self.is_stopped = self.has_access_come_back = False
        self.changed_at, self.longest_delay, self.read_time = _now(), 0.0, 0.0

    def start(self) -> None:
        """Raises any error of the first reads, which would later count as an unknown outcome."""
        for result in self.wait_for_first_reads(self.open_session()):
            if isinstance(result, BaseException):
                raise result
            if result:
                raise RuntimeError("a read was allowed before the first grant; start without access")

    def stop(self) -> None:
        with self.state:
            self.keep_only(None)
            self.state.wait_for(lambda: not self.threads, self.timeout)
            for node in self.nodes:
                # If no token worked, not even a new one, their age was not the cause.
                self.write_undecided_denials(node, are_real=not node.count and node.last_outcome == "denied")
            self.is_stopped = True

    def play_round(
        self,
        grant: Callable[[], object],
        revoke: Callable[[], object],
        logout: Callable[[Any], object] | None,
        warm_up: int,
        settle: float,
        hold: float = 0,
    ) -> float:
        """Keeps access for `warm_up` reads and `hold` seconds. Returns the time from the revocation until it had ended."""
        reads = _READS_PER_BACKEND * self.backends
        self.change("grant", grant, user="user", **_PERMISSION)
        oldest = self.sessions[0]
        self.wait_until_allowed(warm_up, hold)
        # A token that expires within a round may do so before a cache does, which a later token would still reach.
        renews = self.login is not None and (hold > 0 or any(node.outcomes.get(oldest) == "denied" for node in self.nodes))
        if logout:
            self.log_out(logout, warm_up, hold)
            self.wait_until_denied(reads, settle)
            self.log_in_again()
            self.wait_until_allowed(warm_up)
        self.add_fresh_session()
        self.change("revoke", revoke, user="user", **_PERMISSION)
        delay = self.wait_until_denied(reads, settle, renews)
        self.keep_only(self.sessions[-1])
        return delay

    def mean_read_time(self) -> float:
        return self.read_time / self.reads

    def rounds_needed(self, reads: int) -> int:
        """If access ends within fewer than `reads` reads, a round seldom reaches a stale backend both just before the
        revocation and just before its cache expires. Access that comes back is a sign of such a backend."""
        series_time = reads * self.mean_read_time()
        if self.longest_delay >= series_time:
            return _ROUNDS_MIN
        if self.has_access_come_back:
            return _ROUNDS_MAX
        return _ROUNDS_SLOW if series_time > _SERIES_TIME_MAX else _ROUNDS_MIN

    def record_giving_up(self, reason: str) -> None:
        """Every line must be a call, and a read with an unknown outcome has no other effect on the verdict."""
        _write(self.output, _new_line("ask", {"user": "user", **_PERMISSION, "gave-up": reason}) | {"end": _now()})

    def change(self, f: str, call: Callable[[], object], **fields: object) -> None:
        def begin_and_call() -> None:
            self.expect(False, since=inf)
            call()
            # A read may begin as soon as the line of the change has its end.
            self.expect(f == "grant", since=inf)

        if not _record(self.output, f, begin_and_call, fields):
            raise Denied("the change was denied")
        self.expect(f == "grant", since=_now())

    def expect(self, has_access: bool, since: float) -> None:
        with self.state:
            self.has_access, self.changed_at = has_access, since
            for session in self.sessions:
                session.has_access = has_access
            for node in self.nodes:
                self.write_undecided_denials(node, are_real=False)
                node.reset()
            self.state.notify_all()

    def log_out(self, logout: Callable[[Any], object], warm_up: int, hold: float) -> None:
        """Uses a new token, which has the longest time to live."""
        self.keep_only(self.open_session())
        self.expect(True, since=_now())
        self.wait_until_allowed(warm_up, hold)
        session = self.keep_working_session()
        self.change("logout", lambda: logout(session.token), token=session.label)

    def log_in_again(self) -> None:
        self.keep_only(None)
        self.expect(True, since=_now())
        self.open_session()

    def add_fresh_session(self) -> None:
        """A token or a connection may keep the permissions that it began with, for a time that counts from then."""
        self.keep_working_session()
        self.wait_for_first_reads(self.open_session())

    def open_session(self) -> _Session:
        """If `login` fails while a session is open, that session's token is used: some systems issue only one."""
        token, label = (self.sessions[-1].token, self.sessions[-1].label) if self.sessions else (None, 0)
        if login := self.login:
            self.logins += 1
            issued: list[object] = []
            with suppress(Exception if self.sessions else ()):
                if not _record(self.output, "login", lambda: issued.append(login()), {"user": "user", "token": self.logins}):
                    raise Denied("the login was denied")
                token, label = issued[0], self.logins
        with self.state:
            session = _Session(token, label, self.has_access)
            self.sessions.append(session)
            for node in self.nodes:
                node.turn = node.turn or session
                threading.Thread(target=self.keep_reading, args=(session, node), daemon=True).start()
                self.threads += 1
        return session

    def keep_only(self, session: _Session | None) -> None:
        with self.state:
            self.sessions = [session] if session else []
            self.state.notify_all()

    def keep_working_session(self) -> _Session:
        with self.state:
            session = max(self.sessions, key=lambda it: sum(node.outcomes.get(it) == "allowed" for node in self.nodes))
            self.keep_only(session)
            return session

    def wait_for_first_reads(self, session: _Session) -> list[bool | BaseException]:
        with self.state:
            if not self.state.wait_for(lambda: len(session.first_results) == len(self.nodes), self.timeout):
                raise GaveUp(f"a read did not return within {self.timeout} s")
            return [session.first_results[node] for node in self.nodes]

    def wait_until_allowed(self, reads: int, hold: float = 0) -> None:
        """The oldest session stays, because it shows how late the grant is."""
        self.wait_with_new_sessions(reads, hold, kept=self.sessions[:1])

    def wait_until_denied(self, reads: int, settle: float, renews: bool = False) -> float:
        """Returns the time until access had ended."""
        tokens = len({session.label for session in self.sessions})
        if renews:
            self.wait_with_new_sessions(reads * (tokens + 1), settle, kept=self.sessions[:])
        else:
            self.wait(reads * tokens, settle, lambda: False)
        return min(max(node.first for node in self.nodes), _now()) - self.changed_at

    def wait_with_new_sessions(self, reads: int, settle: float, kept: list[_Session]) -> None:
        """Opens new sessions while none is allowed. Each replaces all but the `kept` ones."""

        def needs_session() -> bool:
            now = _now()
            is_due = now - self.sessions[-1].opened_at > min(max((now - self.changed_at) / 2, 0.05), 1)
            return is_due and any(all(node.outcomes.get(it, "allowed") != "allowed" for it in self.sessions) for node in self.nodes)

        while not self.wait(reads, settle, needs_session):
            session = self.open_session()
            with self.state:
                self.sessions = [*kept, session]
                self.state.notify_all()

    def wait(self, reads: int, settle: float, is_interrupted: Callable[[], bool]) -> bool:
        """Waits until each node has made the expected decision `reads` times in a row, over `settle` seconds."""

        def pending() -> list[_Node]:
            return [node for node in self.nodes if node.count < reads or node.last - node.first < settle]

        def remaining() -> float:
            """A series that began in time may be finished."""
            starts = (node.last if node.first < self.changed_at + self.timeout else self.changed_at for node in pending())
            return min(starts) + self.timeout - _now()

        with self.state:
            self.wanted_reads = reads
            while pending():
                if remaining() <= 0:
                    outcomes = ", ".join(node.last_outcome + (f" on {node.name}" if node.name else "") for node in pending())
                    raise GaveUp(f"a change did not hold within {self.timeout} s; last reads: {outcomes}")
                if is_interrupted():
                    return False
                self.state.wait_for(lambda: not pending() or remaining() <= 0 or is_interrupted(), remaining())
            return True

    def keep_reading(self, session: _Session, node: _Node) -> None:
        """A balancer may keep each connection on one backend, so the reads rotate through several. They stay on one while
        its decision is outdated, and across a change, because the last one used is the most likely to miss it."""
        connections: list[_Connection] = []
        turns, up_to_date_since = 0, None
        while start := self.wait_for_turn(session, node):
            turns += up_to_date_since == self.changed_at < inf
            index = turns % (2 * self.backends - 1)
            if index == len(connections):
                connections.append(_Connection())
            connections[index].call(partial(self.read_once, session, node, start))
            with self.state:
                changed_at = self.changed_at
                is_up_to_date = start > changed_at and node.outcomes.get(session) != ("denied" if self.has_access else "allowed")
                up_to_date_since = changed_at if is_up_to_date else None
                # The pause grows with the delay, which keeps the range within 1 % and the history short.
                is_in_series = 0 < node.count < self.wanted_reads and node.last_outcome == ("allowed" if self.has_access else "denied")
                pause = max(_PAUSE_MIN, 0 if is_in_series else (_now() - changed_at) / 100)
                pause = min(pause, _PAUSE_MAX) if node.count else pause
                self.state.wait_for(lambda: self.changed_at != changed_at or self.new_sessions(node), pause)
                self.pass_turn(node)
        for connection in connections:
            connection.close()

    def new_sessions(self, node: _Node) -> list[_Session]:
        return [session for session in self.sessions if node not in session.first_results]

    def wait_for_turn(self, session: _Session, node: _Node) -> float | None:
        """Returns the start of the next read, which precedes all changes that the session misses once it is closed."""
        with self.state:
            self.state.wait_for(lambda: node.turn is session or session not in self.sessions)
            if session in self.sessions:
                return _now()
            if node.turn is session:
                self.pass_turn(node)
            self.threads -= 1
            self.state.notify_all()
            return None

    def pass_turn(self, node: _Node) -> None:
        """In a fixed order, a round-robin balancer could send each session to only some of its backends."""
        node.turn = random.choice(self.new_sessions(node) or self.sessions) if self.sessions else None
        self.state.notify_all()

    def read_once(self, session: _Session, node: _Node, start: float) -> None:
        arguments = ({} if node.value is None else {"node": node.value}) | ({"token": session.token} if self.login else {})
        caller: dict[str, object] = {"token": session.label} if self.login else {"user": "user"}
        line = _new_line("ask", {**caller, **_PERMISSION, "node": node.name}) | {"start": start}
        result: bool | BaseException
        try:
            result = self.read(**arguments)
            if not isinstance(result, bool):
                raise TypeError(f"read must return True or False, not {type(result).__name__}")
        except BaseException as error:  # `sys.exit` and `pytest.fail` would end only this thread.
            result = False if isinstance(error, Denied) else error
        with self.state:
            # With the lock held, a denial either is counted before the next change begins, or overlaps it.
            line["end"] = _now()
            self.reads, self.read_time = self.reads + 1, self.read_time + line["end"] - start
            session.first_results.setdefault(node, result)
            if not self.is_stopped:
                self.write_read(session, node, line, result)
            if start > self.changed_at:
                self.count_read(session, node, start, result)
            self.state.notify_all()

    def write_read(self, session: _Session, node: _Node, line: dict[str, Any], result: bool | BaseException) -> None:
        """A token that is denied despite a grant may have expired, or hold older permissions. So its denials, and those
        of newer tokens, count only once it is allowed again."""
        if result is False and self.login and session.has_access:
            node.undecided_denials.append(line)
            if not self.has_access:
                self.write_undecided_denials(node, are_real=False)
            return
        if result is True and session in node.denied_at:
            denials, node.undecided_denials = node.undecided_denials, []
            for denial in denials:
                if denial["token"] >= session.label and denial["start"] <= node.denied_at[session]:
                    _write(self.output, {**denial, "type": "fail", "error": "denied"})
                else:
                    node.undecided_denials.append(denial)
        if isinstance(result, bool):
            line.update({"type": "ok"} if result else {"type": "fail", "error": "denied"})
        _write(self.output, line)

    def write_undecided_denials(self, node: _Node, are_real: bool) -> None:
        for denial in node.undecided_denials:
            _write(self.output, {**denial, "type": "fail", "error": "denied" if are_real else "outdated-token"})
        node.undecided_denials = []

    def count_read(self, session: _Session, node: _Node, start: float, result: bool | BaseException) -> None:
        # The message of an error may hold a token.
        outcome = type(result).__name__ if isinstance(result, BaseException) else "allowed" if result else "denied"
        node.last_outcome = node.outcomes[session] = outcome
        self.has_access_come_back |= result is True and not self.has_access and session in node.denied_at
        if result is False:
            node.denied_at[session] = start
        # A session that stays denied does not interrupt a series of allowed reads.
        elif result is True and (node.denied_at.pop(session, None) or not self.has_access):
            node.count, node.first = 0, inf
        if result is self.has_access:
            node.count, node.first, node.last = node.count + 1, min(node.first, start), start
        elif result is True:
            self.longest_delay = max(self.longest_delay, start - self.changed_at)
