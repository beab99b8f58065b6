"""Polls the PostgreSQL servers continuously and records whether two of them were ever primary at the same time."""

import threading

import psycopg

from node import Node


class PrimaryMonitor:
    def __init__(self, nodes: list[Node]):
        self.nodes = nodes
        self.connections: dict[str, psycopg.Connection] = {}
        self.polls = 0
        self.violation: str | None = None
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.poll, daemon=True)
        self.thread.start()

    def is_primary(self, node: Node) -> bool:
        """Whether the node accepts writes. A node that does not respond cannot acknowledge any, so it is not primary."""
        try:
            if node.name not in self.connections:
                self.connections[node.name] = node.connect()
            return not self.connections[node.name].execute("SELECT pg_is_in_recovery()").fetchone()[0]
        except psycopg.Error:
            self.connections.pop(node.name, None)
            return False

    def poll(self) -> None:
        # Query the first node again after the second. If it was primary both times, it was also primary in between.
        while not self.stopping.wait(0.02):
            first, second = self.nodes
            if self.is_primary(first) and self.is_primary(second) and self.is_primary(first):
                self.violation = f"{first.name} and {second.name} were primary at the same time"
            self.polls += 1

    def finish(self) -> None:
        self.stopping.set()
        self.thread.join()
        for connection in self.connections.values():
            connection.close()
        assert self.violation is None, self.violation
        assert self.polls > 100, f"the nodes were polled only {self.polls} times"
