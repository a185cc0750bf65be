import assert from 'node:assert/strict';
import { once } from 'node:events';
import { chmodSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  connect,
  KvraftError,
  type Client,
  type ConnectOptions,
  type WatchEvent,
} from '#dist/client/index.js';
import { commandIn, kvraftIn, type CommandResult, type Surroundings } from '../../support/command.ts';
import { ProcessCluster, until } from '../../support/processes.ts';

const ada = { user: 'ada', password: 'a secret: with ünïque letters' };
const bob = { user: 'bob', password: 'word' };

const addressesOf = ({ servers }: ProcessCluster): string[] =>
  servers.map(({ Hostname, ClientPort }) => `${Hostname}:${ClientPort}`);

async function started(size: number): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.create(size);
  cluster.startAll();
  await cluster.leader();
  return cluster;
}

/** Creates `ada`, an administrator, and `bob`, who can read `config/` and write `app/`. */
async function makeUsers({ access }: Client): Promise<void> {
  await access.setRole('app', { read: ['config/'], write: ['app/'] });
  await access.setUser(ada.user, { password: ada.password, roles: ['admin'] });
  await access.setUser(bob.user, { password: bob.password, roles: ['app'] });
}

/** Returns the error of a call that must fail. */
async function failureOf(call: Promise<unknown>): Promise<KvraftError> {
  const error = await call.then(
    () => null,
    (error: unknown) => error,
  );
  assert.ok(error instanceof KvraftError, String(error));
  return error;
}

test('CLI commands create users, enable authentication and enforce permissions', async () => {
  await using cluster = await started(1);
  const { folder } = cluster;
  const common = { KVRAFT_SERVERS: addressesOf(cluster).join(), HOME: folder, USERPROFILE: folder };
  const run = (env: Surroundings['env'], words: string, input?: string): Promise<CommandResult> =>
    kvraftIn({ env: { ...common, ...env }, ...(input !== undefined && { input }) }, ...words.split(' '));
  const asAda = { KVRAFT_USER: ada.user, KVRAFT_PASSWORD: ada.password };
  const done = async (env: Surroundings['env'], words: string, input?: string): Promise<string> => {
    const { code, stdout, stderr } = await run(env, words, input);
    assert.equal(code, 0, `${words}: ${stderr}`);
    return stdout;
  };
  const refused = async (env: Surroundings['env'], words: string, why: RegExp): Promise<void> => {
    const { code, stderr } = await run(env, words);
    assert.equal(code, 2, `${words}: ${stderr}`);
    assert.match(stderr, why);
  };

  await done({}, 'role set app --read config/ --write app/');
  await done({}, 'user add ada --role admin', `${ada.password}\n`);
  await done({}, 'user add bob --role app --no-password');
  await refused({}, 'auth on', /only an administrator can enable authentication/);
  await done(asAda, 'auth on');

  await refused({}, 'get app/1', /authentication required.*KVRAFT_USER/s);
  await refused({ ...asAda, KVRAFT_PASSWORD: 'wrong' }, 'get app/1', /wrong user or password/);
  const asBob = { KVRAFT_TOKEN: (await done(asAda, 'token create bob --ttl 30d')).trim() };
  await done(asBob, 'put app/1 x');
  await done(asAda, 'put config/1 y');
  await done(asAda, 'put other z');
  await refused(asBob, 'put config/1 x', /user "bob" is not allowed to write "config\/1"/);
  await refused(asBob, 'user remove ada', /is not allowed to manage users/);
  const { stdout, stderr } = await run(asBob, 'range --keys-only');
  assert.deepEqual(stdout, 'app/1\nconfig/1\n');
  assert.match(stderr, /the result may be incomplete/);
  assert.equal((await run(asAda, 'user may bob write app/2')).code, 0);
  assert.equal((await run(asAda, 'user may bob write config/2')).code, 1);
  assert.doesNotMatch(await done(asBob, 'user list'), /ada/);
  const listed = JSON.parse(await done(asAda, 'token list --json')) as {
    tokens: { id: string; user: string }[];
  };
  assert.deepEqual(
    listed.tokens.map(({ user }) => user),
    ['bob'],
  );

  // The credentials file in the home directory must not be readable by other users.
  const file = join(folder, '.kvraft_credentials');
  writeFileSync(file, `# who I am\n${addressesOf(cluster)[0]} ada ${ada.password}\n`, { mode: 0o644 });
  chmodSync(file, 0o644);
  if (process.platform !== 'win32')
    await refused({}, 'get app/1', /is accessible to other users: run chmod 600/);
  chmodSync(file, 0o600);
  assert.equal(await done({}, 'get app/1'), 'x');

  await done({}, `token remove ${listed.tokens[0]?.id}`);
  await refused(asBob, 'get app/1', /invalid or expired token/);
  await done(asAda, 'user password ada', 'another');
  await refused(asAda, 'get app/1', /wrong user or password/);
  await refused(
    { KVRAFT_USER: 'ada', KVRAFT_PASSWORD: 'another' },
    'user remove ada',
    /would leave no administrator/,
  );
  await done({ KVRAFT_USER: 'ada', KVRAFT_PASSWORD: 'another' }, 'auth off');
  await done({ KVRAFT_CREDENTIALS: join(folder, 'none') }, 'get other');
});

test('auth watch reports anonymous clients before authentication is enabled', async () => {
  await using cluster = await started(3);
  const servers = addressesOf(cluster);
  await using admin = await connect({ servers });
  await makeUsers(admin);
  using watch = commandIn(
    { env: { KVRAFT_SERVERS: servers.join(), KVRAFT_USER: ada.user, KVRAFT_PASSWORD: ada.password } },
    ...['auth', 'watch', '--json'],
  );
  type Line = { server: number; address: string; connections: number };
  const seen = (): Line[] =>
    watch.stdout
      .split('\n')
      .filter((line) => line !== '')
      .map((line) => JSON.parse(line) as Line);
  const last = (server: number): number =>
    seen().findLast((line) => line.server === server)?.connections ?? 0;
  await until('the client that created the users is reported', async () => seen().length > 0);
  await using named = await connect({ servers: [servers[1] ?? ''], learnServers: false, ...ada });
  await named.put('a', '1');
  const before = last(1);
  await using unnamed = await connect({ servers: [servers[1] ?? ''], learnServers: false });
  await unnamed.put('a', '2');
  await until('the anonymous client is reported', async () => last(1) === before + 1);
  watch.process.kill('SIGINT');
  assert.equal((await watch.ended()).code, 0);
});

test('revoking a permission affects open watches and writes in flight', async () => {
  await using cluster = await started(1);
  const servers = addressesOf(cluster);
  await using admin = await connect({ servers, ...(await usersOf(servers)) });
  await admin.access.enable();
  await using db = await connect({ servers, ...bob });
  const events: WatchEvent[] = [];
  const end = failureOf(
    (async () => {
      for await (const event of db.watch({ fromVersion: 1 })) events.push(event);
    })(),
  );
  await admin.put('other/1', 'x');
  await db.put('app/1', 'x');
  await until('the watch has reported the write', async () => events.length > 0);
  assert.deepEqual(
    events.map(({ key }) => key),
    ['app/1'],
  );

  const refusal = await failureOf(
    db.batch([
      { op: 'put', key: 'app/2', value: 'x' },
      { op: 'put', key: 'config/2', value: 'x' },
    ]),
  );
  assert.deepEqual([refusal.code, refusal.index, refusal.outcome], ['PERMISSION_DENIED', 1, 'not-applied']);
  assert.equal((await failureOf(db.deletePrefix(''))).code, 'PERMISSION_DENIED');

  // Writes ordered before the revocation apply and later ones do not. Each call must report its true outcome.
  const writes = Array.from({ length: 200 }, async (_, i) => {
    if (i % 10 === 0) await sleep(i / 10);
    return db.append('app/all', `${i};`).then(
      () => i,
      (error: KvraftError) => error,
    );
  });
  await sleep(5);
  await admin.access.setUser(bob.user, { roles: [] });
  const outcomes = await Promise.all(writes);
  const refusals = outcomes.filter((outcome) => typeof outcome !== 'number');
  for (const { code, outcome } of refusals)
    assert.deepEqual([code, outcome], ['PERMISSION_DENIED', 'not-applied']);
  const stored = (await admin.get('app/all'))?.string().split(';').slice(0, -1).map(Number) ?? [];
  assert.deepEqual(
    stored.toSorted((a, b) => a - b),
    outcomes.filter((outcome) => typeof outcome === 'number'),
  );
  await admin.put('app/2', 'x');
  assert.equal((await end).code, 'PERMISSION_DENIED');
});

test("watches and live maps fail or reload when their user's read scope changes", async () => {
  await using cluster = await started(3);
  const servers = addressesOf(cluster);
  await using admin = await connect({ servers, ...(await usersOf(servers)) });
  await admin.access.enable();
  const mayRead = (...read: string[]): Promise<unknown> => admin.access.setRole('app', { read });
  await mayRead('config/', 'a/');
  await admin.put('config/1', 'old');
  await using db = await connect({ servers, ...bob });

  await using config = await db.live('config/');
  const lost = once(config, 'error') as Promise<[KvraftError]>;
  await using all = await db.live('');
  await using slow = db.watch({ prefix: 'config/', fromVersion: 1 });
  const changes = slow[Symbol.asyncIterator]();
  assert.equal((await changes.next()).value?.key, 'config/1');
  await mayRead('config/2', 'a/');
  await admin.put('config/1', 'new');
  const [{ code, message }] = await lost;
  assert.equal(code, 'PERMISSION_DENIED');
  assert.match(message, /"config\/"/);
  await until('the map has dropped the unreadable key', async () => !all.has('config/1'));
  // This watch was not consumed in the meantime, and the user can still read part of its prefix.
  assert.equal((await failureOf(changes.next())).code, 'PERMISSION_DENIED');

  await admin.put('config/3', 'x');
  await db.get('a/1');
  await mayRead('config/', 'a/');
  await admin.put('a/1', 'x');
  await until('the map has the keys that became readable', async () => all.has('config/3'));
  assert.equal(all.get('config/1')?.string(), 'new');
});

test('a watch or backup without read permission is denied immediately', async () => {
  await using cluster = await started(3);
  const servers = addressesOf(cluster);
  await using admin = await connect({ servers, ...(await usersOf(servers)) });
  await admin.access.enable();
  const env = { KVRAFT_SERVERS: servers.join(), KVRAFT_USER: bob.user, KVRAFT_PASSWORD: bob.password };
  const file = join(cluster.folder, 'x.kvb');
  for (const words of [
    ['watch', 'billing/'],
    ['watch', 'billing/', '--from-version', '1'],
    ['backup', file],
  ]) {
    const { code, stderr } = await kvraftIn({ env }, ...words);
    assert.equal(code, 2, stderr);
    assert.match(stderr, /user "bob" is not allowed to/);
    assert.doesNotMatch(stderr, /starting over/);
  }
});

/** Creates the users and returns the administrator's credentials. */
async function usersOf(servers: readonly string[]): Promise<Partial<ConnectOptions>> {
  await using first = await connect({ servers });
  await makeUsers(first);
  return ada;
}

test('an expired or removed token is rejected, even on an open connection', async () => {
  await using cluster = await ProcessCluster.create({ size: 1, isPausable: true });
  await cluster.launch();
  const servers = addressesOf(cluster);
  await using admin = await connect({ servers, ...(await usersOf(servers)) });
  await admin.access.enable();
  const removed = await admin.access.createToken(bob.user);
  await using db = await connect({ servers, token: removed.token });
  await db.put('app/1', 'x');
  await using expiry = await cluster.pause(0, 'expiry');
  const short = await admin.access.createToken(bob.user, { ttl: 1_000 });
  await expiry.reached();
  await using brief = await connect({ servers, token: short.token });
  assert.equal((await brief.get('app/1'))?.string(), 'x');
  await expiry.resume();
  await admin.access.removeToken(removed.id);
  const refusal = await failureOf(db.put('app/1', 'y'));
  assert.deepEqual([refusal.code, refusal.outcome], ['UNAUTHENTICATED', 'not-applied']);
  await until('the short-lived token has expired', () =>
    brief.get('app/1').then(
      () => false,
      ({ code }: KvraftError) => code === 'UNAUTHENTICATED',
    ),
  );
  assert.equal((await failureOf(connect({ servers, token: short.token }))).code, 'UNAUTHENTICATED');
});

test('clients with credentials are unaffected by enabling authentication, and can pick up a new password', async () => {
  await using cluster = await started(3);
  const servers = addressesOf(cluster);
  const admin = await connect({ servers, ...(await usersOf(servers)) });
  let { password } = bob;
  const clients = await Promise.all(
    [bob, { credentials: () => ({ ...bob, password }) }].map((shown) => connect({ servers, ...shown })),
  );
  // A client hides these by logging in again, but its calls are delayed. An election can cause other retries.
  const interruptions: string[] = [];
  const note = ({ code, message }: KvraftError): void => {
    if (code === 'UNAUTHENTICATED' || message.includes('closed the connection')) interruptions.push(message);
  };
  for (const db of clients) db.on('retry', note).on('disconnect', note);
  let isOver = false;
  const counts = clients.map(() => 0);
  const load = clients.map(async (db, i) => {
    for (let count = 1; !isOver; count++) {
      await Promise.all([
        db.append(`app/${i}`, '.'),
        db.get('config/x'),
        db.keys({ prefix: 'app/' }).version,
      ]);
      counts[i] = count;
    }
  });
  const progress = (): Promise<unknown> => {
    const goal = Math.max(...counts) + 10;
    return Promise.race([
      until('both clients make progress', async () => Math.min(...counts) >= goal),
      ...load,
    ]);
  };
  await progress();
  await admin.access.enable();
  await progress();
  isOver = true;
  await Promise.all(load);
  assert.deepEqual(interruptions, []);
  for (const [i, db] of clients.entries())
    assert.equal((await db.get(`app/${i}`))?.string().length, counts[i]);

  // The client with a credentials callback continues with the new password, also after a failover.
  const [fixed, renewed] = clients;
  assert.ok(fixed !== undefined && renewed !== undefined);
  password = 'next';
  await admin.access.setUser(bob.user, { password });
  await renewed.put('app/x', '1');
  assert.equal((await failureOf(fixed.put('app/x', '2'))).code, 'UNAUTHENTICATED');
  await cluster.kill('SIGKILL', await cluster.leader());
  await renewed.put('app/x', '3');
  assert.equal((await renewed.get('app/x'))?.string(), '3');
  assert.equal((await failureOf(renewed.put('other', 'x'))).code, 'PERMISSION_DENIED');
  await Promise.all([admin, ...clients].map((client) => client.close()));
});

test('--admin-token recovers access when all administrator passwords are lost', async () => {
  await using cluster = await started(3);
  const servers = addressesOf(cluster);
  await using first = await connect({ servers });
  await first.access.setUser('lost', { password: 'forgotten', roles: ['admin'] });
  await using lost = await connect({ servers, user: 'lost', password: 'forgotten' });
  await lost.access.enable();
  const [server = 0] = cluster.ids;
  const file = join(cluster.folder, 'admin-token');
  writeFileSync(file, 'of others', { mode: 0o644 });
  await cluster.kill('SIGTERM', server);
  cluster.startWith(server, '--admin-token', file);
  await until('the token file is written', async () =>
    cluster.logs.get(server)?.includes('wrote an admin token'),
  );
  const token = readFileSync(file, 'utf8').trim();
  if (process.platform !== 'win32') assert.equal(statSync(file).mode & 0o777, 0o600);
  await using admin = await connect({ servers, token });
  await admin.access.setUser('lost', { password: 'found' });
  await using found = await connect({ servers, user: 'lost', password: 'found' });
  await found.access.removeUser('recovery');
  assert.equal((await failureOf(admin.get('key'))).code, 'UNAUTHENTICATED');
});
