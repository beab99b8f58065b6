'use strict';
// The watcher of Node's `etcd3` for table.py, which describes the arguments and output.

const { once } = require('node:events');
const { Etcd3 } = require('etcd3');

const [hosts, count] = process.argv.slice(2);
const start = once(process.stdin, 'data');
process.stdin.on('end', () => process.exit());

async function watch(number) {
  const client = new Etcd3({ hosts, auth: { username: 'app', password: 'app' } });
  let next = Number((await client.get('key').exec()).header.revision) + 1;
  console.log(`${number} ready`);
  await start;
  for (;;) {
    const watcher = client.watch().key('key').startRevision(String(next)).watcher();
    watcher.on('put', (kv) => {
      console.log(`${number} ${kv.value}`);
      next = Number(kv.mod_revision) + 1;
    });
    await once(watcher, 'error');
    console.log(`${number} ended`);
    // The client logs in again only for a call that is no stream.
    await client.get('key').exec();
  }
}

for (let number = 0; number < count; number++) watch(number);
