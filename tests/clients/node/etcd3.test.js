'use strict';

const assert = require('node:assert/strict');
const { execFileSync } = require('node:child_process');
const { once } = require('node:events');
const { after, before, test } = require('node:test');
const {
  EtcdAuthenticationFailedError,
  EtcdLeaseInvalidError,
  EtcdLockFailedError,
  EtcdPermissionDeniedError,
  GRPCInvalidArgumentError,
} = require('etcd3');
const cluster = require('./cluster');

let alice;
let bob;

before(async () => {
  await cluster.enableAuth();
  alice = cluster.client('alice');
  bob = cluster.client('bob');
});
after(cluster.close);

/** Returns a validator that asserts the class and the message of an error. */
const expectError = (kind, text) => (error) => {
  assert.deepEqual([error.constructor, error.message], [kind, text]);
  return true;
};
const denied = expectError(EtcdPermissionDeniedError, '7 PERMISSION_DENIED: etcdserver: permission denied');

test('login', async () => {
  const wrong = '3 INVALID_ARGUMENT: etcdserver: authentication failed, invalid user ID or password';
  for (const client of [cluster.client('alice', 'bobpw'), cluster.client('carol')]) {
    await assert.rejects(client.get('app/x'), expectError(EtcdAuthenticationFailedError, wrong));
  }
  const empty = expectError(GRPCInvalidArgumentError, '3 INVALID_ARGUMENT: etcdserver: user name is empty');
  await assert.rejects(cluster.client().get('app/x'), empty);
});

test('keys', async () => {
  const keys = alice.namespace('app/keys/');
  await keys.put('1').value('one');
  await keys.put('2').value(Buffer.from([0, 255]));
  assert.equal(await keys.get('1'), 'one');
  assert.deepEqual(await keys.get('2').buffer(), Buffer.from([0, 255]));
  assert.deepEqual(await keys.getAll().sort('Key', 'Descend').keys(), ['2', '1']);
  const swap = () => keys.if('1', 'Value', '==', 'one').then(keys.put('1').value('two')).else(keys.get('1')).commit();
  assert.equal((await swap()).succeeded, true);
  const late = await swap();
  assert.equal(late.succeeded, false);
  assert.equal(late.responses[0].response_range.kvs[0].value.toString(), 'two');
  assert.equal((await keys.delete().all()).deleted, '2');
  assert.equal(await keys.get('1'), null);
});

test('requests without permission are denied', async () => {
  await assert.rejects(bob.get('app/x'), denied);
  await assert.rejects(bob.put('app/x').value('1'), denied);
  await assert.rejects(bob.delete().key('app/x'), denied);
  const lock = bob.lock('app/x');
  await assert.rejects(lock.acquire(), denied);
  await lock.release();
  await assert.rejects(bob.election('app').campaign('bob').wait(), denied);
  await assert.rejects(alice.put('apq').value('1'), denied);
  await assert.rejects(alice.getAll(), denied);
  const text = 'Watcher canceled: rpc error: code = PermissionDenied desc = etcdserver: permission denied';
  await assert.rejects(bob.watch().key('app/x').create(), expectError(EtcdPermissionDeniedError, text));
});

test('watch', async () => {
  const watcher = await alice.watch().prefix('app/watched/').withPreviousKV().create();
  const put = once(watcher, 'put');
  const deleted = once(watcher, 'delete');
  await alice.put('app/watched/1').value('one');
  await alice.delete().key('app/watched/1');
  const [kv] = await put;
  assert.deepEqual([kv.key.toString(), kv.value.toString()], ['app/watched/1', 'one']);
  const [, before] = await deleted;
  assert.equal(before.value.toString(), 'one');
  await watcher.cancel();
});

test('lease', async () => {
  const lease = alice.lease(600);
  await lease.put('app/leased').value('1');
  assert.equal((await lease.keepaliveOnce()).TTL, '600');
  const { keys } = await alice.leaseClient.leaseTimeToLive({ ID: await lease.grant(), keys: true });
  assert.deepEqual(keys.map(String), ['app/leased']);
  await lease.revoke();
  assert.equal(await alice.get('app/leased'), null);
  await assert.rejects(lease.put('app/leased').value('2'), EtcdLeaseInvalidError);
});

test('lease expiry deletes the attached keys', async () => {
  const watcher = await alice.watch().key('app/short').create();
  const deleted = once(watcher, 'delete');
  await alice.lease(1, { autoKeepAlive: false }).put('app/short').value('1');
  await deleted;
  await watcher.cancel();
});

test('lock', async () => {
  const order = [];
  await alice.lock('app/door').do(async () => {
    const taken = expectError(EtcdLockFailedError, 'Failed to acquire a lock on app/door');
    await assert.rejects(alice.lock('app/door').acquire(), taken);
    order.push('first');
  });
  await alice.lock('app/door').do(() => order.push('second'));
  assert.deepEqual(order, ['first', 'second']);
});

test('election', async () => {
  const election = alice.election('app');
  const waitForLeader = async (observer, value) => {
    while (observer.leader() !== value) await once(observer, 'change');
  };
  const first = await election.campaign('first').wait();
  const observer = await election.observe();
  await waitForLeader(observer, 'first');
  await first.proclaim('still first');
  await waitForLeader(observer, 'still first');
  const second = election.campaign('second').wait();
  await first.resign();
  await waitForLeader(observer, 'second');
  assert.equal(await election.leader(), 'second');
  await (await second).resign();
  await observer.cancel();
});

test('the client fails over when a member is killed', async () => {
  const watcher = await alice.watch().prefix('app/after/').create();
  const seen = [];
  const last = new Promise((resolve) => {
    watcher.on('put', (kv) => {
      seen.push(kv.value.toString());
      if (seen.length === 20) resolve();
    });
  });
  execFileSync(process.env.MEMBERS, ['kill', process.env.CLUSTER, 'n1']);
  const values = Array.from({ length: 20 }, (_, number) => `${number}`);
  for (const value of values) await alice.put(`app/after/${value}`).value(value);
  await last;
  assert.deepEqual(seen, values);
  await watcher.cancel();
});
