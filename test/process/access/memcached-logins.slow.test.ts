import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { test, type TestContext } from 'node:test';
import Memcached from 'memcached';
import { Client as MemjsClient } from 'memjs';
import { silentLogger } from '#dist/base/logger.js';
import { nodeClock } from '#dist/base/node-clock.js';
import { GuardedStore } from '../../support/server/service/access/guarded-store.ts';
import { Admission } from '#dist/server/listeners/admission.js';
import { memcachedListener } from '#dist/server/protocols/memcached/memcached-listener.js';
import { requestSettings } from '#dist/server/service/effective-settings.js';

const python = '/usr/bin/python3';
const has = (command: string, ...args: readonly string[]): boolean => spawnSync(command, args).status === 0;
const hasPylibmc = has(python, '-c', 'import pylibmc; assert pylibmc.support_sasl');
const hasPhp = has('php', '-r', 'exit(class_exists("Memcached") && Memcached::HAVE_SASL ? 0 : 1);');
const hasTools = has('memccat', '--version');

/** The default of memjs is half a second. */
const MEMJS_TIMEOUT_S = 30;

/** Starts a memcached listener that requires authentication. */
async function serve(t: TestContext): Promise<{ readonly store: GuardedStore; readonly address: string }> {
  const store = new GuardedStore(nodeClock);
  const listener = memcachedListener({
    ...{ service: store.service },
    ...{ clock: nodeClock, logger: silentLogger, admission: new Admission({ clock: nodeClock }) },
    ...{
      port: 0,
      host: '127.0.0.1',
      settings: requestSettings({ valueBytesMax: 1_000, requestTimeoutMs: 10_000 }),
    },
    facts: {
      general: () => [['pid', 7]],
      settings: () => [],
      evictions: () => 0,
      items: () => store.machine.keyCount,
    },
  });
  await listener.start();
  t.after(() => new Promise<void>((resolve) => listener.stop(resolve)));
  return { store, address: `127.0.0.1:${listener.port}` };
}

async function run(command: string, ...args: readonly string[]): Promise<string> {
  const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (chunk: Buffer) => (output += chunk.toString()));
  await once(child, 'close');
  return output.trim();
}

test('memjs authenticates with a user name and password, and fails with a wrong password', async (t) => {
  const { store, address } = await serve(t);
  const connect = (password: string): MemjsClient =>
    MemjsClient.create(address, {
      username: 'app',
      password,
      timeout: MEMJS_TIMEOUT_S,
      retries: 1,
      logger: { log: () => undefined },
    });
  const client = connect('pässword');
  assert.equal(await client.set('app/1', 'one', {}), true);
  assert.equal((await client.get('app/1')).value?.toString(), 'one');
  await assert.rejects(client.set('other', 'x', {}));
  assert.equal((await client.get('app/1')).value?.toString(), 'one', 'the connection stays usable');
  client.close();
  const stranger = connect('wrong');
  await assert.rejects(stranger.set('app/1', 'two', {}), /authentication failed/);
  stranger.close();
  assert.equal(store.valueOf('app/1'), 'one');
  assert.equal(store.machine.keyCount, 1);
});

test('the npm client memcached, which has no password option, logs in with its first set', async (t) => {
  const { store, address } = await serve(t);
  const client = new Memcached(address, { poolSize: 1 });
  const call = (run: (done: (error: unknown, result: unknown) => void) => void): Promise<unknown> =>
    new Promise((resolve, reject) => {
      run((error, result) => (error === undefined || error === null ? resolve(result) : reject(error)));
    });
  await assert.rejects(
    call((done) => client.get('app/1', done)),
    /unauthenticated/,
  );
  await assert.rejects(
    call((done) => client.set('auth', 'app wrong', 0, done)),
    /authentication failure/,
  );
  assert.equal(await call((done) => client.set('auth', 'app pässword', 0, done)), true);
  assert.equal(await call((done) => client.set('app/1', 'one', 0, done)), true);
  assert.equal(await call((done) => client.get('app/1', done)), 'one');
  await assert.rejects(
    call((done) => client.set('other', 'x', 0, done)),
    /permission denied/,
  );
  client.end();
  assert.equal(store.machine.keyCount, 1);
});

test(
  "libmemcached's tools log in with SASL",
  { skip: !hasTools && 'libmemcached-tools are not installed' },
  async (t) => {
    const { address } = await serve(t);
    const cat = (...more: readonly string[]): Promise<string> =>
      run('memccat', `--servers=${address}`, '--binary', ...more, 'app/1');
    const memjs = MemjsClient.create(address, {
      username: 'ada',
      password: 'secret',
      timeout: MEMJS_TIMEOUT_S,
    });
    await memjs.set('app/1', 'one', {});
    memjs.close();
    assert.equal(await cat('--username=app', '--password=pässword'), 'one');
    assert.doesNotMatch(await cat('--username=app', '--password=wrong'), /one/);
    assert.doesNotMatch(await cat(), /one/);
  },
);

test('pylibmc logs in with SASL', { skip: !hasPylibmc && 'python3-pylibmc is not installed' }, async (t) => {
  const { store, address } = await serve(t);
  const code = `
import pylibmc
def client(password): return pylibmc.Client(["${address}"], binary=True, username="app", password=password)
mc = client("pässword")
assert mc.set("app/1", "one") and mc.get("app/1") == "one"
for attempt in (lambda: mc.set("other", "x"), lambda: client("wrong").set("app/1", "two")):
  try: print("done", attempt())
  except pylibmc.Error as error: pass
assert mc.get("app/1") == "one"
`;
  assert.equal(await run(python, '-c', code), '');
  assert.deepEqual([store.valueOf('app/1'), store.machine.keyCount], ['one', 1]);
});

test('PHP logs in with SASL', { skip: !hasPhp && 'php-memcached is not installed' }, async (t) => {
  const { store, address } = await serve(t);
  const [host, port] = address.split(':');
  const code = `
$answers = [];
foreach (["pässword", "wrong"] as $password) {
  $mc = new Memcached();
  $mc->setOption(Memcached::OPT_BINARY_PROTOCOL, true);
  $mc->setSaslAuthData("app", $password);
  $mc->addServer("${host}", ${port});
  $answers[] = [$mc->set("app/1", "by $password"), $mc->get("app/1"), $mc->set("other", "x")];
}
echo json_encode($answers);`;
  assert.deepEqual(JSON.parse(await run('php', '-r', code)), [
    [true, 'by pässword', false],
    [false, false, false],
  ]);
  assert.equal(store.machine.keyCount, 1);
});
