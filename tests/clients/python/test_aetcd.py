"""Tests aetcd, an asyncio gRPC client that is derived from python-etcd3 and supports current protobuf releases."""

import asyncio
import unittest

import aetcd
from aetcd.exceptions import ClientError, InvalidArgumentError
from grpc import StatusCode

import cluster

DENIED = (ClientError, StatusCode.PERMISSION_DENIED, "etcdserver: permission denied")


def setUpModule():
    cluster.enable_auth()


class Aetcd(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        self.alice = await self.log_in("alice", "alicepw")
        self.bob = await self.log_in("bob", "bobpw")

    async def log_in(self, name: str | None, password: str | None) -> aetcd.Client:
        member = cluster.MEMBERS[0]
        client = aetcd.Client(member.hostname, member.port, name, password, timeout=30)
        self.addAsyncCleanup(client.close)
        await client.connect()
        return client

    async def assert_fails(self, expected, call):
        """Asserts that the call fails with the expected exception type, status code and message."""
        with self.assertRaises(ClientError) as caught:
            await call
        error = caught.exception
        self.assertEqual((type(error), error.__cause__.code(), str(error)), expected)

    async def test_login(self):
        text = "etcdserver: authentication failed, invalid user ID or password"
        wrong = (InvalidArgumentError, StatusCode.INVALID_ARGUMENT, text)
        await self.assert_fails(wrong, self.log_in("alice", "bobpw"))
        await self.assert_fails(wrong, self.log_in("carol", "carolpw"))
        anonymous = await self.log_in(None, None)
        empty = (InvalidArgumentError, StatusCode.INVALID_ARGUMENT, "etcdserver: user name is empty")
        await self.assert_fails(empty, anonymous.get(b"app/x"))

    async def test_keys(self):
        await self.alice.put(b"app/many/1", b"one")
        put = await self.alice.put(b"app/many/1", b"two", prev_kv=True)
        self.assertEqual(put.prev_kv.value, b"one")
        got = await self.alice.get(b"app/many/1")
        self.assertEqual((got.value, got.version, got.mod_revision), (b"two", 2, put.header.revision))
        await self.alice.put(b"app/many/2", b"three")
        found = await self.alice.get_prefix(b"app/many/", sort_order="descend")
        self.assertEqual([each.value for each in found], [b"three", b"two"])
        self.assertTrue(await self.alice.replace(b"app/many/1", b"two", b"four"))
        self.assertFalse(await self.alice.replace(b"app/many/1", b"two", b"five"))
        self.assertEqual((await self.alice.delete_prefix(b"app/many/")).deleted, 2)
        self.assertIsNone(await self.alice.get(b"app/many/1"))

    async def test_requests_without_permission_are_denied(self):
        await self.assert_fails(DENIED, self.bob.get(b"app/x"))
        await self.assert_fails(DENIED, self.bob.get_prefix(b"app/"))
        await self.assert_fails(DENIED, self.bob.put(b"app/x", b"1"))
        await self.assert_fails(DENIED, self.bob.delete(b"app/x"))
        await self.assert_fails(DENIED, self.bob.lock(b"app/x").acquire())
        await self.assert_fails(DENIED, self.alice.put(b"apq", b"1"))
        await self.assert_fails(DENIED, self.alice.get_all())

    async def test_watch(self):
        watch = await self.alice.watch_prefix(b"app/seen/", prev_kv=True)
        await self.alice.put(b"app/seen/1", b"one")
        await self.alice.delete(b"app/seen/1")
        events = aiter(watch)
        put, deleted = await anext(events), await anext(events)
        await watch.cancel()
        self.assertEqual((put.kind, put.kv.key, put.kv.value), ("PUT", b"app/seen/1", b"one"))
        self.assertEqual((deleted.kind, deleted.kv.key, deleted.prev_kv.value), ("DELETE", b"app/seen/1", b"one"))

    async def test_lease(self):
        lease = await self.alice.lease(600)
        await self.alice.put(b"app/lent", b"1", lease=lease)
        self.assertEqual(list(await lease.keys()), [b"app/lent"])
        self.assertIn(await lease.remaining_ttl(), range(500, 601))
        self.assertEqual((await lease.refresh()).TTL, 600)
        await self.assert_fails(DENIED, self.bob.put(b"app/lent", b"2", lease=lease))
        await lease.revoke()
        self.assertIsNone(await self.alice.get(b"app/lent"))

    async def test_lock(self):
        holder, waiter = self.alice.lock(b"app/gate"), self.alice.lock(b"app/gate")
        self.assertTrue(await holder.acquire())
        self.assertFalse(await waiter.acquire(timeout=0))
        waiting = asyncio.create_task(waiter.acquire(timeout=30))
        self.assertTrue(await holder.is_acquired())
        self.assertTrue(await holder.release())
        self.assertTrue(await waiting)
        self.assertEqual((await holder.is_acquired(), await waiter.is_acquired()), (False, True))
