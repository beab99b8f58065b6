'use strict';
// The cluster under test, with auth enabled. alice can read and write the keys that the tests use; bob has no
// permissions.

const { Etcd3 } = require('etcd3');

const hosts = process.env.ENDPOINTS.split(',');

const clients = [];

/** Returns a client for all members. The client is anonymous if no user name is given. */
function client(username, password = `${username}pw`) {
  const created = new Etcd3({ hosts, auth: username && { username, password } });
  clients.push(created);
  return created;
}

async function enableAuth() {
  const anonymous = client();
  for (const name of ['root', 'alice', 'bob']) await anonymous.user(name).create(`${name}pw`);
  for (const name of ['root', 'app']) await anonymous.role(name).create();
  // The client stores the candidates of every election under `election/`.
  for (const prefix of ['app/', 'election/app/']) {
    await anonymous.role('app').grant({ permission: 'Readwrite', range: anonymous.range({ prefix }) });
  }
  await anonymous.user('root').addRole('root');
  await anonymous.user('alice').addRole('app');
  await anonymous.auth.authEnable();
}

function close() {
  for (const each of clients) each.close();
}

module.exports = { client, enableAuth, close };
