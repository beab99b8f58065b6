'use strict';
// The cluster under test, with auth enabled. alice can read and write the keys that the tests use; bob has no
// permissions.

const { basename } = require('node:path');
const { Etcd3 } = require('etcd3');

const isEtcd = basename(process.env.SERVER) === 'etcd';
const hosts = process.env.ENDPOINTS.split(',');

const open = [];

/** Returns a client for all members. The client is anonymous if no user name is given. */
function client(username, password = `${username}pw`) {
  const made = new Etcd3({ hosts, auth: username && { username, password } });
  open.push(made);
  return made;
}

async function guard() {
  const anyone = client();
  for (const name of ['root', 'alice', 'bob']) await anyone.user(name).create(`${name}pw`);
  for (const name of ['root', 'app']) await anyone.role(name).create();
  // The client stores the candidates of every election under `election/`.
  for (const prefix of ['app/', 'election/app/']) {
    await anyone.role('app').grant({ permission: 'Readwrite', range: anyone.range({ prefix }) });
  }
  await anyone.user('root').addRole('root');
  await anyone.user('alice').addRole('app');
  await anyone.auth.authEnable();
}

function close() {
  for (const each of open) each.close();
}

module.exports = { client, guard, close, isEtcd };
