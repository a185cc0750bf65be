/** Plants a hot key, a slow script and refused clients on a cluster with users, and finds each with one command. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { after, before, test } from 'node:test';
import type { Top } from '#dist/api/http/top.js';
import type { ExplainedRequest } from '#dist/server/cluster/slow-requests.js';
import { kvraftIn } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster } from '../../support/processes.ts';
import { RawRedis } from '../../support/server/protocols/redis/redis.ts';

const PASSWORD = 'correct-horse-battery';
const SCRIPT = "local n = 0 for i = 1, 3000000 do n = n + i end return redis.call('set', KEYS[1], n)";
const SHA = createHash('sha1').update(SCRIPT).digest('hex');
const SESSION_ID = 'Zk3v9Qx7LmP2aB8cD4eF';

const ports = await freePorts(6);
const clients: RawRedis[] = [];
let cluster: ProcessCluster;

async function run(user: string | null, command: string): Promise<string> {
  const env = user === null ? {} : { KVRAFT_USER: user, KVRAFT_PASSWORD: PASSWORD };
  const args = [...command.split(' '), '--config', cluster.configFile];
  const { code, stdout, stderr } = await kvraftIn({ env, input: `${PASSWORD}\n` }, ...args);
  assert.equal(code, 0, `${command}: ${stderr}`);
  return stdout;
}

async function redis(server: number, user: string, name = ''): Promise<RawRedis> {
  const client = new RawRedis(ports[server] as number);
  clients.push(client);
  await client.expect([['AUTH', user, PASSWORD], '+OK'], [['CLIENT', 'SETNAME', name], '+OK']);
  return client;
}

const http = (user: string, path: string, init: RequestInit = {}): Promise<Response> =>
  fetch(`http://127.0.0.1:${ports[3]}${path}`, {
    ...init,
    headers: { authorization: `Basic ${btoa(`${user}:${PASSWORD}`)}` },
  });

before(async () => {
  cluster = await ProcessCluster.create(3, {}, (id) => ({ RedisPort: ports[id], HttpPort: ports[3 + id] }));
  cluster.startAll();
  await cluster.up();
  await cluster.leader();
  await run(null, 'role set shop --write redis/');
  await run(null, 'role set blog --write redis/0/blog:');
  for (const [user, role] of Object.entries({ ada: 'admin', shop: 'shop', blog: 'blog' }))
    await run(null, `user add ${user} --role ${role}`);
  await run(null, 'quota set redis/0/mail: --keys 1');
  await run('ada', 'auth on');

  const gets = Array.from(
    { length: 400 },
    (_, at) => `GET ${at % 2 === 0 ? 'product:42' : `product:x${at}`}`,
  );
  for (const server of cluster.ids) {
    const web = await redis(server, 'shop', 'web');
    await web.expect(['SELECT 2', '+OK'], ...gets.map((get) => [get, '$-1'] as const));
  }
  const reports = await redis(1, 'shop', 'reports');
  await reports.expect(
    ['SET innocent 1', '+OK'],
    [['EVAL', SCRIPT, '1', 'report:daily'], '+OK'],
    [`GET sess:${SESSION_ID}`, '$-1'],
  );
  const fill = "for i = 1, 30000 do redis.call('rpush', KEYS[1], i * 7919 % 10007) end";
  await reports.call(['EVAL', fill, '1', 'catalog']);
  assert.match(await reports.call('SORT_RO catalog ALPHA LIMIT 0 1'), /^\*1 /);
  const mailer = await redis(2, 'shop', 'mailer');
  await mailer.expect(['SET mail:1 a', '+OK'], ['SET mail:2 a', /^-OOM/], ['SET mail:3 a', /^-OOM/]);
  const blog = await redis(0, 'blog');
  await blog.expect(['GET blog:1', '$-1'], ['SET orders:1 a', /^-NOPERM/]);
  const scripted = await redis(2, 'blog', 'feed');
  assert.match(await scripted.call(['EVAL', "return redis.call('get', 'orders:2')", '0']), /^-/);
  assert.ok((await http('ada', '/v1/keys/flag', { method: 'PUT', body: 'on' })).ok);
});

after(async () => {
  for (const client of clients) client[Symbol.dispose]();
  await cluster[Symbol.asyncDispose]();
});

test('top shows the hot key, the slow script and the refused clients of all servers', async () => {
  const text = await run('ada', 'top');
  assert.match(text, /KEY\n.* \[db 2\] product:42\n/);
  assert.match(text, /PREFIX\n +(19|20|21) .* \[db 2\] product:\n/);
  assert.match(text, /CLIENT\n +(19|20|21) .* web \(user shop, redis 127\.0\.0\.1\)\n/);
  assert.match(text, /2 +storageQuota +mailer \(user shop, redis 127\.0\.0\.1\) +set \[db 0\] mail:3,/);
  assert.match(text, /1 +permission +user blog, redis 127\.0\.0\.1 +set \[db 0\] orders:1,/);
  assert.match(text, /1 +permission +feed \(user blog, .*\) +eval \[db 0\] orders:2,/);

  const json = await run('ada', 'top --json --sort time --limit 500');
  const { commands, keys } = JSON.parse(json) as Top;
  assert.ok(commands.some(({ script, busyMsPerSecond }) => script === SHA && busyMsPerSecond > 0.1));
  assert.ok(commands.some(({ protocol, command }) => protocol === 'http' && command === 'set'));
  assert.ok(keys.some(({ key, database }) => key === 'report:daily' && database === 0));
  for (const secret of [PASSWORD, SESSION_ID]) assert.ok(!json.includes(secret));
});

test('slow-requests, its route, SLOWLOG and LATENCY name the slow script, not the first write of its batch', async () => {
  const text = await run(null, 'slow-requests');
  assert.match(
    text,
    new RegExp(String.raw`s +eval ${SHA} \[db 0\] report:daily +reports \(user shop, redis`),
  );

  const { requests } = (await (await http('ada', '/v1/cluster/slow')).json()) as {
    requests: ExplainedRequest[];
  };
  assert.ok(
    requests.some(({ kind, operation, key }) => `${kind} ${operation} ${key}` === 'read sort_ro catalog'),
  );
  const slow = requests.find(({ script }) => script === SHA);
  assert.deepEqual(
    [slow?.operation, slow?.key, slow?.database, slow?.client],
    ['eval', 'report%3Adaily', 0, { name: 'reports', user: 'shop', address: '127.0.0.1', protocol: 'redis' }],
  );

  const admin = await redis(0, 'ada');
  await admin.expect(
    ['SLOWLOG GET -1', /EVAL .* report:daily \$\d+ 127\.0\.0\.1:\d+ \$19 reports \(user shop\)/],
    ['LATENCY LATEST', /^\*1 \*6 \$7 command :/],
  );
});

test('a restricted user sees nothing of other users', async () => {
  const top = JSON.parse(await run('blog', 'top --json --limit 500')) as Top;
  assert.deepEqual(new Set([...top.clients, ...top.refusals].map(({ user }) => user)), new Set(['blog']));
  assert.deepEqual(
    top.keys.map(({ key }) => key),
    ['blog:1'],
  );
  assert.ok(top.total.perSecond < 1);
  const blog = await redis(1, 'blog');
  const seen = [await blog.call('SLOWLOG GET -1')];
  for (const path of ['/v1/cluster/top', '/v1/cluster/slow'])
    seen.push(await (await http('blog', path)).text());
  assert.doesNotMatch(seen.join(), new RegExp(`shop|product|report|mail|${SHA}`));
  for (const command of ['MONITOR', 'SLOWLOG RESET', 'LATENCY LATEST'])
    assert.match(await blog.call(command), /^-NOPERM/);
});

test('MONITOR shows the commands of all servers and protocols, without credentials', async () => {
  const monitor = await redis(0, 'ada');
  assert.equal(await monitor.call('MONITOR'), '+OK');
  const line = async (): Promise<string> =>
    (await monitor.next()).replace(/^\+\d+\.\d{6} /, '').replace(/:\d+\]/, ']');
  const client = await redis(2, 'shop', 'web');
  assert.equal(await line(), '[0 127.0.0.1] "AUTH" "(redacted)" "(redacted)"');
  assert.equal(await line(), '[0 127.0.0.1] "CLIENT" "SETNAME" "web"');
  await client.call('SET a 1');
  assert.equal(await line(), '[0 127.0.0.1] "SET" "a" "1"');
  await http('ada', '/v1/keys/flag');
  assert.equal(await line(), '[0 http:127.0.0.1] "get" "flag"');
});

test('the metrics count the reads of every protocol', async () => {
  const count = async (): Promise<number> =>
    Number(/^kvraft_keys_read_total (\d+)/m.exec(await (await http('ada', '/metrics')).text())?.[1]);
  const client = await redis(0, 'shop');
  const first = await count();
  await client.call('MGET a b c');
  await client.expect(['SET a 1', '+OK'], ['GET a', '$1 1']);
  await http('ada', '/v1/keys/flag');
  assert.equal((await count()) - first, 5);
});

test('top works without a quorum', async () => {
  await cluster.kill('SIGKILL', 1, 2);
  const text = await run('ada', 'top');
  assert.match(text, /server 1 does not answer: its requests are not included/);
  assert.match(text, /permission +user blog/);
});
