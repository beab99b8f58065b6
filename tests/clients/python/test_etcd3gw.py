"""Tests etcd3gw, which uses JSON over HTTP. It has no auth support, so the tests log in and set the token header."""

import json
import unittest

from etcd3gw import Etcd3Client
from etcd3gw.exceptions import Etcd3Exception

import cluster

DENIED = ("Forbidden", 7, "etcdserver: permission denied")


def log_in(name: str, password: str) -> Etcd3Client:
    client = cluster.anonymous_client()
    response = client.post(client.get_url("/auth/authenticate"), json={"name": name, "password": password})
    client.session.headers["Authorization"] = response["token"]
    return client


def setUpModule():
    cluster.enable_auth()


class Etcd3gw(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.alice = log_in("alice", "alicepw")
        cls.bob = log_in("bob", "bobpw")

    def assert_fails(self, expected, call, *args, **kwargs):
        """Asserts that the call fails with the expected HTTP status, gRPC code and message."""
        with self.assertRaises(Etcd3Exception) as caught:
            call(*args, **kwargs)
        (status,) = caught.exception.args
        body = json.loads(caught.exception.detail_text)
        self.assertEqual((status, body["code"], body["message"]), expected)

    def test_login(self):
        wrong = ("Bad Request", 3, "etcdserver: authentication failed, invalid user ID or password")
        self.assert_fails(wrong, log_in, "alice", "bobpw")
        self.assert_fails(wrong, log_in, "carol", "carolpw")
        client = cluster.anonymous_client()
        self.assert_fails(("Bad Request", 3, "etcdserver: user name is empty"), client.get, "app/x")
        client.session.headers["Authorization"] = "made-up.1"
        self.assert_fails(("Unauthorized", 16, "etcdserver: invalid auth token"), client.get, "app/x")

    def test_password_change_invalidates_token(self):
        root = log_in("root", "rootpw")
        dora = {"name": "dora", "password": "dorapw"}
        root.post(root.get_url("/auth/user/add"), json=dora)
        client = log_in(**dora)
        client.lease(ttl=60).revoke()
        root.post(root.get_url("/auth/user/changepw"), json=dora)
        self.assert_fails(("Unauthorized", 16, "etcdserver: invalid auth token"), client.lease)
        log_in(**dora).lease(ttl=60).revoke()

    def test_keys(self):
        self.alice.put("app/keys/1", "one")
        self.alice.put("app/keys/2", b"\x00\xff")
        ((value, metadata),) = self.alice.get("app/keys/1", metadata=True)
        self.assertEqual((value, metadata["key"], metadata["version"]), (b"one", b"app/keys/1", "1"))
        found = self.alice.get_prefix("app/keys/", sort_order="descend", sort_target="key")
        self.assertEqual([value for value, _ in found], [b"\x00\xff", b"one"])
        self.assertFalse(self.alice.create("app/keys/1", "again"))
        self.assertFalse(self.alice.replace("app/keys/1", "two", "three"))
        self.assertTrue(self.alice.replace("app/keys/1", "one", "two"))
        self.assertEqual(self.alice.get("app/keys/1"), [b"two"])
        self.assertTrue(self.alice.delete_prefix("app/keys/"))
        self.assertFalse(self.alice.delete("app/keys/1"))
        self.assertEqual(self.alice.get("app/keys/1"), [])

    def test_requests_without_permission_are_denied(self):
        for call in [self.bob.get, self.bob.get_prefix, self.bob.delete]:
            self.assert_fails(DENIED, call, "app/x")
        self.assert_fails(DENIED, self.bob.put, "app/x", "1")
        self.assert_fails(DENIED, self.bob.create, "app/x", "1")
        self.assert_fails(DENIED, self.bob.lock("app/x").acquire)
        self.assert_fails(DENIED, self.alice.put, "apq", "1")
        self.assert_fails(DENIED, self.alice.get, "app", range_end="app0")

    def test_watch(self):
        events, cancel = self.alice.watch_prefix("app/watched/")
        self.alice.put("app/watched/1", "one")
        self.alice.delete("app/watched/1")
        put, deleted = next(events), next(events)
        cancel()
        self.assertEqual((put.get("type"), put["kv"]["key"], put["kv"]["value"]), (None, b"app/watched/1", b"one"))
        self.assertEqual((deleted["type"], deleted["kv"]["key"]), ("DELETE", b"app/watched/1"))
        revision = int(put["kv"]["mod_revision"])
        self.assertEqual(int(deleted["kv"]["mod_revision"]), revision + 1)
        again = self.alice.watch_once("app/watched/1", timeout=30, start_revision=revision)
        self.assertEqual(again["kv"]["value"], b"one")

    def test_watch_without_permission_is_denied(self):
        """etcd3gw discards the response that cancels the watch, so the test uses its HTTP session directly."""
        body = {"create_request": {"key": cluster.encoded("app/x")}}
        with self.bob.session.post(self.bob.get_url("/watch"), json=body, stream=True, timeout=30) as response:
            result = json.loads(next(response.iter_lines()))["result"]
        self.assertTrue(result["created"] and result["canceled"])
        self.assertIn("etcdserver: permission denied", result["cancel_reason"])

    def test_lease(self):
        lease = self.alice.lease(ttl=600)
        self.alice.put("app/leased", "1", lease=lease)
        self.assertEqual(lease.keys(), [b"app/leased"])
        self.assertIn(lease.ttl(), range(500, 601))
        self.assertEqual(lease.refresh(), 600)
        self.assert_fails(DENIED, self.bob.put, "app/leased", "2", lease=lease)
        lease.revoke()
        self.assertEqual(self.alice.get("app/leased"), [])
        self.assertEqual((lease.ttl(), lease.refresh()), (-1, -1))

    def test_lock(self):
        with self.alice.lock("app/door") as lock:
            self.assertTrue(lock.is_acquired())
            self.assertFalse(self.alice.lock("app/door").acquire())
            self.assertEqual(lock.refresh(), 30)
        self.assertFalse(lock.is_acquired())
        self.assertTrue(self.alice.lock("app/door").acquire())
