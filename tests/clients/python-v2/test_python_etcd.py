"""Tests keys, watches, users and roles of the v2 API with python-etcd, connected to all members of a cluster."""

import os
import threading
import unittest
from urllib.parse import urlsplit

import etcd
from etcd.auth import Auth, EtcdRole, EtcdUser

MEMBERS = [urlsplit(url) for url in os.environ["ENDPOINTS"].split(",")]


def client(**options) -> etcd.Client:
    hosts = tuple((member.hostname, member.port) for member in MEMBERS)
    return etcd.Client(host=hosts, allow_reconnect=True, **options)


class Keys(unittest.TestCase):
    def setUp(self):
        self.client = client()

    def test_set_get_and_delete(self):
        created = self.client.write("/app/x", "one")
        self.assertTrue(created.newKey)
        self.assertEqual(self.client.read("/app/x").value, "one")
        changed = self.client.set("/app/x", "two")
        self.assertEqual((changed.value, changed._prev_node.value), ("two", "one"))
        self.client.delete("/app/x")
        with self.assertRaises(etcd.EtcdKeyNotFound):
            self.client.read("/app/x")

    def test_conditional_writes(self):
        self.client.write("/app/cas", "one", prevExist=False)
        with self.assertRaises(etcd.EtcdAlreadyExist):
            self.client.write("/app/cas", "two", prevExist=False)
        with self.assertRaises(etcd.EtcdCompareFailed):
            self.client.test_and_set("/app/cas", "two", "other")
        current = self.client.test_and_set("/app/cas", "two", "one")
        current.value = "three"
        self.assertEqual(self.client.update(current).value, "three")

    def test_list(self):
        for name in ["b", "a", "deep/c", "_hidden"]:
            self.client.write(f"/list/{name}", name)
        level = self.client.read("/list", sorted=True)
        self.assertEqual([child.key for child in level.children], ["/list/a", "/list/b", "/list/deep"])
        leaves = self.client.read("/list", recursive=True, sorted=True).leaves
        self.assertEqual([leaf.value for leaf in leaves], ["a", "b", "deep/c"])
        with self.assertRaises(etcd.EtcdNotFile):
            self.client.write("/list/deep", "a value")

    def test_in_order_keys_sort_by_creation(self):
        names = [self.client.write("/queue", value, append=True).key for value in ["one", "two"]]
        self.assertEqual(names, sorted(names))
        queue = self.client.read("/queue", sorted=True).children
        self.assertEqual([job.value for job in queue], ["one", "two"])

    def test_time_to_live(self):
        self.assertEqual(self.client.write("/app/ttl", "soon", ttl=100).ttl, 100)
        self.client.refresh("/app/ttl", ttl=1)
        expired = self.client.watch("/app/ttl", timeout=20)
        self.assertEqual(expired.action, "expire")

    def test_watch(self):
        before = self.client.write("/watch/x", "old")
        later = threading.Timer(0.5, lambda: client().write("/watch/y", "new"))
        later.start()
        event = self.client.watch("/watch", index=before.modifiedIndex + 1, recursive=True, timeout=20)
        self.assertEqual((event.key, event.value), ("/watch/y", "new"))
        later.join()
        event = self.client.read("/watch", wait=True, recursive=True, waitIndex=before.modifiedIndex)
        self.assertEqual(event.value, "old")

    def test_members(self):
        self.assertEqual(len(self.client.machines), len(MEMBERS))
        self.assertEqual(len(self.client.members), len(MEMBERS))
        self.assertIn(self.client.leader["name"], {"n1", "n2", "n3"})
        self.assertIn(self.client.stats["state"], {"StateLeader", "StateFollower"})
        self.assertGreaterEqual(self.client.store_stats["getsSuccess"], 0)

    def test_lock(self):
        lock = etcd.Lock(self.client, "door")
        self.assertTrue(lock.acquire(lock_ttl=30))
        other = etcd.Lock(client(), "door")
        self.assertFalse(other.acquire(blocking=False))
        lock.release()
        self.assertTrue(other.acquire(blocking=True, timeout=20))
        other.release()


class Users(unittest.TestCase):
    """Tests users and roles. Disables auth again at the end, because the other tests use anonymous clients."""

    def test_users_and_roles(self):
        admin = client(username="root", password="rootpw", allow_redirect=True)
        root = EtcdUser(admin, "root")
        root.password = "rootpw"
        root.write()
        role = EtcdRole(admin, "app")
        role.grant("/guarded/*", "RW")
        role.grant("/shown", "R")
        role.write()
        alice = EtcdUser(admin, "alice")
        alice.password = "alicepw"
        alice.roles = ["app"]
        alice.write()
        bob = EtcdUser(admin, "bob")
        bob.password = "bobpw"
        bob.write()
        self.assertEqual(bob.roles, set())
        admin.write("/shown", "value")
        auth = Auth(admin)
        auth.active = True
        try:
            self.assertTrue(auth.active)
            self.check_permissions(admin)
        finally:
            auth.active = False

    def check_permissions(self, admin: etcd.Client):
        alice = client(username="alice", password="alicepw")
        self.assertEqual(alice.write("/guarded/x", "hers").value, "hers")
        self.assertEqual(alice.read("/shown").value, "value")
        for denied_call in [
            lambda: alice.write("/shown", "hers"),
            lambda: client(username="alice", password="wrong").read("/shown"),
            lambda: EtcdUser(alice, "alice").read(),
        ]:
            with self.assertRaises(etcd.EtcdInsufficientPermissions):
                denied_call()
        self.assertEqual(EtcdUser(admin, "root").names[0]["user"], "alice")
        role = EtcdRole(admin, "app")
        role.read()
        self.assertEqual(role.acls, {"/guarded/*": "RW", "/shown": "R"})
        role.revoke("/shown", "R")
        role.write()
        # The revocation must take effect immediately on every member.
        for member in MEMBERS:
            member_client = etcd.Client(host=member.hostname, port=member.port, username="alice", password="alicepw")
            with self.assertRaises(etcd.EtcdInsufficientPermissions):
                member_client.read("/shown")


if __name__ == "__main__":
    unittest.main()
