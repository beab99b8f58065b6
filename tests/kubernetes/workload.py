"""A writer that creates ConfigMaps with consecutive numbers, and a watcher that checks the events for them."""

import http.client
import json
import threading
import time

from control_plane import ControlPlane, check

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
SELECTED = f"{CONFIG_MAPS}?labelSelector=numbered"


def config_map(name: str, value: str, labels: dict) -> dict:
    return {"metadata": {"name": name, "labels": labels}, "data": {"value": value}}


class Workload:
    """Runs the writer and the watcher in threads of their own."""

    def __init__(self, plane: ControlPlane):
        self.plane = plane
        # The numbers of ConfigMaps that are acknowledged, and that the watcher knows of.
        self.written = self.seen = 0
        self.events = self.lists = 0
        self.error = None
        self.stopping, self.stopping_watch = threading.Event(), threading.Event()
        self.writer, self.watcher = (self.start(task) for task in [self.write, self.watch])

    def start(self, task) -> threading.Thread:
        def guarded():
            try:
                task()
            except Exception as error:
                self.error = error

        thread = threading.Thread(target=guarded, daemon=True)
        thread.start()
        return thread

    def wait_until(self, what: str, condition) -> None:
        self.plane.wait_until(what, lambda: self.error or condition())
        if self.error:
            raise self.error

    def wait_for_progress(self) -> None:
        written, events = self.written + 20, self.events + 20
        self.wait_until("writes and events continue", lambda: self.written >= written and self.events >= events)

    def stop(self) -> None:
        """Stops the writer, and waits until the watcher has seen every write."""
        self.stopping.set()
        self.wait_until("the last write returns", lambda: not self.writer.is_alive())
        self.wait_until("the watcher has seen every write", lambda: self.seen == self.written)
        self.stopping_watch.set()
        self.wait_until("the watch ends", lambda: not self.watcher.is_alive())

    def write(self) -> None:
        # After a write with an unknown outcome, the same ConfigMap is created again, and may then exist already.
        is_unknown = False
        while is_unknown or not self.stopping.is_set():
            body = config_map(f"n{self.written:06}", str(self.written), {"numbered": "yes"})
            status, response = self.plane.request("POST", CONFIG_MAPS, body)
            is_created = status == 201 or (status == 409 and is_unknown)
            is_unknown = status in (0, 429) or status >= 500
            check(is_created or is_unknown, f"creating ConfigMap {self.written} failed: {response}")
            self.written += is_created
            time.sleep(0.02)

    def watch(self) -> None:
        """Follows the ConfigMaps as an informer does: it lists them again only if its version has expired."""
        version = None
        while not self.stopping_watch.is_set():
            version = self.follow(version) if version else self.relist()

    def relist(self):
        acknowledged = max(self.written, self.seen)
        status, response = self.plane.request("GET", SELECTED)
        if status != 200:
            time.sleep(0.25)
            return None
        numbers = [int(item["data"]["value"]) for item in response["items"]]
        check(numbers == list(range(len(numbers))), f"a list has a gap: {numbers}")
        check(len(numbers) >= acknowledged, f"a list has {len(numbers)} of {acknowledged} acknowledged ConfigMaps")
        self.seen, self.lists = len(numbers), self.lists + 1
        return response["metadata"]["resourceVersion"]

    def follow(self, version: str):
        """Checks the events of one watch request. Returns the version to resume from, or None if it has expired."""
        connection = self.plane.connect()
        try:
            connection.request("GET", f"{SELECTED}&watch=1&timeoutSeconds=5&resourceVersion={version}")
            response = connection.getresponse()
            if response.status != 200:
                return None
            for line in response:
                event = json.loads(line)
                if event["type"] == "ERROR":
                    return None
                found = (event["type"], event["object"]["data"]["value"])
                check(found == ("ADDED", str(self.seen)), f"expected the creation of {self.seen}, but got {found}")
                version = event["object"]["metadata"]["resourceVersion"]
                self.seen, self.events = self.seen + 1, self.events + 1
        except (OSError, http.client.HTTPException):
            time.sleep(0.25)
        finally:
            connection.close()
        return version
