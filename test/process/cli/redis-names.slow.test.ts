/** Every command names a Redis key as its application does with `--db`, and suggests that option where it is missing. */
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { Command } from 'commander';
import type { Top } from '#dist/api/http/top.js';
import { loadCommands } from '#dist/cli/registry/commands.js';
import { connect, type Client } from '#dist/client/index.js';
import {
  kvraftIn,
  withoutDelayNotices,
  type CommandResult,
  type Surroundings,
} from '../../support/command.ts';
import { ProcessCluster } from '../../support/processes.ts';

const PASSWORD = 'correct-horse-battery';
/** Disables the time limit of completion, which a busy machine can exceed. */
const NO_TIME_LIMIT = `--import=data:text/javascript,${encodeURIComponent('AbortSignal.timeout = () => new AbortController().signal;')}`;

const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
let cluster: ProcessCluster;
let servers: string;
let client: Client;

before(async () => {
  cluster = await ProcessCluster.create(1);
  cluster.startAll();
  await cluster.leader();
  servers = `127.0.0.1:${cluster.address(0).ClientPort}`;
  client = await connect({ servers });
  for (const key of ['redis/2/events:1', 'redis/2/events:2', 'redis/10/events:1', 'redis/2/both', 'both'])
    await client.put(key, 'v');
});

after(async () => {
  await client.close();
  await cluster[Symbol.asyncDispose]();
  rmSync(directory, { recursive: true, force: true });
});

/** `''` stands for an empty argument. */
async function run(line: string, { env, ...rest }: Surroundings = {}): Promise<CommandResult> {
  const words = line.split(' ').map((word) => (word === "''" ? '' : word));
  const result = await kvraftIn(
    { cwd: directory, env: { KVRAFT_SERVERS: servers, ...env }, ...rest },
    ...words,
  );
  return { ...result, stderr: withoutDelayNotices(result.stderr) };
}

async function ok(line: string, surroundings?: Surroundings): Promise<string> {
  const { code, stdout, stderr } = await run(line, surroundings);
  assert.equal(code, 0, `${line}: ${stderr}`);
  assert.doesNotMatch(stdout + stderr, /redis\/\d/, line);
  return stdout;
}

async function fails(line: string, code: number, message: RegExp): Promise<void> {
  const result = await run(line);
  assert.equal(result.code, code, line);
  assert.match(result.stderr, message);
}

const valueOf = async (key: string): Promise<string | undefined> => (await client.get(key))?.string();

test('every command that takes a key or a prefix has --db', async () => {
  const program = new Command('kvraft');
  await loadCommands(program, '');
  const all = (parent: Command): Command[] => parent.commands.flatMap((each) => [each, ...all(each)]);
  const without = all(program)
    .filter(
      ({ registeredArguments, options }) =>
        registeredArguments.some((argument) => /^(key|prefix|folder)$/.test(argument.name())) ||
        options.some(({ flags }) => /<(key|prefix)>$/.test(flags)),
    )
    .filter(({ options }) => !options.some(({ long }) => long === '--db'))
    .map((command) => `${command.parent?.name()} ${command.name()}`);
  assert.deepEqual(without, ['import etcd']);
});

test('commands on one key use the database of the shell, or their own', async () => {
  const lines = [
    ...[
      'put n 1',
      'append n 0',
      'incr n',
      'getset n 5',
      'touch n 1h',
      'get n',
      'get n --json',
      'getm n --json',
    ],
    ...['history n', 'delete n', 'undo n --dry-run', 'undo n', 'put-hash h v', 'put n 7 --db 4'],
    ...['redis RPUSH jobs a b', 'get jobs'],
  ];
  const output = await ok('shell --db 3', { input: `${lines.join('\n')}\n` });
  assert.match(output, /\n11\n11\nOK \d+\n5\n(\{"key":"n","value":"5".*\n){2}VERSION/);
  assert.match(output, /DELETED\nrestore\tn\n[^]*\n2\na\nb\n$/);
  assert.deepEqual(await Promise.all(['redis/3/n', 'redis/4/n', 'n'].map(valueOf)), ['5', '7', undefined]);
  await ok('edit n --db 3', { env: { EDITOR: 'echo edited >' } });
  assert.equal(await valueOf('redis/3/n'), 'edited');
  await fails('cas n 1 x --db 3', 1, /version mismatch: key "n" has/);
  await fails('get missing --db 3', 1, /^kvraft: key "missing" not found\n$/);
  await fails('get n --db 16', 2, /a database from 0 to 15/);
  assert.match((await run('lock --db 3 held printenv KVRAFT_FENCE')).stdout, /^\d+:redis\/3\/held\n$/);
});

test('listings, watches and changes of many keys stay within the database', async () => {
  const { version } = await client.put('redis/1/a:1', 'x');
  for (const key of ['redis/1/a:b:1', 'redis/1/z', 'redis/11/a:1']) await client.put(key, 'x');
  const lines = [
    'ls',
    'ls a',
    'ls a:b:',
    'ls -r',
    'range --keys-only',
    'range a:b',
    'range --start b',
    'range --end a:b',
  ];
  assert.equal(
    await ok('shell --db 1', { input: `${lines.join('\n')}\n` }),
    ['a:\nz', 'a:1\na:b:', 'a:b:1', 'a:1\na:b:1\nz', 'a:1\na:b:1\nz', 'a:b:1\tx', 'z\tx', 'a:1\tx', ''].join(
      '\n',
    ),
  );
  const watch = `watch --db 1 --from-version ${version} --count 1`;
  assert.equal(await ok(watch), `put\t${version}\ta:1\tx\n`);
  assert.match(await ok(`${watch} --json z`), /^\{"type":"put","key":"z",/);
  assert.match(await ok(`${watch} --exec env`), /^KVRAFT_EVENT_KEY=a:1$/m);
  const completion = ['completion', 'fish', '--line', 'kvraft get --db 1 a:b'];
  const env = { KVRAFT_SERVERS: servers, NODE_OPTIONS: NO_TIME_LIMIT };
  assert.equal((await kvraftIn({ env }, ...completion)).stdout, 'a:b:1\n');

  assert.equal(await ok('delete --all --db 1'), 'DELETED 3\n');
  await fails('undo z', 1, /for a Redis key, add --db/);
  await fails(`undo --prefix a:b --to ${version + 2}`, 0, /"a:b" matches only Redis keys: add --db 1\n/);
  assert.match(await ok(`undo --db 1 --prefix a: --to ${version + 2}`), /^OK 2 brought back/);
});

test('an export of a database can be resumed, and loaded into another', async () => {
  await client.put(Buffer.from('redis/5/\xff', 'latin1'), 'binary');
  await ok('redis HSET user:1 name Ada --db 5');
  const exported = await ok('export --db 5');
  assert.match(exported, /^\{"key":"user:1","collection":"hash".*\n\{"keyBase64":"\/w==".*\n$/);
  writeFileSync(join(directory, 'five.partial'), exported.replace(/\n.*\n$/, '\n'));
  await ok('export five --db 5 --resume');
  assert.equal(readFileSync(join(directory, 'five'), 'utf8'), exported);
  await fails('load five', 2, /--db/);
  await ok('load five --db 6');
  const withoutVersions = (text: string): string => text.replaceAll(/"version":\d+/g, '');
  assert.equal(withoutVersions(await ok('export --db 6')), withoutVersions(exported));
  await fails('export five.rdb --format rdb --db 5 --prefix user:', 0, /exported 1 Redis key /);
  await fails('load five.rdb --db 6', 2, /use --map-db/);
  await fails('export --db 5,6', 2, /only one database/);
});

test('a restore selects and renames keys by their Redis names', async () => {
  await ok('backup saved.kvb');
  const restore = 'restore saved.kvb --db 2';
  assert.match(await ok(`${restore} --into-db 7 --dry-run`), /3 keys:\n {2}both\n {2}events:1\n/);
  await fails(
    `${restore} --prefix events: --into old: --into-db 7`,
    0,
    /2 keys .* into "old:" in database 7,/,
  );
  assert.equal(await valueOf('redis/7/old:2'), 'v');
  await fails(`${restore} --prefix none`, 1, /no keys with the prefix "none"/);
  await fails('restore saved.kvb --prefix events:2', 1, /add --db 2/);
  await fails('restore saved.kvb --into-db 7', 2, /requires --db/);
});

test('quotas and roles apply to the names in a database', async () => {
  await client.quotas.set('native/', { keys: 1 });
  await ok('quota set mail: --db 8 --keys 1');
  await client.put('redis/8/mail:1', 'x');
  await fails('put mail:2 x --db 8', 2, /key "mail:2": the write would exceed a quota/);
  assert.match(await ok('quota list --db 8'), /^prefix.*\nmail: .*1 of 1.*\n$/);
  assert.match((await run('quota list')).stdout, /^redis\/8\/mail: /m);
  await ok('quota remove mail: --db 8');

  await ok('role set mailer --db 8 --write mail: --read config:');
  await client.access.setRole('wide', { read: ['redis/', 'other/'], manage: ['redis/8/'] });
  await client.access.setUser('mailer', { roles: ['mailer'] });
  assert.equal(await ok('user may mailer write mail:1 --db 8'), 'mailer may write mail:1\n');
  const { roles } = JSON.parse(await ok('role list --db 8 --json')) as { roles: { name: string }[] };
  assert.deepEqual(
    roles.filter(({ name }) => name !== 'admin'),
    [
      { name: 'mailer', read: ['config:'], write: ['mail:'], manage: [] },
      { name: 'wide', read: [''], write: [''], manage: [] },
    ],
  );
  await fails("role set owner --db 8 --manage ''", 2, /cannot be used with/);
});

test('top and slow-requests select a database', async () => {
  for (const key of ['redis/9/hot', 'hot']) await client.get(key);
  const { keys } = JSON.parse(await ok('top --db 9 --json')) as Top;
  assert.deepEqual(
    keys.map(({ key, database }) => [key, database]),
    [['hot', 9]],
  );
  await ok('redis EVAL for\ti=1,1e7\tdo\tend 1 slow --db 12');
  const { requests } = JSON.parse(await ok('slow-requests --db 12 --json')) as {
    requests: { key: string; executionMs: number }[];
  };
  // The client resends the script if it blocks the server for two seconds. That request is listed too, but does not run.
  assert.deepEqual(new Set(requests.map(({ key }) => key)), new Set(['slow']));
  assert.equal(requests.filter(({ executionMs }) => executionMs > 0).length, 1);
});

test('a name that matches only Redis keys gets a hint, and the result stays the same', async () => {
  const cases = [
    ['get events:1', 1, ''],
    ['history events:1', 1, ''],
    ['delete events:1', 1, ''],
    ['cas events:1 1 x', 1, ''],
    ['ls events:', 1, ''],
    ['ls events', 1, ''],
    ['range events:', 0, ''],
    ['export --prefix events:', 0, ''],
    ['delete --prefix events:', 1, 'DELETED 0\n'],
    ['quota set events: --keys 2', 0, 'OK\n'],
    ['role set reader --read both --read events:', 0, 'OK\n'],
  ] as const;
  for (const [line, code, stdout] of cases) {
    const result = await run(line);
    assert.deepEqual([result.code, result.stdout], [code, stdout], line);
    const hints = result.stderr.split('\n').filter((each) => each.includes('--db'));
    assert.match(
      hints.join('\n'),
      /^kvraft: "events:1?" matches only Redis keys: add --db 2 or --db 10$/,
      line,
    );
  }
  for (const line of ['get events:', 'get events:1 --json', 'quota set both --keys 9', 'range none'])
    assert.doesNotMatch((await run(line)).stderr, /--db/, line);
});

test('a hint reveals only keys that the user can read', async () => {
  await client.access.setRole('app', { read: ['redis/10/'] });
  await client.access.setUser('app', { password: PASSWORD, roles: ['app'] });
  await client.access.setUser('ada', { password: PASSWORD, roles: ['admin'] });
  const as = (user: string): Surroundings => ({ env: { KVRAFT_USER: user, KVRAFT_PASSWORD: PASSWORD } });
  await ok('auth on', as('ada'));
  const denied = await run('get events:1', as('app'));
  assert.equal(denied.code, 2);
  assert.match(denied.stderr, /add --db 10\n/);
  assert.doesNotMatch((await run('get events:2', as('app'))).stderr, /--db/);
});
